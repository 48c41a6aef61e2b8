// SPDX-License-Identifier: Apache-2.0
// Durable readers fall behind on whole nodes whose default limits are short, or whose disks are small. Each must get every acknowledged
// message in order, unless a limit that the user has set removes it. Meanwhile history stays bounded, and only the publishers of the
// largest backlog are refused, until its reader has drained it or is deleted.
import { must } from '#base/assert'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { GROUP } from '../../../../roles/wiring/group-ids.ts'
import { storeBytesOf } from '../../archive/archive-cluster.ts'
import { readAll, type Stored } from '../../client/stored-messages.ts'
import { BrokerCluster } from '../../cluster/broker/broker-cluster.ts'
import type { BrokerConfiguration } from '../../cluster/broker/broker-configuration.ts'
import { WorkloadRun } from '../../cluster/broker/workload-run.ts'
import { AdminClient } from '../../operation/admin-client.ts'
import { LogCollector } from '../../port/logger.ts'
import { SimNetwork } from '../../port/network.ts'
import { SimProbe } from '../../port/probe.ts'
import { scenarioIn } from '../../scenario.ts'
import type { SeedOptions } from '../../seed-runner.ts'
import { SplitOperator } from '../../stripe-split/split-operator.ts'
import type { SimRandom } from '../../world/random.ts'
import { World } from '../../world/world.ts'
import { Publisher, Subscriber } from './unread-clients.ts'
import { type Checker, type Claim, numberOf, UnreadLedger, UnreadViolation } from './unread-ledger.ts'
import { AGE_MS, configurationOf, DISK_BYTES, drawPlan, FILE_BYTES, SIZE_BYTES, UNREAD_SCENARIOS, type UnreadPlan } from './unread-plan.ts'

const TRAFFIC_MS = 16_000
/** Longer than a call to the metadata waits. */
const OUTAGE_MS = 25_000
const MEASURE_MS = 200
const POLL_MS = 1_000
/** A follower deletes nothing before its leader's next retained mark, which comes every minute. */
const WAIT_MS_MAX = 150_000
/** 40 kB/s each. Between two checks of the disk, a second apart, publishers must not exhaust its reserve of a sixteenth. */
const BULK = [4_000, 100] as const
const TRICKLE = [400, 250] as const
/** The size limit of segment logs counts whole files. */
const HISTORY_BYTES_MAX = { age: 0, size: SIZE_BYTES + 2 * FILE_BYTES, none: DISK_BYTES }
/** The user's own limits, which also remove unread messages. */
const TOPIC_SETTINGS = { ring: { filter: 'ring/#', unread: 'delete' }, brief: { filter: 'brief/#', max_age: `${AGE_MS}ms` } }
const RULE = { type: 'republish', filter: 'rule/+', topic: 'copy/${topic.1}' }

export class UnreadSimulation {
  static readonly scenarios = Object.keys(UNREAD_SCENARIOS)
  readonly world: World
  readonly log: LogCollector
  readonly configuration: { readonly cluster: BrokerConfiguration; readonly plan: UnreadPlan }
  readonly #plan: UnreadPlan
  readonly #random: SimRandom
  readonly #cluster: BrokerCluster
  readonly #run: WorkloadRun
  readonly #admin: AdminClient
  readonly #ledger = new UnreadLedger()
  /** By machine, as last measured. */
  readonly #storeBytes = new Map<number, number>()
  /** Publishes the forgotten session's backlog. */
  readonly #flood: Publisher
  /** No durable reader is owed their messages. */
  readonly #unrelated: readonly Publisher[]
  readonly #publishers: readonly Publisher[]
  readonly #forgotten: Subscriber
  /** Subscribes to the topics with the user's limits, and never returns. */
  readonly #limited: readonly Subscriber[]
  readonly #laggards: readonly Subscriber[]
  readonly #latecomers: readonly Subscriber[]

  constructor({ seed, scenario, recording = false }: SeedOptions) {
    const world = new World({ seed, recording })
    const random = world.random.stream('unread')
    const plan = { ...drawPlan(random.stream('plan')), ...scenarioIn(UNREAD_SCENARIOS, scenario) }
    const adjustPorts = (ports: Ports, { node }: { readonly node: number }): Ports => ({
      ...ports,
      kv: Object.assign(ports.kv, { tableBytes: () => this.#storeBytes.get(node) ?? 0 }),
    })
    const configuration = { ...configurationOf(plan, random.stream('cluster')), adjustPorts }
    const network = new SimNetwork(world, world.random.stream('network'), configuration.network)
    const probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    this.world = world
    this.log = new LogCollector(world)
    this.configuration = { cluster: configuration, plan }
    this.#plan = plan
    this.#random = random
    this.#cluster = new BrokerCluster(world, configuration, network, this.log, probe)
    // Healing lifts the limits of the disks.
    const keepsDisksSmall = { start() {}, stop: () => void world.schedule('check', undefined, 0, () => this.#measure()), isOver: true }
    this.#run = new WorkloadRun(this.#cluster, random, () => this.#describe(), keepsDisksSmall)
    this.#admin = new AdminClient(this.#cluster, random.stream('admin'), plan.tenant)
    const context = { cluster: this.#cluster, random: random.stream('clients'), ledger: this.#ledger }
    const trickles = ['slow/a', 'jobs/a', 'rule/a', 'late/a', 'late/b', 'brief/a'].map((topic) => new Publisher(context, topic, ...TRICKLE))
    this.#flood = new Publisher(context, 'owed/a', ...BULK)
    this.#unrelated = ['history/a', 'ring/a'].map((topic) => new Publisher(context, topic, ...BULK))
    this.#publishers = [this.#flood, ...this.#unrelated, ...trickles]
    this.#forgotten = new Subscriber(context, 'forgotten', 'owed/#')
    this.#limited = Object.entries(TOPIC_SETTINGS).map(([name, { filter }]) => new Subscriber(context, name, filter))
    this.#laggards = [
      new Subscriber(context, 'slow', 'slow/+'),
      new Subscriber(context, 'worker', '$share/workers/jobs/#', 'jobs/#'),
      new Subscriber(context, 'copies', 'copy/#', RULE.filter),
    ]
    this.#latecomers = ['late/a', 'late/b'].map((topic) => new Subscriber(context, topic.replace('/', '-'), topic))
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const { hasEarlyReaders, hasSmallDisks, hasMetadataOutage } = this.#plan
    this.#keepMeasuring()
    await this.#run.start()
    await this.#run.finish('the tenant is created', this.#admin.createTenant())
    for (const [name, settings] of Object.entries(TOPIC_SETTINGS))
      await this.#request('PUT /topic-settings/{name}', name, { order: 0, settings })
    if (hasEarlyReaders) await this.#createReaders()
    await this.#publishUnderFaults()
    if (hasMetadataOutage) await this.#stopMetadata()
    await this.#run.until('the latecomers have subscribed', () => this.#latecomers.every(({ claim }) => claim !== undefined))
    if (hasSmallDisks) await this.#fillDisks()
    await this.#publishOnly([])
    await this.#checkHistory(['history/#', 'ring/#', 'brief/#'])
    await this.#release()
    if (hasSmallDisks) await this.#checkResumption()
    await this.#checkHistory(['#'])
    return this.#cluster.probe.counts()
  }

  async #createReaders(): Promise<void> {
    const readers = [this.#forgotten, ...this.#limited, ...this.#laggards]
    for (const reader of readers) reader.subscribe()
    await this.#run.until('the readers have subscribed', () => readers.every(({ claim }) => claim !== undefined))
    await this.#request('PUT /connectors/{name}', 'rule', { settings: { ...RULE, start: 'earliest' } })
    await this.#request('POST /connectors/{name}/pause', 'rule')
    this.#forgotten.setPace('stuck')
    this.world.schedule('client', undefined, this.#random.range(0, TRAFFIC_MS), () => this.#forgotten.setPace('offline'))
  }

  async #publishUnderFaults(): Promise<void> {
    const random = this.#random
    const splits = this.#plan.hasSplits ? new SplitOperator(this.#cluster, random.stream('splits'), TRAFFIC_MS) : undefined
    for (const reader of this.#latecomers)
      this.world.schedule('client', undefined, random.range(2 * AGE_MS, TRAFFIC_MS - AGE_MS), () => reader.subscribe())
    const disturb = (): void => {
      random.pick(this.#laggards).setPace(random.pick(['offline', 'stuck', 'slow', 'slow']))
      const logs = this.#cluster.viewOf(this.#cluster.withRole('engine').find(({ serving }) => serving)?.program)?.logs() ?? []
      if (this.#plan.hasFaults && logs.length > 0 && random.chance(0.4)) this.#run.disturbGroup(GROUP.log + random.pick(logs).id)
    }
    await this.#publishOnly(this.#publishers)
    await this.#run.underFaults({ run: async () => {}, stop() {} }, TRAFFIC_MS, disturb)
    splits?.stop()
    await this.#run.until('all nodes serve', () => this.#cluster.isServing && splits?.isDone !== false)
  }

  /** Takes a quorum of the metadata down, and as few engines as possible. */
  async #stopMetadata(): Promise<void> {
    const cluster = this.#cluster
    const isEngine = (id: number): number => Number(cluster.withRole('engine').some((node) => node.id === id))
    const voters = cluster.withRole('meta').toSorted((a, b) => isEngine(a.id) - isEngine(b.id))
    // Refusals are announced through the metadata, so a backlog that outgrew its limit now would take the space of the others.
    if (this.#plan.hasSmallDisks) this.#flood.isActive = false
    cluster.freeze(voters.slice(0, Math.ceil(voters.length / 2)))
    await this.world.runFor(OUTAGE_MS)
    cluster.thaw()
    await this.#run.until('all nodes serve', () => cluster.isServing)
  }

  /** The others must go on even if the flood has stalled without a refusal, so they are checked first. */
  async #fillDisks(): Promise<void> {
    const flood = this.#flood
    const { hasFaults, hasEngineOutage } = this.#plan
    if (hasEngineOutage) this.#cluster.freeze([this.#random.pick(this.#cluster.withRole('engine'))])
    await this.#publishOnly([flood, ...this.#unrelated])
    const { refusals } = flood
    const isRefused = await this.world.reaches(WAIT_MS_MAX, POLL_MS, () => flood.refusals > refusals)
    if (hasFaults && !hasEngineOutage) this.#random.pick(this.#cluster.withRole('engine')).crash()
    await this.#checkProgress('isolation', this.#unrelated, DISK_BYTES / 2)
    if (hasEngineOutage) await this.#readmitEngine()
    const refused = this.#publishers.find((publisher) => publisher !== flood && publisher.refusals > 0)
    if (refused !== undefined) throw this.#violation('isolation', `the publisher of '${refused.topic}' was refused`)
    if (!isRefused) throw this.#violation('refusal', `${flood.acknowledgedBytes} bytes are owed, and their publisher is not refused`)
    this.#cluster.probe.reached('unread.refused')
  }

  /** The backlog is too large for a snapshot, which takes twice its size. */
  async #readmitEngine(): Promise<void> {
    this.#cluster.thaw()
    await this.#checkProgress('isolation', this.#unrelated, DISK_BYTES / 2)
  }

  async #release(): Promise<void> {
    const { hasEarlyReaders, release } = this.#plan
    const claimOf = ({ claim }: Subscriber): Claim => must(claim, 'every reader has subscribed')
    const owed = [...this.#latecomers, ...(hasEarlyReaders ? [...this.#laggards, this.#forgotten] : [])]
    await this.#checkReplicas(owed.map(claimOf))
    const readers = owed.filter((reader) => reader !== this.#forgotten || release === 'drain')
    if (hasEarlyReaders) await this.#request('POST /connectors/{name}/resume', 'rule')
    if (readers.length < owed.length) await this.#run.finish('the session is deleted', this.#deleteSession(this.#forgotten.id))
    for (const reader of readers) reader.setPace('fast')
    const claims = readers.map(claimOf)
    await this.world.reaches(WAIT_MS_MAX, POLL_MS, () => claims.every((claim) => this.#ledger.missing(claim).length === 0))
    for (const claim of claims) {
      const missing = this.#ledger.missing(claim)
      if (missing.length > 0) throw this.#violation('lost', `${claim.reader} lacks ${missing.length} messages: ${missing.slice(0, 20)}`)
      this.#ledger.checkDeliveries(claim)
    }
  }

  /** An attempt whose answer was lost may have succeeded. */
  async #deleteSession(clientId: string): Promise<void> {
    for (; ; await this.#admin.sleep(POLL_MS)) {
      const attempt = await this.#admin.attempt('DELETE /sessions/{clientId}', { params: { clientId }, role: 'broker' })
      if (attempt.kind === 'done' || attempt.error?.code === ERROR_CODES.notFound) return
    }
  }

  async #checkResumption(): Promise<void> {
    await this.#publishOnly([this.#flood])
    await this.#checkProgress('refusal', [this.#flood], DISK_BYTES / 4)
    await this.#publishOnly([])
  }

  async #checkProgress(checker: Checker, publishers: readonly Publisher[], bytes: number): Promise<void> {
    const goals = new Map(publishers.map((publisher) => [publisher, publisher.acknowledgedBytes + bytes]))
    const late = () => [...goals].find(([{ acknowledgedBytes }, goal]) => acknowledgedBytes < goal)
    await this.world.reaches(WAIT_MS_MAX, POLL_MS, () => late() === undefined)
    const [publisher, goal] = late() ?? []
    if (publisher !== undefined) throw this.#violation(checker, `the publisher of '${publisher.topic}' has not reached ${goal} bytes`)
  }

  /** On every engine, each of the matching topics must shrink to the limits. */
  #checkHistory(filters: readonly string[]): Promise<void> {
    const bytesMax = (topic: string): number => (topic.startsWith('brief/') ? 0 : HISTORY_BYTES_MAX[this.#plan.limit])
    return this.#untilOnEngines('history', filters, (stored) =>
      [...stored].flatMap(([topic, all]) => (all.join('').length > bytesMax(topic) ? `keeps ${all.length} messages of '${topic}'` : [])),
    )
  }

  /** A reader is served by one replica, but after a failover by any. */
  #checkReplicas(claims: readonly Claim[]): Promise<void> {
    // The rule may have copied some messages before it paused.
    const filters = ['copy/#', ...claims.map(({ filter }) => filter)]
    return this.#untilOnEngines('lost', filters, (stored) => {
      const numbers = new Set([...stored.values()].flat().map(numberOf))
      const owed = claims.flatMap((claim) => this.#ledger.missing(claim).map((number) => ({ ...claim, number })))
      return owed.flatMap(({ reader, number }) => (numbers.has(number) ? [] : `lacks message ${number} of ${reader}`))
    })
  }

  async #untilOnEngines(checker: Checker, filters: readonly string[], problemsOf: (stored: Stored) => readonly string[]): Promise<void> {
    const deadlineMs = this.world.nowMs + WAIT_MS_MAX
    for (const node of this.#cluster.withRole('engine'))
      for (; ; await this.world.runFor(3 * POLL_MS)) {
        const view = node.serving ? this.#cluster.viewOf(node.program) : undefined
        const reading = view && this.#admin.on(node, () => readAll(view, filters))
        const attempt = reading && (await this.#run.finish('the logs are read', reading))
        const problems = attempt?.kind === 'done' ? problemsOf(attempt.reply) : ['cannot be read']
        if (problems.length === 0) break
        if (this.world.nowMs > deadlineMs) throw this.#violation(checker, `node ${node.id} ${problems.slice(0, 10).join(', ')}`)
      }
  }

  async #publishOnly(active: readonly Publisher[]): Promise<void> {
    for (const publisher of this.#publishers) publisher.isActive = active.includes(publisher)
    await this.#run.until('the publishers are answered', () => this.#publishers.every(({ isActive, isIdle }) => isActive || isIdle))
  }

  #request(route: string, name: string, body?: object): Promise<void> {
    return this.#run.finish(`${route} succeeds`, this.#admin.request(route, { params: { name }, ...(body && { body }), role: 'broker' }))
  }

  #keepMeasuring(): void {
    if (!this.#plan.hasSmallDisks) return
    this.#measure()
    this.world.schedule('check', undefined, MEASURE_MS, () => this.#keepMeasuring())
  }

  /** The simulated key-value store does not count against the simulated disk by default. */
  #measure(): void {
    for (const node of this.#plan.hasSmallDisks ? this.#cluster.withRole('engine') : []) {
      const bytes = storeBytesOf(node)
      this.#storeBytes.set(node.id, bytes)
      node.shareDisk(DISK_BYTES, bytes)
    }
  }

  #violation(checker: Checker, message: string): UnreadViolation {
    return new UnreadViolation(checker, `${message}\n  ${this.#describe()}`)
  }

  #describe(): string {
    const disks = this.#cluster
      .withRole('engine')
      .map((node) => `node ${node.id} has ${node.usedBytes()} bytes in files and ${storeBytesOf(node)} in its store: ${node.warnings}`)
    const publishers = this.#publishers.map((one) => `'${one.topic}': ${one.acknowledgedBytes} bytes, ${one.refusals} refusals`)
    return [...disks, publishers.join('; '), `last admin error: ${this.#admin.lastError}`, this.#cluster.describe()].join('\n  ')
  }
}
