// SPDX-License-Identifier: Apache-2.0
// A cluster that runs a rule and links to itself, so that every fault hits the edge, the hub and the logs with the origin marks. In
// half of the runs the stripes are split too.

import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { ignoreFailure } from '#base/error'
import type { MessagingEngine } from '#engine'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { ClientConnection } from '../client/client-connection.ts'
import { readAll, type Stored } from '../client/stored-messages.ts'
import { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { drawWorkloadCluster, HEARTBEAT_MS, WorkloadRun } from '../cluster/broker/workload-run.ts'
import type { AdminClient } from '../operation/admin-client.ts'
import { type OperatedOptions, Operator, withPlan } from '../operation/operator.ts'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import { SplitOperator } from '../stripe-split/split-operator.ts'
import { withInstallation } from '../upgrade/installation.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { COPIES, CopyLedger, CopyViolation, INPUT_TOPICS } from './copy-ledger.ts'
import { type Dialler, withLinks } from './link-ports.ts'

const WS_PORT_OFFSET = 30_000
const DURATION_MS = 25_000
const ROUND_MS = 1_000
const PUBLISH_MS = 150
const CATCH_UP_MS_MAX = 240_000
/** A link reports every 10 s, and its hub saves every 5 s. */
const CHECKPOINT_MS = 15_000
const SITE = { userName: 'site', password: 'password', link: true }
const RULE = { type: 'republish', filter: 'in/+', each: 'payload', topic: 'each/${topic.1}' }

function linkSettings(username: string, hasRate: boolean) {
  const route = (side: string) => [{ filter: 'in/#', strip_prefix: 'in/', prefix: `${side}/` }]
  const routes = { up: route('up'), down: route('down') }
  return { url: 'ws://hub/link', username, password: SITE.password, ...routes, ...(hasRate && { byte_rate: '1KiB' }) }
}

const withListener = (config: Config): Config => ({
  ...config,
  meta: { ...config.meta, heartbeatInterval: HEARTBEAT_MS },
  mqtt: { ...config.mqtt, wsPort: config.mqtt.tcpPort + WS_PORT_OFFSET },
})

const withConnectors = (config: Config, hasRate: boolean): Config => ({
  ...config,
  security: { ...config.security, allowAnonymous: true, users: [SITE] },
  link: [{ name: 'self', settings: linkSettings(SITE.userName, hasRate) }],
  connector: [{ name: 'rule', settings: RULE }],
})

const setConnector = (admin: AdminClient, name: string, settings: object): Promise<void> =>
  admin.request('PUT /connectors/{name}', { params: { name }, body: { settings } })

/** A tenant has no configuration file. */
async function createConnectors(admin: AdminClient, hasRate: boolean): Promise<void> {
  const { userName: username, ...user } = SITE
  await admin.request('POST /users', { body: { username, ...user, allowAnonymous: admin.tenant === undefined } })
  await setConnector(admin, 'self', { type: 'link', ...linkSettings(admin.loginOf(username), hasRate) })
  await setConnector(admin, 'rule', RULE)
}

export class LinkSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: BrokerConfiguration
  readonly #random: SimRandom
  readonly #probe: SimProbe
  readonly #cluster: BrokerCluster
  readonly #dialler: Dialler
  readonly #run: WorkloadRun
  readonly #ledger: CopyLedger
  readonly #operator: Operator | undefined
  readonly #hasRate: boolean
  readonly #editsRule: boolean
  #publisher: ClientConnection | undefined
  #isConnected = false

  constructor({ seed, recording = false, plan, ...options }: OperatedOptions) {
    const world = new World({ seed, recording })
    const random = world.random.stream('link')
    const drawn = drawWorkloadCluster(random.stream('cluster'))
    const network = new SimNetwork(world, world.random.stream('network'), drawn.network)
    const hasRate = random.chance(0.3)
    const settings = [`engine.stripes=${random.pick([1, 2])}`, 'engine.default_replicas=3', 'engine.default_model=shared']
    this.world = world
    this.log = new LogCollector(world)
    this.#random = random
    this.#dialler = { network, endpoints: [], choosePort: () => this.#cluster.portFor('edge') + WS_PORT_OFFSET }
    this.#hasRate = hasRate
    this.#editsRule = plan?.editsRule ?? random.stream('rule').chance(0.3)
    this.#ledger = new CopyLedger(() => world.nowMs)
    const configuration: BrokerConfiguration = {
      ...drawn,
      settings: withSettings(drawn.settings, settings),
      adjust: (config) => withListener(plan === undefined ? withConnectors(config, hasRate) : config),
      adjustPorts: (ports, incarnation) => withLinks(ports, incarnation, this.#dialler),
    }
    this.configuration = withPlan(withInstallation(configuration, world.random, options), plan)
    this.#probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    this.#cluster = new BrokerCluster(world, this.configuration, network, this.log, this.#probe)
    this.#run = new WorkloadRun(this.#cluster, random, () => this.#cluster.describe())
    this.#operator =
      plan &&
      new Operator(this.#cluster, plan, {
        topics: INPUT_TOPICS,
        checkpointMs: CHECKPOINT_MS,
        onDeletion: (deletion) => this.#ledger.onDeletion(deletion),
        onRestore: (point) => {
          this.#publisher?.drop('reset')
          this.#onLost()
          this.#ledger.onRestore(point, this.#probe.counts().has('handover.completed'))
        },
      })
  }

  get cluster(): BrokerCluster {
    return this.#cluster
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    await this.#run.start()
    await this.#cluster.age()
    await (this.#operator === undefined ? this.#runWithSplits() : this.#runOperated(this.#operator))
    await this.#run.until('all nodes serve', () => this.#cluster.isServing)
    const inputs = await this.#untilCopied()
    return new Map([...this.#probe.counts(), ['link.inputs', inputs], ['link.connections', this.#dialler.endpoints.length]])
  }

  async #runWithSplits(): Promise<void> {
    await this.#untilCopying()
    const splits = this.#random.chance(0.5) ? new SplitOperator(this.#cluster, this.world.random.stream('splits'), DURATION_MS) : undefined
    await this.#publishUnderFaults(DURATION_MS)
    splits?.stop()
  }

  /** In some runs the rule is paused throughout, and must keep its backlog when it resumes with another filter. */
  async #runOperated(operator: Operator): Promise<void> {
    const { admin } = operator
    const change = (verb: string): Promise<void> =>
      this.#run.finish(`${verb} succeeds`, admin.request(`POST /connectors/{name}/${verb}`, { params: { name: 'rule' } }))
    await operator.prepare()
    await this.#run.finish('the connectors are created', createConnectors(admin, this.#hasRate))
    await this.#untilCopying()
    void this.#observeRule()
    if (!this.#editsRule) return await this.#publishUnderFaults(DURATION_MS / 2)
    await change('pause')
    await this.world.runFor(2 * ROUND_MS)
    await this.#publishUnderFaults(DURATION_MS / 2)
    await this.#run.finish('the rule is edited', setConnector(admin, 'rule', { ...RULE, filter: 'in/#' }))
    await change('resume')
  }

  async #publishUnderFaults(durationMs: number): Promise<void> {
    let isPublishing = true
    const clients = {
      stop: () => {
        isPublishing = false
      },
      run: async () => {
        for (; isPublishing; await this.#sleep(PUBLISH_MS))
          for (let left = this.#random.range(0, 6); left > 0; left--) this.#publish(this.#random.pick(INPUT_TOPICS))
      },
    }
    await this.#run.underFaults(clients, durationMs, () => this.#disturb(), this.#operator)
  }

  #onLost(): void {
    this.#publisher = undefined
    this.#isConnected = false
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.schedule('client', undefined, ms, resolve))
  }

  /** What the logs have stored is the truth, so nothing is sent again. */
  #publish(topic: string): void {
    const options = { client: 'device', version: 5, keepAliveMs: 4_000 } as const
    this.#publisher ??= new ClientConnection(
      this.world,
      this.#dialler.network,
      this.#random,
      { ...options, port: this.#cluster.portFor('device') },
      {
        opened: () => this.#publisher?.send({ cmd: 'connect', protocolVersion: 5, clientId: '', clean: true }),
        packet: (packet) => {
          this.#isConnected ||= packet.cmd === 'connack'
          if (packet.cmd === 'puback' && (packet.reasonCode ?? 0) < 0x80) this.#ledger.acknowledge((packet.messageId ?? 0) - 1)
        },
        lost: () => this.#onLost(),
      },
    )
    if (!this.#isConnected) return
    const { count, payload } = this.#ledger.publish(topic)
    const packet = { topic, payload, qos: 1, messageId: count + 1, dup: false, retain: false } as const
    this.#publisher.send({ cmd: 'publish', ...packet })
  }

  async #observeRule(): Promise<void> {
    for (const endMs = this.world.nowMs + DURATION_MS / 2; this.world.nowMs < endMs; await this.#sleep(ROUND_MS)) {
      const engine = this.#engine()
      if (engine !== undefined) readAll(engine, ['each/#']).then((outputs) => this.#ledger.observe(outputs), ignoreFailure)
    }
  }

  #disturb(): void {
    const fault = this.#random.pick(['reset', 'reset', 'silence', 'log', 'log', 'none'] as const)
    const endpoint = this.#dialler.endpoints.at(-1)
    if (fault === 'reset') endpoint?.destroy()
    else if (fault === 'silence' && this.#random.chance(0.3)) endpoint?.vanish()
    else if (fault === 'log') {
      const logs = this.#engine()?.logs() ?? []
      if (logs.length > 0) this.#run.disturbGroup(GROUP.log + this.#random.pick(logs).id)
    }
  }

  /** The readers begin at the end of the logs, so the run waits until each has copied a message of a topic that is not compared. */
  async #untilCopying(): Promise<void> {
    for (const deadlineMs = this.world.nowMs + CATCH_UP_MS_MAX; ; await this.world.runFor(ROUND_MS)) {
      this.#publish('in/0')
      const stored = await this.#read()
      if (Object.keys(COPIES).every((copy) => stored?.has(`${copy}/0`))) return
      if (this.world.nowMs > deadlineMs) throw new CopyViolation('complete', `the copies have not begun: ${[...(stored?.keys() ?? [])]}`)
    }
  }

  /** Resolves with the number of inputs. A late duplicate would show in the second comparison. */
  async #untilCopied(): Promise<number> {
    let isEqual = false
    for (const deadlineMs = this.world.nowMs + CATCH_UP_MS_MAX; ; await this.world.runFor(isEqual ? 15 * ROUND_MS : 2 * ROUND_MS)) {
      const stored = await this.#read()
      const missing = stored === undefined ? 'the logs cannot be read' : this.#ledger.firstMissing(stored)
      if (missing === undefined && isEqual)
        return [...(stored ?? [])].reduce((sum, [topic, all]) => sum + (topic.startsWith('in/') ? all.length : 0), 0)
      isEqual = missing === undefined
      if (!isEqual && this.world.nowMs > deadlineMs) throw new CopyViolation('complete', `${missing}\n  ${this.#cluster.describe()}`)
    }
  }

  #engine(): MessagingEngine | undefined {
    return this.#cluster.viewOf(this.#cluster.withRole('engine').find(({ serving }) => serving)?.program)
  }

  /** The copies are read first, so that they hold nothing that the inputs lack. */
  async #read(): Promise<Stored | undefined> {
    const engine = this.#engine()
    const reading = async (): Promise<Stored> => {
      const copies = await readAll(
        must(engine, 'an engine serves'),
        Object.keys(COPIES).map((copy) => `${copy}/#`),
      )
      return new Map([...copies, ...(await readAll(must(engine, 'an engine serves'), ['in/#']))])
    }
    let stored: Stored | undefined
    if (engine !== undefined)
      reading().then((result) => {
        stored = result
      }, ignoreFailure)
    await this.world.reaches(5 * ROUND_MS, 50, () => stored !== undefined)
    return stored
  }
}
