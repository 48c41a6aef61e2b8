// SPDX-License-Identifier: Apache-2.0
// Queues on whole nodes, used by AMQP clients under faults. Afterwards all replicas must hold the same messages, a drain must return
// exactly the unsettled messages, even on full disks, and every replica must give its space back.

import { crc32c } from '#base/binary/crc32c'
import { ignoreFailure } from '#base/error'
import type { QueueStats } from '#contract/client/queue-client'
import { RecordCursor } from '#contract/record/record-batch'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { FilterSet } from '../../../src/engine/log/read/filter-set.ts'
import type { StripeMachine } from '../../../src/engine/log/stripe-machine.ts'
import { ArchiveCluster, machinesOf } from '../archive/archive-cluster.ts'
import { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { DISK_FREE_MIN_BYTES } from '../cluster/broker/broker-configuration.ts'
import { WorkloadRun } from '../cluster/broker/workload-run.ts'
import { type OperatedOptions, Operator, withPlan } from '../operation/operator.ts'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import { scenarioIn } from '../scenario.ts'
import { withInstallation } from '../upgrade/installation.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { QueueArchives } from './queue-archives.ts'
import { DEVICE_TOPIC, QueueClients } from './queue-clients.ts'
import { drawQueueConfiguration, type QueueConfiguration } from './queue-configuration.ts'
import { QUEUES, QueueLedger, QueueViolation } from './queue-ledger.ts'
import { QUEUE_SCENARIOS, type QueueScenario } from './queue-scenarios.ts'

/** Long enough for a disk alarm to reach all nodes. */
const ALARM_MS = 3_000
const ROUND_MS = 1_000
const MOVES = { count: 8, everyMs: 400 } as const
const OWED_MS_MAX = 60_000

export class QueueSimulation {
  static readonly scenarios = Object.keys(QUEUE_SCENARIOS)
  readonly world: World
  readonly log: LogCollector
  readonly configuration: QueueConfiguration
  readonly #random: SimRandom
  readonly #probe: SimProbe
  readonly #cluster: BrokerCluster
  readonly #run: WorkloadRun
  readonly #ledger: QueueLedger
  readonly #clients: QueueClients
  readonly #operator: Operator | undefined
  readonly #archives: QueueArchives | undefined

  constructor(
    { seed, scenario, recording = false, plan, ...options }: OperatedOptions,
    fix = scenarioIn<QueueScenario>(QUEUE_SCENARIOS, scenario),
  ) {
    const world = new World({ seed, recording })
    this.world = world
    const plain = drawQueueConfiguration(world.random.stream('queue configuration'), fix && 'alarm')
    const drawn = fix?.(plain, world.random.stream('queue scenario')) ?? plain
    this.configuration = { ...drawn, cluster: withPlan(withInstallation(drawn.cluster, world.random, options), plan) }
    const { cluster, deliveryLimit, archives } = this.configuration
    const archived = archives && new ArchiveCluster(world, { ...archives, cluster })
    const network = archived?.network ?? new SimNetwork(world, world.random.stream('network'), cluster.network)
    this.log = archived?.log ?? new LogCollector(world)
    this.#random = world.random.stream('queue faults')
    this.#probe = archived?.probe ?? new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    this.#cluster = archived?.nodes ?? new BrokerCluster(world, cluster, network, this.log, this.#probe)
    this.#archives = archived && new QueueArchives(archived, plan?.tenant)
    this.#run = new WorkloadRun(this.#cluster, this.#random, () => this.#describe(), this.#archives)
    this.#ledger = new QueueLedger(deliveryLimit, () => world.nowMs)
    this.#probe.watch((name) => {
      if (name === 'engine.queue.grant-revoked' && !this.configuration.hasSingleActiveConsumer) this.#ledger.onGrantRevoked()
    })
    this.#clients = new QueueClients(this.#cluster, network, this.configuration, this.#ledger)
    this.#operator =
      plan &&
      new Operator(this.#cluster, plan, {
        topics: [DEVICE_TOPIC],
        ...(this.#archives && { archived: this.#archives.objects }),
        onDeletion: (deletion) => this.#ledger.onDeletion(deletion),
        onRestore: (point) => {
          archived?.onRestore()
          this.#clients.onRestore()
          this.#ledger.onRestore(point)
        },
      })
  }

  get cluster(): BrokerCluster {
    return this.#cluster
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    await this.#run.start()
    if (this.#operator !== undefined) await this.#operator.prepare()
    await this.#run.finish('the queues are declared', this.#clients.declareAll())
    await this.#cluster.age()
    await this.#run.underFaults(this.#clients, this.configuration.durationMs, () => this.#disturbQueueLog(), this.#operator)
    this.#ledger.verify()
    // Afterwards nothing comes from memory.
    if (this.#random.chance(0.3)) for (const node of this.#cluster.withRole('engine')) node.crash()
    await this.#untilIdle()
    if (this.configuration.ttlMs === 0 && this.#cluster.withRole('engine').length > 1) await this.#moveLeadersUnderWatcher()
    await this.#compareReplicas()
    const { drainsAtFreeBytes } = this.configuration
    if (drainsAtFreeBytes !== undefined) await this.#drainOnFullDisks(drainsAtFreeBytes)
    const deadlineMs = this.world.nowMs + OWED_MS_MAX
    await this.#drain()
    // Forwarded, expired and unconfirmed messages may still arrive.
    while (this.#ledger.firstOwed() !== undefined || this.#replicas().some(({ stored }) => stored?.writer.storedBytes !== 0)) {
      if (this.world.nowMs > deadlineMs)
        throw this.#ledger.firstOwed() ?? new QueueViolation('space', `settled messages remain\n  ${this.#describe()}`)
      await this.world.runFor(ROUND_MS)
      if (this.#total('ready') > 0) await this.#drain()
    }
    if (this.#archives !== undefined) await this.#untilPacksAreGone(this.#archives)
    return new Map([...this.#probe.counts(), ['queue.confirmed', this.#ledger.confirmed]])
  }

  #disturbQueueLog(): void {
    const cluster = this.#cluster
    const replicas = this.#replicas()
    const hasAlarms = this.configuration.disks === 'alarm'
    if (hasAlarms) for (const node of cluster.nodes()) node.limitDisk(undefined)
    if (replicas.length === 0) return
    if (replicas.some(({ replacement }) => replacement.count > 0)) this.#probe.reached('queue.replica-replaced')
    this.#run.disturbGroup(GROUP.log + this.#random.pick(replicas).log, hasAlarms)
  }

  /** Under faults the watcher rarely keeps its connection, so here leader changes are the only disturbance (U9). */
  async #moveLeadersUnderWatcher(): Promise<void> {
    const finished = this.#clients.runWatched().catch((error: unknown) => this.world.fail(error))
    for (let move = 0; move < MOVES.count; move++) {
      for (const log of new Set(this.#replicas().map((replica) => replica.log)))
        this.#cluster.transfer(GROUP.log + log, this.#random.pick(this.#cluster.withRole('engine'))).catch(ignoreFailure)
      await this.world.runFor(MOVES.everyMs)
    }
    this.#clients.stop()
    await this.#run.finish('the watcher has finished', finished)
    await this.#untilIdle()
  }

  /** Only the leader's copy reaches clients, so the followers' copies are read directly. */
  async #compareReplicas(): Promise<void> {
    for (const deadlineMs = this.world.nowMs + OWED_MS_MAX; ; await this.world.runFor(ROUND_MS)) {
      const replicas = this.#replicas().filter(({ isPartial }) => !isPartial)
      const copies = new Set(await this.#run.finish('the replicas are read', Promise.all(replicas.map(unsettledRecordsOf))))
      if (copies.size === new Set(replicas.map(({ log }) => log)).size) return
      if (this.world.nowMs > deadlineMs) throw new QueueViolation('replicas', `the unsettled records differ\n  ${[...copies].join('\n  ')}`)
    }
  }

  async #drainOnFullDisks(freeBytes: number): Promise<void> {
    const sizeBytes = DISK_FREE_MIN_BYTES / 2
    for (const node of this.#cluster.nodes()) node.shareDisk(sizeBytes, sizeBytes - node.usedBytes() - freeBytes)
    await this.world.runFor(ALARM_MS)
    await this.#run.finish('a consumer continues on full disks', this.#clients.drain('stalled'))
    this.#probe.reached('queue.drained-on-full-disks')
    for (const node of this.#cluster.nodes()) node.limitDisk(undefined)
  }

  /** Empties the queues, and compares their counts with what arrives unless more was enqueued meanwhile. */
  async #drain(): Promise<void> {
    await this.#untilIdle()
    const [enqueued, ready, readyBytes] = [this.#total('enqueued'), this.#total('ready'), this.#total('readyBytes')]
    const drains = QUEUES.filter((queue) => queue !== 'expiring').map((queue) => this.#clients.drain(queue))
    const recounts = await this.#run.finish('the counted messages arrive', Promise.all(drains))
    this.#ledger.verify()
    await this.#untilIdle()
    if (recounts.includes(undefined) || this.#total('enqueued') !== enqueued) return
    const sum = (field: 'declared' | 'messages' | 'bytes'): number => recounts.reduce((total, one) => total + (one?.[field] ?? 0), 0)
    const counted = [sum('declared'), ready - this.#total('ready'), readyBytes - this.#total('readyBytes')].join()
    const found = [sum('messages'), sum('messages'), sum('bytes')].join()
    if (counted !== found) throw new QueueViolation('count', `declared, ready and bytes were ${counted}, but a recount gives ${found}`)
    this.#probe.reached('queue.recounted')
  }

  /** Recovery points may keep the objects. */
  #untilPacksAreGone({ cluster }: QueueArchives): Promise<void> {
    return cluster.until('the packs of the drained queues are gone', () => [
      ...this.#replicas().flatMap(({ log, archive }) => archive.series.map(({ queueTopic }) => `log ${log} has a series of ${queueTopic}`)),
      ...(this.#operator === undefined ? cluster.packs.orphans([]) : []),
    ])
  }

  #untilIdle(): Promise<void> {
    return this.#run.until('leases, consumers, dead letters and exclusive queues are gone', () => {
      const stats = this.#stats()
      return (
        this.#cluster.isServing &&
        stats.length === QUEUES.length &&
        stats.every((one) => one.leased + one.consumers + one.deadLetters === 0)
      )
    })
  }

  #stats(): readonly QueueStats[] {
    return this.#cluster.withRole('engine').flatMap(({ program }) => [...(this.#cluster.viewOf(program)?.queues.led('amqp') ?? [])])
  }

  #total(field: keyof QueueStats): number {
    return this.#stats().reduce((sum, stats) => sum + stats[field], 0)
  }

  #replicas(): readonly StripeMachine[] {
    return this.#cluster
      .withRole('engine')
      .flatMap(({ program }) =>
        program === undefined ? [] : machinesOf(program).filter(({ log }) => this.#cluster.viewOf(program)?.describe(log)?.holdsQueues),
      )
  }

  #describe(): string {
    const replicas = this.#replicas().map(
      ({ log, start, end, stored }) => `log ${log} [${start}, ${end}): ${stored?.writer.storedBytes} bytes`,
    )
    return [
      ...this.#clients.connected.keys(),
      ...this.#stats().map((one) => JSON.stringify(one)),
      ...replicas,
      this.#cluster.describe(),
    ].join('\n  ')
  }
}

/** The log, and the position and checksum of each record that its table needs and that is not packed. */
async function unsettledRecordsOf({ log, catchUp, tables }: StripeMachine): Promise<string> {
  const cursor = new RecordCursor()
  let text = `log ${log}:`
  for (let from = 0, atEnd = false; !atEnd; ) {
    const page = await catchUp.readMatching(new FilterSet('all'), from, 1 << 20)
    for (const batch of page.batches)
      for (cursor.reset(batch); cursor.next(); ) {
        const { topic, position, headersStart, end } = cursor
        const name = batch.topics[topic] ?? ''
        const isPacked = tables.archive.ofQueue(name).some((series) => series.from <= position && position < series.progress.end)
        if (tables.queues.needs(name, position, position + 1) && !isPacked)
          text += ` ${position}=${crc32c(batch.bytes, 0, headersStart, end)}`
      }
    from = page.next
    atEnd = page.atEnd
  }
  return text
}
