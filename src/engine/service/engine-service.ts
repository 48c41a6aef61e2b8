// SPDX-License-Identifier: Apache-2.0
// One node's engine, which implements the client interfaces that brokers use. Calls are in-process, and batches are passed without
// copying.

import { type Alarms, summarize } from '#base/alarms'
import { must } from '#base/assert'
import { slicesOf } from '#base/collection/slices'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { expiryTime, type Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import { isCount, isString } from '#base/text/json-shape'
import type { DiskPressure } from '#contract/client/cluster/disk-pressure'
import type { LogLocation } from '#contract/client/cluster/replica-directory'
import type {
  AppendOutcome,
  EngineClient,
  Extent,
  KeyReadRequest,
  LogDescription,
  LogId,
  LogPosition,
  Position,
  ReadRequest,
  ReadResult,
  StorageModel,
  StorageType,
  StripeLineage,
  TailSink,
} from '#contract/client/engine-client'
import type { LogIntake } from '#contract/client/log-intake'
import type { PackedFormat } from '#contract/client/partition-client'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import type { ShareClient, ShareConsumer, ShareProgress, ShareSink } from '#contract/client/share-client'
import { STAMP_BYTES } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import type { ReplicaMode } from '#raft'
import { ArchiveOwner } from '../archive/archive-owner.ts'
import type { Archiving } from '../archive/archiving.ts'
import { EngineCluster, type EngineClusterOptions } from '../cluster/engine-cluster.ts'
import type { FeedListener } from '../cluster/feed/remote-log.ts'
import { ExternalStores } from '../external/external-stores.ts'
import { ExternalTopics } from '../external/external-topics.ts'
import { Intake } from '../external/intake.ts'
import { IntakeEpochs } from '../external/intake-epochs.ts'
import { PayloadResolver } from '../external/payload-resolver.ts'
import type { ShareLog } from '../interest/share-consumer.ts'
import { TailFeed } from '../interest/tail-feed.ts'
import type { Proposer } from '../log/append/append.ts'
import type { ScrubTargets } from '../log/maintenance/scrubber.ts'
import type { SegmentStore } from '../log/maintenance/segment-retention.ts'
import type { TopicLimits } from '../log/maintenance/topic-retention.ts'
import { encodeForgetOrigins } from '../log/state/origin-table.ts'
import type { EntryReader } from '../log/store/entry-batches.ts'
import { Stripe } from '../log/stripe.ts'
import type { CommitListener } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import type { QueueService } from '../queue/queue-service.ts'
import type { RangeQueueService } from '../queue/range-queue-service.ts'
import { ClusterLogReader, readsForPeers } from './cluster-log-reader.ts'
import { createCommitListeners } from './commit-listeners.ts'
import { createArchiving } from './create-archiving.ts'
import { createQueues } from './create-queues.ts'
import { createRangeQueues } from './create-range-queues.ts'
import { createDynamicLogs } from './dynamic/create-dynamic-logs.ts'
import type { DynamicLogs, LogGroups, LogLifecycle } from './dynamic/dynamic-logs.ts'
import { createRefusalCounter, gaugesOf, registerGauges } from './engine-metrics.ts'
import type { EngineMachine, EngineMeta, EngineOptions, EnginePorts } from './engine-options.ts'
import { LogQueries, type LogQuery } from './log-queries.ts'
import { awaitRetained, awaitRetainedForPeer, LogReader, requireLeader } from './log-reader.ts'
import { LogTable } from './log-table.ts'
import { AppendGate } from './maintenance/append-gate.ts'
import { createSpaceReclaimer } from './maintenance/create-space-reclaimer.ts'
import { Maintenance } from './maintenance/maintenance.ts'
import { ReplicaReconciler } from './maintenance/replica-reconciler.ts'
import { RetentionPlan } from './maintenance/retention-plan.ts'
import type { DiskSpaceOptions, SpaceReclaimer } from './maintenance/space-reclaimer.ts'
import { memoryLogsOf } from './memory-logs.ts'
import { Compactor } from './partition/compactor.ts'
import { LogGrowth } from './partition/log-growth.ts'
import { LocalSearches } from './partition/log-searches.ts'
import { PartitionRegistry } from './partition/partition-registry.ts'
import { Partitions } from './partition/partitions.ts'
import { SharedPartitions } from './partition/shared/shared-partitions.ts'
import { PublisherSequences } from './publisher-sequences.ts'
import { QueueLogs } from './queue-logs.ts'
import { ResolvingReader } from './resolving-reader.ts'
import { StripeSplits } from './split/stripe-splits.ts'
import { type LogReport, reportLog } from './storage-report.ts'
import { createStripeDeps } from './stripe-deps.ts'
import { TopicList } from './topic-list.ts'
import { locateTopic, type TopicLocatorDeps, type TopicPlace } from './topic-locator.ts'

export class EngineService implements EngineClient, ShareClient, Component {
  readonly name = 'engine'
  readonly #ports: EnginePorts
  readonly #options: EngineOptions
  readonly #feed: TailFeed
  readonly #table: LogTable
  readonly topics: TopicList
  readonly #removeFromLog: LogQuery<[topic: string], boolean>
  readonly #forgetOrigins: LogQuery<[publisher: number], boolean>
  readonly partitions: Partitions
  readonly #sharedPartitions: SharedPartitions
  readonly queueLogs: QueueLogs
  readonly splits: StripeSplits
  readonly queues: QueueService
  readonly rangeQueues: RangeQueueService
  /** Undefined on a node without data. */
  readonly archives: Archiving | undefined
  readonly externalTopics = new ExternalTopics()
  readonly externalStores: ExternalStores
  /** Undefined for an engine that was given no archives. */
  readonly intakeEpochs: IntakeEpochs | undefined
  readonly #intake: Intake
  readonly payloads: PayloadResolver
  readonly #partitionRegistry: PartitionRegistry
  readonly #compactor: Compactor
  readonly #growth = new LogGrowth()
  readonly #dynamicLogs: DynamicLogs
  readonly #retention: RetentionPlan
  readonly #maintenance: Maintenance
  readonly #metricsOf: (storage: StorageType) => StripeMetrics
  /** Undefined if disk space is not monitored. */
  readonly #diskSpace: SpaceReclaimer | undefined
  readonly #gate = new AppendGate()
  /** Undefined on a standalone node. */
  readonly #cluster: EngineCluster | undefined
  readonly #sequences: PublisherSequences
  readonly #reader: ResolvingReader
  /** Undefined on standalone and broker-only nodes, where replica modes never change. */
  readonly #replicas: ReplicaReconciler | undefined
  #holdSource: RetentionHoldSource = async () => {}
  #retentionIntervalMs: number
  #retentionTimer: Timer | undefined
  #stopping = false

  /** `segments` are the files shared by segment stripes. `groups` opens the Raft groups of dynamic logs. */
  constructor(
    ports: EnginePorts,
    options: EngineOptions,
    meta: EngineMeta,
    segments: SegmentStore,
    groups: LogGroups,
    cluster?: EngineClusterOptions,
  ) {
    this.#ports = ports
    this.#options = options
    const { external } = options
    const identity = external && { ...external, owner: new ArchiveOwner(external.kv, external.random, external.clusterName) }
    this.externalStores = new ExternalStores(external?.archives, identity)
    this.intakeEpochs = identity && new IntakeEpochs(identity.kv, identity.owner)
    const logger = ports.logger.scope('engine')
    this.payloads = new PayloadResolver({ ...ports, logger }, this.externalStores)
    this.#feed = new TailFeed(ports, this.payloads)
    this.#partitionRegistry = new PartitionRegistry(ports.kv)
    const listeners = createCommitListeners({
      subscribers: this.#feed,
      partitions: this.#partitionRegistry,
      growth: this.#growth,
      table: () => this.#table,
      cluster: cluster && (() => must(this.#cluster, 'nothing is committed during construction')),
    })
    const listenerOf = (storage: StorageType): CommitListener => (storage === 'memory' ? listeners.inMemory : listeners.stored)
    const shares = createStripeDeps({ ...ports, logger }, options, meta, listenerOf, this.#feed.unpacker, cluster?.node)
    const metricsOf = (storage: StorageType): StripeMetrics => shares[storage].metrics
    this.#metricsOf = metricsOf
    const create = (log: LogId, storage: StorageType): Stripe => new Stripe(log, storage, shares[storage], this.intakeEpochs)
    this.#table = new LogTable(options.stripes, (log, storage) => (cluster && storage !== 'memory' ? undefined : create(log, storage)))
    const { maxAgeMs, maxBytes, topics = [], intervalMs } = options.retention
    this.#retentionIntervalMs = intervalMs
    this.#retention = new RetentionPlan({ maxAgeMs, maxBytes }, topics, metricsOf)
    const machines = this.#table.all.map(({ machine }) => machine)
    const rounds = this.#retention.rounds(machines, segments)
    const { scrubbed = NO_SCRUB_TARGETS, topicCacheBytes } = options
    this.#maintenance = new Maintenance(machines, rounds, { ...ports, logger }, metricsOf, topics, scrubbed, topicCacheBytes)
    const isUpgraded = cluster?.supportsFormat9 ?? (() => true)
    this.#compactor = new Compactor({ ...ports, logger }, this.#partitionRegistry, this.#maintenance, this.#feed.unpacker, isUpgraded)
    const wiring = { table: this.#table, meta, partitions: this.#partitionRegistry, unpacker: this.#feed.unpacker, metricsOf }
    const archiving = { ...wiring, payloads: this.payloads, stores: this.externalStores }
    this.archives = options.archives && createArchiving(ports, options.archives, archiving, this.#maintenance, () => this.#cluster)
    this.#diskSpace = options.diskSpace && this.#createSpaceReclaimer(options.diskSpace, logger, segments)
    const searches = new LocalSearches(ports.clock, this.#table, this.#partitionRegistry, this.archives?.searches)
    this.#cluster = cluster && this.#joinCluster(cluster, searches, listeners.remote)
    if (this.#cluster !== undefined && options.keepsRecords !== false)
      this.#replicas = this.#createReconciler(logger, this.#cluster, cluster?.backfillRate)
    this.queueLogs = this.#createQueueLogs()
    this.#dynamicLogs = this.#createDynamicLogs(meta, groups, segments, create, isUpgraded)
    this.#intake = this.#createIntake(logger, isUpgraded)
    const deps = { table: this.#table, logs: this.#dynamicLogs, cluster: this.#cluster, growth: this.#growth }
    const queries = new LogQueries(this.#table, this.#cluster?.calls, cluster?.server)
    this.#reader = this.#createReader(logger, queries)
    this.splits = this.#createSplits(logger, queries)
    this.#removeFromLog = queries.define('removeTopic', [isString], (stripe, topic: string) => this.#removeFromReplica(stripe, topic))
    this.#forgetOrigins = queries.define('forgetOrigins', [isCount], forgetOriginsAt, 'toLeader')
    this.topics = new TopicList(this.#table, queries, this)
    this.#sharedPartitions = this.#createSharedPartitions(logger, queries, cluster)
    const partitionWiring = { ...deps, queries, searches, unpacker: this.#feed.unpacker, shared: this.#sharedPartitions }
    this.partitions = new Partitions({ ...partitionWiring, registry: this.#partitionRegistry, clock: ports.clock, node: options.node })
    const queueWiring = { ...deps, node: options.node, logs: this.queueLogs, peers: cluster }
    this.queues = createQueues(ports, queueWiring)
    this.rangeQueues = createRangeQueues(ports, { ...queueWiring, server: this.queues.server, queries, engine: this })
    this.#sequences = new PublisherSequences(ports.clock, this.#table, this.#cluster, () => this.#sequenceLogs())
    const tailBytes = (storage: StorageType): number => shares[storage].budget.bytes
    registerGauges(ports.metrics, gaugesOf(this.#table, this.#feed, tailBytes))
  }

  /** The local replicas. Before `start` these are the unreplicated stripes, whose groups the caller creates. */
  machines(): readonly EngineMachine[] {
    return this.#table.all.map(({ machine }) => ({ id: machine.log, storage: machine.storage, model: 'shared', machine }))
  }

  /** Attaches a stripe to its Raft group. Pass `entries` for a segment log. */
  connect(log: LogId, proposer: Proposer, entries?: EntryReader): void {
    must(this.#table.get(log), 'unreplicated stripes are never removed').connect(proposer, entries)
  }

  /** Sets the decoder of packed records, without which readers skip them. Call on every node before the groups start. */
  useFormat(format: PackedFormat): void {
    this.#feed.unpacker.format = format
  }

  /** Waits until every log is led here or has caught up. The meta service and the stripes' groups must be running. */
  async start(): Promise<void> {
    await Promise.all(this.#unreplicated(this.#table.all).map((stripe) => stripe.whenLeading()))
    this.#cluster?.start()
    await this.splits.load()
    await this.#dynamicLogs.start()
    this.splits.start()
    await this.#cluster?.caughtUp(this.#table.descriptions.map(({ id }) => id))
    await this.archives?.start()
    this.#replicas?.start()
    this.#scheduleRetention()
    this.#maintenance.scrubber.start(this.#options.scrubRate ?? 0, this.#cluster?.reads)
  }

  async stop(): Promise<void> {
    this.splits.stop()
    const draining = this.#intake.drain()
    if (draining !== undefined) await draining
    this.#stopping = true
    this.#intake.stop()
    this.#retentionTimer?.cancel()
    this.payloads.stop()
    this.rangeQueues.stop()
    this.queues.stop()
    this.#replicas?.stop()
    this.#cluster?.stop()
    for (const stripe of this.#table.all) stripe.stop()
    this.#openGate()
    await this.#diskSpace?.stop()
    await this.#sharedPartitions.stop()
    await this.queueLogs.stop()
    await this.archives?.stop()
    await this.#dynamicLogs.stop()
    await this.#maintenance.stop()
    await Promise.all(this.#serving().map(({ machine }) => machine.persist()))
  }

  /** New retention limits apply from the next round. */
  reload({ engine, limits }: Config): void {
    this.#diskSpace?.setLimits(limits.diskFreeMin, limits.diskQueueMax)
    this.#maintenance.scrubber.setRate(engine.scrubRate)
    this.#retentionIntervalMs = engine.retention.checkInterval
    this.#retention.setCluster({ maxAgeMs: engine.retention.maxAge, maxBytes: engine.retention.maxBytes })
    this.#dynamicLogs.setCountMax(engine.independentLogsMax)
  }

  /** Applies from the next retention round. */
  setTopicLimits(limits: readonly TopicLimits[]): void {
    this.#maintenance.setLimits(limits)
    this.#retention.setTopics(limits)
  }

  unready(): string | undefined {
    const waiting = this.#unreplicated(this.#serving())
      .filter((stripe) => !stripe.leading)
      .map(({ machine }) => machine.log)
    return waiting.length === 0 ? undefined : `no leader yet for logs ${waiting.join(', ')}`
  }

  /** Problems that do not make the node unready. */
  warnings(): readonly string[] {
    return [
      ...this.#maintenance.warnings(),
      ...(this.#diskSpace?.warnings() ?? []),
      ...(this.archives?.warnings() ?? []),
      ...this.payloads.warnings(),
      ...this.#reader.warnings(),
      ...this.queueLogs.warnings(),
      ...this.#dynamicLogs.waiting.map((log) => `log ${log} could not be created yet`),
      ...(this.#cluster?.warnings() ?? []),
    ]
  }

  /** Describes the logs whose only copy is on a node that is down. */
  unavailableLogs(): readonly string[] {
    return this.#cluster?.unavailable.describe() ?? []
  }

  reportAlarms(alarms: Alarms): void {
    alarms.report('external_store', summarize(this.#intake.failures()))
  }

  /** What the other nodes must know about this node's disk. */
  get diskPressure(): DiskPressure {
    return { isShort: this.#diskSpace?.isShort === true, blocksQueues: this.#diskSpace?.queueBudget.reason !== undefined }
  }

  /** Reports on every full replica of this node. */
  storage(): readonly LogReport[] {
    const kept = this.#serving().filter(({ machine }) => !machine.isPartial)
    return kept.map(({ machine }) => {
      const description = must(this.#table.describe(machine.log), 'a log of the table has a description')
      const limits = this.#partitionRegistry.retentionOf(machine.log)?.limits ?? this.#retention.limitsOf(machine)
      return reportLog(description, machine, this.#maintenance, limits)
    })
  }

  /** Deletes a topic's stored records and dedicated log. Concurrent appends may survive. False if no log has the topic. */
  async removeTopic(storage: StorageType, topic: string): Promise<boolean> {
    let isRemoved = await this.#dynamicLogs.remove(storage, topic)
    for (const log of this.#table.stripeIdsOf(storage, topic)) isRemoved = (await this.#removeFromLog(log, topic)) || isRemoved
    return isRemoved
  }

  async #removeFromReplica(stripe: Stripe, topic: string): Promise<boolean> {
    const { log } = stripe.machine
    const wasArchived = (await this.archives?.removeTopic(stripe, topic)) ?? false
    if ((await stripe.machine.findTopic(topic)) === undefined) return wasArchived
    // The other replicas remove it with their next round of retention.
    if (this.#cluster?.has(log) === true) await stripe.removeTopic(topic)
    return (await this.#maintenance.removeTopic(log, topic)) || wasArchived
  }

  /**
   * Removes corrupt records in [from, to) to unblock readers, which see a loss as with retention. Resolves with the known number of
   * records lost.
   */
  async removeCorrupt(log: LogId, from: Position, to: Position): Promise<number> {
    return (await this.#maintenance.removeCorrupt(log, from, to)) + ((await this.archives?.removeCorrupt(log, from, to)) ?? 0)
  }

  /** The mode of a node's replica. Authoritative only on the log's leader. */
  replicaModeOf(log: LogId, node: NodeId): ReplicaMode {
    return this.#table.get(log)?.machine.tables.replicaModes.get(node)?.mode ?? 'full'
  }

  /** The uncompressed size of the records in the local replica; 0 if there is none. */
  storedBytesOf(log: LogId): number {
    const { storedBytes = 0, backlogBytes = 0 } = this.#table.get(log)?.machine.stored?.writer ?? {}
    return storedBytes + backlogBytes
  }

  /** The logs of a topic or filter, for operators. */
  locate(filter: string, place: TopicPlace): Promise<readonly LogLocation[]> {
    const deps: TopicLocatorDeps = {
      clock: this.#ports.clock,
      table: this.#table,
      stores: (log, topic) => this.topics.stores(log, topic),
      archiveOf: (topic) => this.externalTopics.archiveOfTopic(topic),
      redundancyOf: (topic) => this.#cluster?.redundancyOf(topic),
    }
    return locateTopic(deps, filter, place)
  }

  /** Logs whose local replica is partial. */
  partialLogs(): readonly LogId[] {
    return this.#table.all.filter(({ machine }) => machine.isPartial).map(({ machine }) => machine.log)
  }

  /** Leader only. Resolves when the change is committed. */
  async setReplicaMode(log: LogId, node: NodeId, mode: 'partial' | 'backfilling'): Promise<void> {
    await this.#table.get(log)?.setReplicaMode(node, mode)
  }

  get lineage(): StripeLineage {
    return this.splits.lineage
  }

  logs(): readonly LogDescription[] {
    return this.#table.topicLogs
  }

  describe(log: LogId): LogDescription | undefined {
    return this.#table.describe(log)
  }

  logOf(storage: StorageType, topic: string, model: StorageModel = 'shared'): LogId {
    const archive = storage === 'memory' ? undefined : this.externalTopics.archiveOfTopic(topic)
    const type = archive === undefined ? storage : 'segment'
    const own = model === 'shared' ? undefined : this.#dynamicLogs.obtain(type, topic)
    return own ?? this.#dynamicLogs.share(type, topic, archive)
  }

  abandonAppends(): void {
    this.splits.appends.abandon()
    this.#intake.abandon()
    this.#cluster?.abandonAppends()
    this.#gate.abandon()
    this.#sharedPartitions.abandonAppends()
    this.#dynamicLogs.abandonAppends?.()
  }

  append(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    this.splits.appends.append(log, batch, done)
  }

  intakeOf(log: LogId): LogIntake | undefined {
    return this.#intake.of(log)
  }

  /** Appends a batch as it is stored: after its upload, if the log is external. */
  readonly #appendToLog: EngineClient['append'] = (log, batch, done) => {
    const stripe = this.#table.serving(log)
    if (stripe === undefined) {
      const remote = this.#table.remote(log)
      if (remote !== undefined) this.#cluster?.appendRemotely(remote.log, batch, done)
      else if (!this.#dynamicLogs.wait(log, batch, done)) queueMicrotask(() => done({ kind: 'rejected', reason: 'removed' }))
    } else if (stripe.machine.storage === 'memory') stripe.append(batch, done)
    else if (this.#gate.isPaused) this.#gate.enqueue(log, batch, done)
    else {
      this.#diskSpace?.onAppend(batch.bytes.length)
      if (this.#cluster === undefined) stripe.append(batch, done)
      else this.#cluster.append(stripe.machine.log, batch, done)
    }
  }

  /** Sets the source of retention holds and starts the disk space manager. Nothing is purged before this call. */
  setHoldSource(readers: RetentionHoldSource): void {
    this.#holdSource = readers
    this.#diskSpace?.start()
  }

  release(publisher: number, sequence: number, log: LogId | undefined, epoch?: number): Promise<boolean> {
    return this.#intake.afterSequences([publisher], sequence, () => this.#sequences.release(publisher, sequence, log, epoch))
  }

  forget(publishers: readonly number[]): Promise<void> {
    return this.#intake.afterSequences(publishers, undefined, () => this.#sequences.forget(publishers))
  }

  unreleased(publisher: number): Promise<readonly { readonly sequence: number; readonly log: LogId }[]> {
    return this.#sequences.unreleased(publisher)
  }

  async forgetOrigins(publisher: number): Promise<void> {
    const logs = this.logs().filter(({ id, storage }) => storage !== 'memory' && this.#table.holdsSequences(id))
    for (const slice of slicesOf(logs, CONCURRENT_QUERIES)) await Promise.all(slice.map(({ id }) => this.#forgetOrigins(id, publisher)))
  }

  onceGrown(listener: () => void): void {
    this.#growth.once(listener)
  }

  attach(sink: TailSink): void {
    this.#feed.attach(sink)
  }

  async register(filter: string): Promise<readonly LogPosition[]> {
    this.#feed.interest.add(filter)
    try {
      const matching = await this.#registerInterest(filter)
      return matching.map((log) => ({ log, position: this.extent(log).end }))
    } catch (error) {
      this.#feed.interest.remove(filter)
      throw error
    }
  }

  hasSubscribers(topic: string): boolean {
    return this.#feed.interest.wants(topic) || this.#feed.shares.wantsAny([topic]) || this.#cluster?.forwarding.isWanted(topic) === true
  }

  deregister(filter: string): void {
    this.#feed.interest.remove(filter)
    this.#cluster?.removeInterest(filter)
  }

  async openShare(filter: string, sink: ShareSink, progress: readonly ShareProgress[]): Promise<ShareConsumer> {
    const matching = await this.#registerInterest(filter)
    const logs = matching.map((log) => this.#shareLog(log))
    return this.#feed.shares.open(filter, sink, logs, progress, () => this.#cluster?.removeInterest(filter))
  }

  read(request: ReadRequest): Promise<ReadResult> {
    return this.#reader.read(request)
  }

  readKey(request: KeyReadRequest): Promise<ReadResult> {
    return this.#reader.readKey(request)
  }

  fetch(log: LogId, positions: readonly Position[]): Promise<readonly RecordBatch[]> {
    return this.#reader.fetch(log, positions)
  }

  positionAt(log: LogId, timeMs: number): Promise<Position> {
    return this.#reader.positionAt(log, timeMs)
  }

  extent(log: LogId): Extent {
    const extent = this.#table.extent(log)
    const liveEnd = this.#feed.liveEnd(log)
    return liveEnd === undefined ? extent : { ...extent, liveEnd }
  }

  heldBack(log: LogId): number {
    const { stableEnd, end } = this.#table.offsetsOf(log)
    return end - stableEnd
  }

  isExternal(log: LogId): boolean {
    return this.externalTopics.archiveOfLog(this.#table.describe(log) ?? {}) !== undefined
  }

  isUnavailable(log: LogId): boolean {
    return this.#cluster?.unavailable.has(log) === true
  }

  async refreshExtents(logs: readonly LogId[]): Promise<void> {
    await this.#cluster?.catchUp(logs.filter((log) => this.#table.remote(log) !== undefined))
  }

  retainedUpTo(log: LogId, position: Position): Promise<void> {
    const stripe = this.#table.get(log)
    const cluster = this.#cluster
    const remote = this.#table.remote(log)
    if (cluster !== undefined && remote !== undefined)
      return remote.confirmations.until(position, remote.end, (wanted) => cluster.retainedUpTo(remote.log, wanted))
    if (stripe === undefined || cluster?.has(stripe.machine.log) !== true) return awaitRetained(stripe, position)
    const { log: own, end, retained } = stripe.machine
    return retained.confirmations.until(position, end, (wanted) => cluster.retainedUpTo(own, wanted))
  }

  #shareLog(log: LogId): ShareLog {
    const table = this.#table
    const feed = this.#feed
    return {
      log,
      isDedicated: log >= table.firstDynamicId && table.describe(log)?.storage !== 'memory',
      get end() {
        return table.extent(log).end
      },
      get liveEnd() {
        return feed.liveEnd(log)
      },
      catchUp: { read: (request) => this.read({ ...request, log }), fetch: (positions) => this.fetch(log, positions) },
    }
  }

  /** The local replicas, except those of logs still being created. */
  #serving(): readonly Stripe[] {
    return this.#table.all.filter(({ isHeld }) => !isHeld)
  }

  #unreplicated(stripes: readonly Stripe[]): readonly Stripe[] {
    const cluster = this.#cluster
    return cluster === undefined ? stripes : stripes.filter(({ machine }) => !cluster.has(machine.log))
  }

  /** The serving replicas that can hold publisher sequences. Throws notReady or stopping. */
  #sequenceLogs(): readonly Stripe[] {
    if (this.#stopping) throw new PlatformError(ERROR_CODES.stopping, 'the engine of this node is stopping')
    const stripes = this.#serving().filter(
      ({ machine }) => this.#table.holdsSequences(machine.log) && this.#table.remote(machine.log) === undefined,
    )
    requireLeader(this.#unreplicated(stripes))
    return stripes
  }

  #joinCluster(options: EngineClusterOptions, searches: LocalSearches, listener: FeedListener): EngineCluster {
    return new EngineCluster(this.#ports, options, {
      searches,
      listener,
      table: this.#table,
      replicaOf: (log) => this.#table.get(log),
      retainedUpTo: (log, position) => awaitRetainedForPeer(this.#table.get(log), position),
      reads:
        this.#options.keepsRecords === false
          ? undefined
          : readsForPeers(this.#table, new LogReader(this.#table, this.#maintenance, this.archives, () => this.#cluster, false)),
      inMemory: memoryLogsOf(this.#table),
    })
  }

  #createDynamicLogs(
    meta: EngineMeta,
    groups: LogGroups,
    segments: SegmentStore,
    create: LogLifecycle['create'],
    isUpgraded: () => boolean,
  ): DynamicLogs {
    const { logger, metrics } = this.#ports
    const countMax = this.#options.independentLogsMax
    return createDynamicLogs(
      { ...this.#ports, logger: logger.scope('engine'), refused: createRefusalCounter(metrics) },
      { meta, groups, table: this.#table, cluster: this.#cluster, countMax, isUpgraded, append: this.#appendToLog },
      {
        create,
        maintenance: this.#maintenance,
        retention: this.#retention,
        partitions: this.#partitionRegistry,
        sharedPartitions: () => this.#sharedPartitions,
        queueLogs: this.queueLogs,
        growth: this.#growth,
        archiving: this.archives,
        shares: this.#feed.shares,
        shareLog: (log) => this.#shareLog(log),
        diskSpace: this.#diskSpace,
        segments,
        metricsOf: this.#metricsOf,
      },
    )
  }

  #createReconciler(logger: Logger, { reads }: EngineCluster, backfillRate: EngineClusterOptions['backfillRate']): ReplicaReconciler {
    return new ReplicaReconciler({ ...this.#ports, logger }, this.#table, reads, this.#options.relocateLog, backfillRate)
  }

  #createIntake(logger: Logger, isUpgraded: () => boolean): Intake {
    return new Intake(
      { ...this.#ports, logger },
      {
        topics: this.externalTopics,
        stores: this.externalStores,
        isUpgraded,
        newObject: async () => ({
          ...(await must(this.intakeEpochs, 'an engine with an archive has epochs').current()),
          stamp: must(this.#options.external, 'the archive came with these options').random.bytes(STAMP_BYTES).toString('hex'),
        }),
        remember: (object, bytes) => this.payloads.remember(object, bytes),
        describe: (log) => this.#table.describe(log) ?? this.#dynamicLogs.describePending?.(log),
        append: this.#appendToLog,
      },
    )
  }

  #createSharedPartitions(logger: Logger, queries: LogQueries, peers: EngineClusterOptions | undefined): SharedPartitions {
    return new SharedPartitions(
      { ...this.#ports, logger },
      {
        node: this.#options.node,
        table: this.#table,
        logs: this.#dynamicLogs,
        cluster: this.#cluster,
        peers,
        growth: this.#growth,
        queries,
        policyOf: (partition) => this.#partitionRegistry.policyFor(partition),
        logCount: () => this.#table.routes.count,
        isPaused: () => this.#gate.isPaused,
        onAppend: (bytes) => this.#diskSpace?.onAppend(bytes),
        onCorrupt: (log, position) => this.#maintenance.scrubber.examine(log, position),
      },
    )
  }

  #createReader(logger: Logger, queries: LogQueries): ResolvingReader {
    const cluster = this.#cluster
    const local = new LogReader(this.#table, this.#maintenance, this.archives, () => cluster, true)
    return new ResolvingReader(
      { ...this.#ports, logger },
      {
        reads: cluster === undefined ? local : new ClusterLogReader(this.#table, cluster, local),
        payloads: this.payloads,
        unpacker: this.#feed.unpacker,
        epochs: this.intakeEpochs,
        topics: this.externalTopics,
        table: this.#table,
        queries,
        catchUp: async (log) => await cluster?.requireCaughtUp([log]),
      },
    )
  }

  #createSplits(logger: Logger, queries: LogQueries): StripeSplits {
    const deps = { table: this.#table, logs: this.#dynamicLogs, cluster: this.#cluster, queries, feed: this.#feed }
    const append: EngineClient['append'] = (log, batch, done) => this.#intake.append(log, batch, done)
    return new StripeSplits({ ...this.#ports, logger }, this.#options.splits, { ...deps, append })
  }

  #createQueueLogs(): QueueLogs {
    const deps = { table: this.#table, cluster: this.#cluster, diskSpace: this.#diskSpace, reserve: this.#options.reserve }
    return new QueueLogs(this.#ports, { ...deps, logs: () => this.#dynamicLogs })
  }

  #createSpaceReclaimer(options: DiskSpaceOptions, logger: Logger, segments: SegmentStore): SpaceReclaimer {
    return createSpaceReclaimer({ ...this.#ports, logger }, options, {
      table: this.#table,
      cluster: () => this.#cluster,
      maintenance: this.#maintenance,
      segments,
      metricsOf: this.#metricsOf,
      holds: (sink) => {
        this.#feed.shares.reportHolds(sink)
        return this.#holdSource(sink)
      },
      relieve: async (missingBytes) => (await this.archives?.relieveDiskPressure(missingBytes)) === true || this.queueLogs.mayFreeSpace,
      queueUsage: () => this.queueLogs.usage,
      mayDrop: (log) => this.#cluster?.isQuorumShortOfSpace(log) !== false || this.#table.get(log)?.machine.isPartial === true,
      pause: () => this.#gate.pause(),
      resume: () => this.#openGate(),
    })
  }

  #openGate(): void {
    this.#gate.resume(this.#appendToLog)
  }

  /** The logs that may hold a matching topic. Throws notReady if an unreplicated one has no leader yet. */
  #matchingLogs(filter: string): readonly LogId[] {
    const matching = this.#table.matchingIds(filter)
    for (const log of matching) {
      const stripe = this.#table.get(log)
      if (stripe?.isHeld === false && this.#cluster?.has(log) !== true) requireLeader([stripe])
    }
    return matching
  }

  /** Resolves with the logs that may match, once they have caught up. */
  async #registerInterest(filter: string): Promise<readonly LogId[]> {
    const cluster = this.#cluster
    return cluster === undefined
      ? this.#matchingLogs(filter)
      : await registerClusterInterest(cluster, filter, () => this.#matchingLogs(filter))
  }

  #scheduleRetention(): void {
    if (this.#stopping) return
    this.#retentionTimer = this.#ports.clock.after(this.#retentionIntervalMs, () => {
      this.#maintenance.retain(expiryTime(this.#ports.clock), this.archives).then(
        () => this.#scheduleRetention(),
        (error: Error) => this.#ports.crash(error),
      )
      this.#compactor.start()
    })
  }
}

const CONCURRENT_QUERIES = 32

async function forgetOriginsAt(stripe: Stripe, publisher: number): Promise<boolean> {
  const isKnown = stripe.machine.tables.origins.marks.byPublisher.has(publisher)
  if (isKnown) await stripe.executeAsLeader(encodeForgetOrigins(publisher))
  return isKnown
}

const NO_SCRUB_TARGETS: ScrubTargets = { files: async () => ({ damaged: [], verified: new Map() }), ranges: [] }

type Cluster = Pick<EngineCluster, 'addInterest' | 'removeInterest' | 'subscribed' | 'catchUp'>

/**
 * Registers a filter until `cluster.removeInterest`, or not at all on failure. Resolves with the logs that may match, including any
 * discovered while catching up. `matching` returns the currently known ones.
 */
async function registerClusterInterest(cluster: Cluster, filter: string, matching: () => readonly LogId[]): Promise<readonly LogId[]> {
  const known = new Set(matching())
  cluster.addInterest(filter)
  try {
    await cluster.subscribed([...known])
    const later = matching().filter((log) => !known.has(log))
    if (later.length > 0) await cluster.catchUp(later)
    return matching()
  } catch (error) {
    cluster.removeInterest(filter)
    throw error
  }
}
