// SPDX-License-Identifier: Apache-2.0
// A cluster that runs a rule and links to itself, so that every fault hits the edge, the hub and the logs with the origin marks. In
// half of the runs the stripes are split too. Afterwards each copy must equal the stored inputs, topic by topic.
import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { ignoreFailure } from '#base/error'
import { PageReader } from '#contract/client/page-reader'
import type { EngineService } from '#engine'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { ClientConnection } from '../client/client-connection.ts'
import { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { drawWorkloadCluster, HEARTBEAT_MS, WorkloadRun } from '../cluster/broker/workload-run.ts'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import { SplitOperator } from '../stripe-split/split-operator.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { type Dialler, withLinks } from './link-ports.ts'

const WS_PORT_OFFSET = 30_000
const DURATION_MS = 25_000
const ROUND_MS = 1_000
const PUBLISH_MS = 150
const CATCH_UP_MS_MAX = 240_000
const TOPICS = 6
const SITE = { userName: 'site', password: 'password', link: true }

/** By the first level of its topics: the payloads that a copy has for one input. */
const COPIES: Readonly<Record<string, (payload: string) => readonly string[]>> = {
  up: (payload) => [payload],
  down: (payload) => [payload],
  each: (payload) => (JSON.parse(payload) as number[]).map(String),
}

export class CopyViolation extends Error {
  override readonly name = 'CopyViolation'
  readonly checker: 'exact' | 'complete'

  constructor(checker: CopyViolation['checker'], message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}

type Stored = ReadonlyMap<string, readonly string[]>

function withConnectors(config: Config, hasRate: boolean): Config {
  const route = (side: string) => [{ filter: 'in/#', strip_prefix: 'in/', prefix: `${side}/` }]
  const link = { url: 'ws://hub/link', username: SITE.userName, password: SITE.password, up: route('up'), down: route('down') }
  const rule = { type: 'republish', filter: 'in/+', each: 'payload', topic: 'each/${topic.1}' }
  return {
    ...config,
    meta: { ...config.meta, heartbeatInterval: HEARTBEAT_MS },
    mqtt: { ...config.mqtt, wsPort: config.mqtt.tcpPort + WS_PORT_OFFSET },
    security: { ...config.security, allowAnonymous: true, users: [SITE] },
    link: [{ name: 'self', settings: { ...link, ...(hasRate && { byte_rate: '1KiB' }) } }],
    connector: [{ name: 'rule', settings: rule }],
  }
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
  #publisher: ClientConnection | undefined
  #isConnected = false
  #count = 0

  constructor({ seed, recording = false }: { readonly seed: number; readonly recording?: boolean }) {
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
    this.configuration = {
      ...drawn,
      settings: withSettings(drawn.settings, settings),
      adjust: (config) => withConnectors(config, hasRate),
      adjustPorts: (ports, incarnation) => withLinks(ports, incarnation, this.#dialler),
    }
    this.#probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    this.#cluster = new BrokerCluster(world, this.configuration, network, this.log, this.#probe)
    this.#run = new WorkloadRun(this.#cluster, random, () => this.#cluster.describe())
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    await this.#run.start()
    await this.#untilCopying()
    const splits = this.#random.chance(0.5) ? new SplitOperator(this.#cluster, this.world.random.stream('splits'), DURATION_MS) : undefined
    let isPublishing = true
    const clients = {
      stop: () => {
        isPublishing = false
      },
      run: async () => {
        for (; isPublishing; await this.#sleep(PUBLISH_MS))
          for (let left = this.#random.range(0, 6); left > 0; left--) this.#publish(`in/${this.#random.range(1, TOPICS)}`)
      },
    }
    await this.#run.underFaults(clients, DURATION_MS, () => this.#disturb())
    splits?.stop()
    await this.#run.until('all nodes serve', () => this.#cluster.isServing)
    const inputs = await this.#untilCopied()
    return new Map([...this.#probe.counts(), ['link.inputs', inputs], ['link.connections', this.#dialler.endpoints.length]])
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
        packet: ({ cmd }) => {
          this.#isConnected ||= cmd === 'connack'
        },
        lost: () => {
          this.#publisher = undefined
          this.#isConnected = false
        },
      },
    )
    if (!this.#isConnected) return
    const count = ++this.#count
    const packet = { topic, payload: `[${count},-${count}]`, qos: 1, messageId: (count % 65_535) + 1, dup: false, retain: false } as const
    this.#publisher.send({ cmd: 'publish', ...packet })
  }

  #disturb(): void {
    const fault = this.#random.pick(['reset', 'reset', 'silence', 'log', 'log', 'none'] as const)
    const endpoint = this.#dialler.endpoints.at(-1)
    if (fault === 'reset') endpoint?.destroy()
    else if (fault === 'silence' && this.#random.chance(0.3)) endpoint?.vanish()
    else if (fault === 'log') {
      const logs = this.#engine()?.defaultTenant.logs() ?? []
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
      const missing = stored === undefined ? 'the logs cannot be read' : firstMissing(stored)
      if (missing === undefined && isEqual)
        return [...(stored ?? [])].reduce((sum, [topic, all]) => sum + (topic.startsWith('in/') ? all.length : 0), 0)
      isEqual = missing === undefined
      if (!isEqual && this.world.nowMs > deadlineMs) throw new CopyViolation('complete', `${missing}\n  ${this.#cluster.describe()}`)
    }
  }

  #engine(): EngineService | undefined {
    return this.#cluster.withRole('engine').find(({ serving }) => serving)?.program?.engine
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

/** A split's child has a higher id than its parent, so this is each topic's order. */
async function readAll(engine: EngineService, filters: readonly string[]): Promise<Stored> {
  const stored = new Map<string, string[]>()
  const logs = engine.defaultTenant.logs().flatMap(({ id, storage }) => (storage === 'memory' ? [] : id))
  await engine.defaultTenant.partitions.catchUp(logs)
  for (const log of logs)
    for (let from = 0, atEnd = false; !atEnd; ) {
      const page = await engine.defaultTenant.read({ log, from, filters, bytesMax: 1 << 20 })
      for (const reader = new PageReader(page.batches); reader.next(from); ) {
        const payloads = stored.get(reader.topic) ?? []
        payloads.push(reader.batch.bytes.toString('utf8', reader.record.payloadStart, reader.record.end))
        stored.set(reader.topic, payloads)
      }
      ;({ next: from, atEnd } = page)
    }
  return stored
}

/** Throws unless every copy is a prefix of what its inputs yield. */
function firstMissing(stored: Stored): string | undefined {
  let missing: string | undefined
  for (let topic = 1; topic <= TOPICS; topic++)
    for (const [copy, outputsOf] of Object.entries(COPIES)) {
      const [found, expected] = [stored.get(`${copy}/${topic}`) ?? [], (stored.get(`in/${topic}`) ?? []).flatMap(outputsOf)]
      const at = found.findIndex((payload, index) => payload !== expected[index])
      if (at >= 0) throw new CopyViolation('exact', `message ${at} of ${copy}/${topic} is ${found[at]}, but should be ${expected[at]}`)
      if (found.length < expected.length) missing ??= `${copy}/${topic} lacks ${expected[found.length]}`
    }
  return missing
}
