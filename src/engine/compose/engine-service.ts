// SPDX-License-Identifier: Apache-2.0
// One node's engine, which stores the logs of all tenants. Each tenant reaches its own through a view. Calls are in-process, and
// batches are passed without copying.

import { type Alarms, summarize } from '#base/alarms'
import { must } from '#base/assert'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { expiryTime, type Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import { isString } from '#base/text/json-shape'
import type { MemoryCounts } from '#contract/change/memory-contents'
import type { DiskPressure } from '#contract/client/cluster/disk-pressure'
import type { AppendOutcome, EngineClient, LogDescription, LogId, Position, StorageType } from '#contract/client/engine-client'
import type { PackedFormat } from '#contract/client/partition-client'
import { isMemoryQueueLog } from '#contract/client/queue-client'
import type { ArchiveAllowance } from '#contract/client/tenant-directory'
import { STAMP_BYTES } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { Placements, planOf } from '#contract/topic/placement'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { ReplicaMode } from '#raft'
import { Allowances } from '../archive/allowances.ts'
import { ArchiveOwner } from '../archive/archive-owner.ts'
import type { Archiving } from '../archive/archiving.ts'
import type { QueuePolicies } from '../archive/queue/queue-packing.ts'
import type { DynamicLogs, LogGroups, LogLifecycle } from '../catalogue/dynamic-logs.ts'
import { LogQueries } from '../catalogue/log-queries.ts'
import { LogTable } from '../catalogue/log-table.ts'
import type { HashingFacts } from '../catalogue/stripe-routes.ts'
import { EngineCluster, type EngineClusterOptions } from '../cluster/engine-cluster.ts'
import type { FeedListener } from '../cluster/feed/remote-log.ts'
import { defineForgetOrigins } from '../deduplication/forget-origins.ts'
import { createRefusalCounter, gaugesOf, registerGauges } from '../engine-metrics.ts'
import type { EngineMachine, EngineMeta, EngineOptions, EnginePorts } from '../engine-options.ts'
import { ExternalStores } from '../external/external-stores.ts'
import { ExternalTopics } from '../external/external-topics.ts'
import { Intake } from '../external/intake.ts'
import { IntakeEpochs } from '../external/intake-epochs.ts'
import { PayloadResolver } from '../external/payload-resolver.ts'
import { defineHandoverQueries } from '../handover/handover-queries.ts'
import { LogPlacement } from '../hosting/log-placement.ts'
import { QueueLogs } from '../hosting/queue-logs.ts'
import type { Proposer } from '../log/append/append.ts'
import type { SegmentStore } from '../log/maintenance/segment-retention.ts'
import { Unpacker } from '../log/read/unpacker.ts'
import type { EntryReader } from '../log/store/entry-batches.ts'
import { Stripe } from '../log/stripe.ts'
import type { StripeDeps } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import { tenantOf } from '../log/tenant-name.ts'
import { stripeHash } from '../log/topic/topic-hash.ts'
import { AppendGate } from '../maintenance/append-gate.ts'
import { createSpaceReclaimer } from '../maintenance/create-space-reclaimer.ts'
import { createUnread, type NodeUnread } from '../maintenance/create-unread.ts'
import { Maintenance } from '../maintenance/maintenance.ts'
import { QueueBudget } from '../maintenance/queue-budget.ts'
import { RepeatedRemovals } from '../maintenance/repeated-removals.ts'
import { ReplicaReconciler } from '../maintenance/replica-reconciler.ts'
import { RetentionPlans } from '../maintenance/retention-plans.ts'
import type { DiskSpaceOptions, SpaceReclaimer } from '../maintenance/space-reclaimer.ts'
import { type LogReport, reportLog } from '../maintenance/storage-report.ts'
import { Compactor } from '../partition/compactor.ts'
import { LogGrowth } from '../partition/log-growth.ts'
import { LocalSearches } from '../partition/log-searches.ts'
import { MemoryPartitions } from '../partition/memory-partitions.ts'
import { PartitionRegistry } from '../partition/partition-registry.ts'
import { Partitions } from '../partition/partitions.ts'
import { SharedPartitions } from '../partition/shared/shared-partitions.ts'
import { MemoryBudget } from '../queue/memory/memory-budget.ts'
import { ClusterLogReader, readsForPeers } from '../read/cluster-log-reader.ts'
import { awaitRetained, awaitRetainedForPeer, LogReader } from '../read/log-reader.ts'
import { ResolvingReader } from '../read/resolving-reader.ts'
import { TrialPayloads } from '../read/trial-payloads.ts'
import { StripeSplits } from '../split/stripe-splits.ts'
import { RefusalTracker } from '../tenant/refusal-tracker.ts'
import { StorageQuotas, type TenantStorage } from '../tenant/storage-quotas.ts'
import { type ArchiveUse, archiveUseOf, StoredBytes } from '../tenant/stored-bytes.ts'
import type { MessagingEngine, TenantEngine } from '../tenant/tenant-engine.ts'
import { eraseLogs } from '../tenant/tenant-erasure.ts'
import { TenantViews } from '../tenant/tenant-views.ts'
import { defineLifetimeQuery } from '../tenant/topic-lifetimes.ts'
import { defineTopicQueries } from '../topic/topic-list.ts'
import type { UnreadMonitor } from '../unread/unread-monitor.ts'
import { type CommitListeners, createCommitListeners } from './commit-listeners.ts'
import { createArchiving } from './create-archiving.ts'
import { createDynamicLogs } from './create-dynamic-logs.ts'
import { createQueues, type NodeQueues } from './create-queues.ts'
import { createRangeQueues } from './create-range-queues.ts'
import { memoryLogsOf } from './memory-logs.ts'
import { createStripeDeps, stripeDepsOf } from './stripe-deps.ts'

/** The parts that only the constructor has. */
type GivenToViews = Pick<
  ConstructorParameters<typeof TenantViews>[0],
  'table' | 'logs' | 'cluster' | 'unpacker' | 'reader' | 'partitions' | 'openQueues' | 'openRangeQueues'
> & { readonly queries: LogQueries }

export class EngineService implements Component {
  readonly name = 'engine'
  readonly #ports: EnginePorts
  readonly #options: EngineOptions
  readonly #hashing: HashingFacts
  readonly #unpacker: Unpacker
  readonly #table: LogTable
  readonly #views: TenantViews
  /** Lasts as long as the engine. */
  readonly defaultTenant: MessagingEngine
  readonly placement: LogPlacement
  readonly #sharedPartitions: SharedPartitions
  readonly #memoryPartitions: MemoryPartitions
  readonly queueLogs: QueueLogs
  readonly splits: StripeSplits
  readonly nodeQueues: NodeQueues
  readonly queueMemory: MemoryBudget
  /** Undefined on a node without data. */
  readonly archives: Archiving | undefined
  readonly externalTopics = new ExternalTopics()
  readonly #allowances = new Allowances()
  readonly externalStores: ExternalStores
  /** Undefined for an engine that was given no archives. */
  readonly intakeEpochs: IntakeEpochs | undefined
  readonly #intake: Intake
  readonly payloads: PayloadResolver
  #trialPayloads: TrialPayloads | undefined
  readonly #partitionRegistry: PartitionRegistry
  readonly #compactor: Compactor
  readonly removals: RepeatedRemovals
  readonly #growth = new LogGrowth()
  readonly #dynamicLogs: DynamicLogs
  readonly #retention: RetentionPlans
  readonly #maintenance: Maintenance
  readonly #bytes: StoredBytes
  readonly #quotas: StorageQuotas
  readonly #metricsOf: (storage: StorageType) => StripeMetrics
  /** Undefined if disk space is not monitored. */
  readonly #diskSpace: SpaceReclaimer | undefined
  readonly unreadMonitor: UnreadMonitor | undefined
  /** Called when `diskPressure.refused` may have changed. */
  onDiskPressure = (): void => {}
  readonly #unread: NodeUnread
  readonly #refusals: RefusalTracker
  readonly #gate = new AppendGate()
  /** Undefined on a standalone node. */
  readonly #cluster: EngineCluster | undefined
  readonly #replicaCounts: EngineClusterOptions['replicas'] | undefined
  readonly #reader: ResolvingReader
  /** Undefined on standalone and broker-only nodes, where replica modes never change. */
  readonly #replicas: ReplicaReconciler | undefined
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
    cluster: EngineClusterOptions | undefined,
  ) {
    this.#ports = ports
    this.#options = options
    this.#hashing = { compatibility: meta.compatibility, isCluster: cluster !== undefined }
    const { external } = options
    const identity = external && { ...external, owner: new ArchiveOwner(external.kv, external.random, external.clusterName) }
    this.externalStores = new ExternalStores(external?.archives, identity)
    this.intakeEpochs = identity && new IntakeEpochs(identity.kv, identity.owner)
    const logger = ports.logger.scope('engine')
    this.payloads = new PayloadResolver({ ...ports, logger }, this.externalStores)
    this.#unpacker = new Unpacker(ports.clock)
    this.#replicaCounts = cluster?.replicas
    this.#unread = this.#createUnread(logger)
    this.#refusals = this.#createRefusalTracker()
    this.#partitionRegistry = new PartitionRegistry(ports.kv, (tenant) => this.#retention.of(tenant).resolver, this.#unread.runsOf)
    const listeners = this.#createListeners(cluster !== undefined)
    const requireCopyable = (log: LogId): void => this.removals.requireCopyable(log)
    const host = { listener: listeners.stored, unpacker: this.#unpacker, node: cluster?.node, requireCopyable }
    const shares = createStripeDeps({ ...ports, logger }, options, meta, host)
    this.#metricsOf = (storage) => shares[storage].metrics
    const { table, create } = this.#createTable((log) => stripeDepsOf(shares, log, listeners.inMemory))
    this.#table = table
    this.#retentionIntervalMs = options.retentionIntervalMs
    const retentionDeps = { clock: ports.clock, metricsOf: this.#metricsOf, unreadOf: this.#unread.runsOf }
    this.#retention = new RetentionPlans(options.topics, retentionDeps, segments)
    this.#maintenance = this.#createMaintenance(logger)
    this.#bytes = new StoredBytes(this.#table, (tenant) => this.nodeQueues.memory.spilledOf(tenant))
    this.#quotas = this.#createQuotas()
    this.#compactor = new Compactor({ ...ports, logger }, this.#partitionRegistry, this.#maintenance, this.#unpacker)
    this.removals = this.#createRemovals()
    this.archives = options.archives && this.#createArchiving(options.archives, meta)
    const disk = options.diskSpace && this.#createSpaceReclaimer(options.diskSpace, logger, segments)
    this.#diskSpace = disk?.reclaimer
    this.unreadMonitor = disk?.monitor
    const searches = new LocalSearches(ports.clock, this.#table, this.#partitionRegistry, this.archives?.searches)
    this.#cluster = cluster && this.#joinCluster(cluster, searches, listeners.remote)
    if (cluster !== undefined && this.#cluster !== undefined && options.keepsRecords)
      this.#replicas = this.#createReconciler(logger, this.#cluster, cluster.backfillRate)
    this.queueLogs = this.#createQueueLogs()
    this.#dynamicLogs = this.#createDynamicLogs(meta, groups, segments, create)
    this.#intake = this.#createIntake(logger)
    const deps = { table: this.#table, logs: this.#dynamicLogs, cluster: this.#cluster, growth: this.#growth }
    const queries = new LogQueries(this.#table, this.#cluster?.calls, cluster?.server)
    this.#reader = this.#createReader(logger, queries)
    this.splits = this.#createSplits(logger, queries)
    this.#sharedPartitions = this.#createSharedPartitions(logger, queries, cluster)
    this.#memoryPartitions = new MemoryPartitions({ ...deps, stripes: shares.memory, policies: this.#partitionRegistry })
    const common = { ...deps, queries, node: options.node, unpacker: this.#unpacker, reader: this.#reader }
    const partitions = new Partitions({ ...common, searches, clock: ports.clock })
    const settings = { retention: this.#retention, policies: this.#partitionRegistry }
    this.placement = new LogPlacement({ ...deps, ...settings, partitions, peers: cluster })
    const queueWiring = { ...common, logs: this.queueLogs, peers: cluster, archived: this.archives?.reads }
    this.queueMemory = this.#createQueueMemory(logger)
    const queues = createQueues(ports, queueWiring, this.queueMemory)
    this.nodeQueues = queues
    const openRangeQueues = createRangeQueues(ports, { ...queueWiring, server: queues.server, compatibility: meta.compatibility })
    this.#views = this.#createViews({ ...common, partitions, openQueues: queues.open, openRangeQueues }, create)
    this.defaultTenant = this.#views.default
    this.#growth.watch((log) => this.#views.of(log)?.growth.notify(log))
    this.#registerGauges((storage) => shares[storage].budget.bytes)
  }

  get backupHolds(): TenantViews['backupHolds'] {
    return this.#views.backupHolds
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
    this.#unpacker.format = format
  }

  /** Waits until every log is led here or has caught up. The meta service and the stripes' groups must be running. */
  async start(): Promise<void> {
    await this.queueMemory.files.removeLeftovers()
    await Promise.all(this.#unreplicated(this.#table.all).map((stripe) => stripe.whenLeading()))
    this.#cluster?.start()
    this.#cluster?.routes.watch((log) => log === undefined && this.#refusals.update())
    this.#refusals.update()
    await this.splits.load()
    await this.#dynamicLogs.start()
    this.splits.start()
    await this.#cluster?.caughtUp(this.#table.descriptions.map(({ id }) => id))
    await this.archives?.start()
    this.#replicas?.start()
    this.#scheduleRetention()
    this.#maintenance.scrubber.start(this.#options.scrubRate, this.#cluster?.reads)
  }

  async stop(): Promise<void> {
    this.splits.stop()
    const draining = this.#intake.drain()
    if (draining !== undefined) await draining
    this.#stopping = true
    this.#intake.stop()
    this.#retentionTimer?.cancel()
    this.payloads.stop()
    await this.#trialPayloads?.stop()
    this.#views.stop()
    this.nodeQueues.server.stop()
    this.#replicas?.stop()
    this.#cluster?.stop()
    for (const stripe of this.#table.all) stripe.stop()
    this.#openGate()
    this.#refusals.stop()
    this.#unread.surveys.stop()
    await Promise.all([this.unreadMonitor?.stop(), this.#diskSpace?.stop()])
    await this.#sharedPartitions.stop()
    await this.queueLogs.stop()
    await this.nodeQueues.memory.stop()
    await this.archives?.stop()
    await this.#dynamicLogs.stop()
    await this.#maintenance.stop()
    await Promise.all(this.#serving().map(({ machine }) => machine.persist()))
  }

  /** Entries are replayed before the default tenant's settings are known. `topics` are those of the file, which stand in. */
  expectTopics(topics: TopicResolver): void {
    this.#retention.of(DEFAULT_TENANT).expectTopics(topics)
  }

  /** Running tenants get their new limits through `setTopics`. */
  reload(config: Config): void {
    const { engine, limits } = config
    this.#diskSpace?.setLimits(limits.diskFreeMin, limits.diskQueueMax)
    this.queueMemory.setLimits(limits.diskFreeMin, limits.diskQueueMax)
    this.#maintenance.scrubber.setRate(engine.scrubRate)
    this.#retentionIntervalMs = engine.retention.checkInterval
    const running = new Set(Array.from(this.#views.all(), ({ tenant }) => tenant))
    for (const [tenant, topics] of this.#retention.resolvers())
      if (!running.has(tenant)) this.#setTopics(tenant, topics.withDefaultsOf(config))
    this.#dynamicLogs.setCountMax(engine.independentLogsMax)
  }

  /** Opens the view of a tenant other than the default one. Close it before opening the tenant's next view. */
  openTenant(tenant: TenantId): TenantEngine {
    const view = this.#views.open(tenant)
    this.#refusals.update()
    return view
  }

  /**
   * Removes some of a deleted tenant's logs from the whole cluster, and resolves with the number left. Call it once the tenant's views are
   * closed on all nodes, and again until the result is 0. Errors are retriable.
   */
  async eraseTenant(tenant: TenantId): Promise<number> {
    await this.archives?.forgetLostLogs(tenant)
    return await eraseLogs({ table: this.#table, logs: this.#dynamicLogs, cluster: this.#cluster }, tenant)
  }

  /** The sizes of this node's full replicas, as quotas count them. */
  tenantBytes(): ReadonlyMap<TenantId, ReadonlyMap<LogId, number>> {
    return this.#bytes.byTenant()
  }

  /** Undefined unless the local replica has an archive. */
  archiveUseOf(log: LogId): ArchiveUse | undefined {
    const machine = this.#table.get(log)?.machine
    return machine && archiveUseOf(machine)
  }

  /** A tenant other than the default one writes to no archive before this call. Repeat it whenever the tenant is measured. */
  setArchiveAllowance(tenant: TenantId, allowance: ArchiveAllowance): void {
    this.#allowances.set(tenant, allowance)
  }

  holdsQueues(log: LogId): boolean {
    return isMemoryQueueLog(log) || this.#table.holdsQueues(log)
  }

  /** Call about once a second while tenants exist. The low-disk purger drops no wanted message of a tenant that was never reported. */
  setTenantStorage(limits: ReadonlyMap<TenantId, TenantStorage>): void {
    this.#quotas.set(limits)
  }

  needsExactSizes(tenant: TenantId): boolean {
    return this.#quotas.needsExactSizes(tenant)
  }

  /** Frees the settings of a tenant that has neither logs nor a view. */
  #forgetIfUnused(tenant: TenantId | undefined): void {
    if (tenant === undefined || this.#table.descriptionsOf(tenant).length > 0) return
    this.#retention.forget(tenant)
    this.#quotas.forget(tenant)
    this.#allowances.forget(tenant)
    this.#replicaCounts?.setTopics(undefined, tenant)
  }

  #onViewClosed(tenant: TenantId): void {
    this.#intake.close(tenant)
    this.externalTopics.forget(tenant)
    this.archives?.dropTopics(tenant)
    this.#forgetIfUnused(tenant)
  }

  #setTopics(tenant: TenantId, topics: TopicResolver): void {
    this.#retention.setTopics(tenant, topics)
    this.#replicaCounts?.setTopics(topics, tenant)
    if (this.#views.get(tenant) === undefined) return
    this.archives?.setTopics(tenant, topics)
    this.externalTopics.setTopics(tenant, topics)
  }

  unready(): string | undefined {
    const waiting = this.#unreplicated(this.#serving())
      .filter((stripe) => !stripe.leading)
      .map(({ machine }) => machine.log)
    return waiting.length === 0 ? this.#maintenance.scrubber.unready() : `no leader yet for logs ${waiting.join(', ')}`
  }

  /** Problems that do not make the node unready. */
  warnings(): readonly string[] {
    return [
      ...this.#maintenance.warnings(),
      ...(this.#diskSpace?.warnings() ?? []),
      ...(this.archives?.warnings() ?? []),
      ...this.#intake.warnings(),
      ...this.payloads.warnings(),
      ...this.#reader.warnings(),
      ...this.queueLogs.warnings(),
      ...this.queueMemory.warnings(),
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
    alarms.report('blocked_readers', summarize([...this.#reader.warnings(), ...this.#maintenance.blockedWarnings()]))
  }

  async rollbackRisks(): Promise<readonly string[]> {
    const isOverdue = ({ machine: { stored } }: Stripe): boolean =>
      stored !== undefined && (stored.prefix.unreadBytes > 0 || stored.prefix.isFollowedByUnread)
    const hasAny = this.#table.all.some(isOverdue) || this.unreadMonitor?.alarmingReaders !== undefined
    return hasAny ? ['retention and low disk space delete the unread messages that robustmq ctl unread list shows'] : []
  }

  /** What the other nodes must know about this node's disk. */
  get diskPressure(): DiskPressure {
    const blocksQueues = this.#diskSpace?.queueBudget.reason !== undefined
    return { isShort: this.#diskSpace?.isShort === true, blocksQueues, refused: this.unreadMonitor?.refused ?? [] }
  }

  /** The disk space of all logs' indexes. */
  indexBytes(): Promise<number> {
    return this.#maintenance.indexBytes()
  }

  /** Reports on every full replica of this node. */
  storage(): readonly LogReport[] {
    const kept = this.#serving().filter(({ machine }) => !machine.isPartial)
    return kept.map(({ machine }) => {
      const description = must(this.#table.describe(machine.log), 'a log of the table has a description')
      const limits = this.#partitionRegistry.retentionOf(machine.log)?.limits ?? this.#retention.of(tenantOf(description)).limitsOf(machine)
      return reportLog(description, machine, this.#maintenance, limits)
    })
  }

  async #removeFromReplica(stripe: Stripe, topic: string): Promise<boolean> {
    const { log, end } = stripe.machine
    const wasArchived = (await this.archives?.removeTopic(stripe, topic)) ?? false
    // Other replicas may still have copies that this one has evicted.
    if (!wasArchived && (await stripe.machine.findTopic(topic)) === undefined) return false
    // The other replicas remove it with their next round of retention. A standalone log needs the entry too, because a recovery point
    // or a replica that is added later replays the topic's batches.
    await stripe.removeTopic(topic)
    await this.#maintenance.removeTopic(log, topic)
    // A dedicated log's files hold nothing else, so they need not wait for retention. Retained values that meta lacks must stay.
    if (this.#table.describe(log)?.topic !== undefined) await stripe.trim(Math.min(end, stripe.machine.retainedUpTo))
    return true
  }

  /**
   * Removes corrupt records in [from, to) to unblock readers, which see a loss as with retention. Resolves with the known number of
   * records lost.
   */
  async removeCorrupt(log: LogId, from: Position, to: Position, relocates = false): Promise<number> {
    const lost = await this.#maintenance.removeCorrupt(log, from, to)
    if (relocates) await this.#maintenance.relocate(log, to, () => this.diskPressure.isShort)
    return lost + ((await this.archives?.removeCorrupt(log, from, to)) ?? 0)
  }

  /** The mode of a node's replica. Authoritative only on the log's leader. */
  replicaModeOf(log: LogId, node: NodeId): ReplicaMode {
    return this.#table.get(log)?.machine.tables.replicaModes.get(node)?.mode ?? 'full'
  }

  /** The uncompressed size of the records in the local replica; 0 if there is none. */
  storedBytesOf(log: LogId): number {
    return this.#table.get(log)?.machine.stored?.writer.totalBytes ?? 0
  }

  /** Counts what the memory queues and memory partitions of the selected tenants hold in this process. */
  countInMemory(isSelected: (tenant: TenantId) => boolean): MemoryCounts {
    return {
      queueMessages: this.nodeQueues.memory.countMessages(isSelected),
      partitionRecords: this.#memoryPartitions.countRecords(isSelected),
    }
  }

  /** The topic logs of all tenants, for measuring their load. */
  get measuredLogs(): Pick<EngineClient, 'logs' | 'extent' | 'read'> {
    return {
      logs: () => this.#table.descriptions.filter(({ holdsQueues }) => !holdsQueues),
      extent: (log) => this.#table.extent(log),
      read: (request) => this.#reader.read(request),
    }
  }

  /** The logs whose local replica is partial. */
  partialLogs(): readonly LogId[] {
    return this.#table.all.filter(({ machine }) => machine.isPartial).map(({ machine }) => machine.log)
  }

  /** The end of each local replica that has stored records. An entry is on this node's disk before it is applied. */
  appliedEnds(): readonly (readonly [LogId, Position])[] {
    return this.#table.all.flatMap(({ machine: { log, end, stored } }) => (stored === undefined || end === 0 ? [] : [[log, end] as const]))
  }

  /** The last entry that the local replica has applied, and its records by then. Undefined if there is no replica. */
  replicaProgressOf(log: LogId): Readonly<Record<'index' | 'start' | 'end' | 'retainedUpTo' | 'storedBytes', number>> | undefined {
    const machine = this.#table.get(log)?.machine
    if (machine === undefined) return undefined
    const { appliedIndex: index, start, end, retainedUpTo } = machine
    return { index, start, end, retainedUpTo, storedBytes: this.storedBytesOf(log) }
  }

  /** Leader only. Resolves when the change is committed. */
  async setReplicaMode(log: LogId, node: NodeId, mode: 'partial' | 'backfilling'): Promise<void> {
    await this.#table.get(log)?.setReplicaMode(node, mode)
  }

  /** Covers all tenants, because a failover disconnects the clients of all. */
  abandonAppends(): void {
    this.#intake.abandon()
    for (const { handover } of this.#views.all()) handover.appends.abandon()
    this.#abandonAppends(() => true)
  }

  #abandonAppends(isAffected: (log: LogId) => boolean): void {
    this.splits.appends.abandon(isAffected)
    this.#cluster?.abandonAppends(isAffected)
    this.#gate.abandon(isAffected)
    for (const { walExit } of this.#partitionRegistry.all()) walExit?.gate.abandon(isAffected)
    this.#sharedPartitions.abandonAppends(isAffected)
    this.#dynamicLogs.abandonAppends?.(isAffected)
  }

  /** Appends a batch as it is stored: after its upload, if the log is external. */
  readonly #appendToLog: EngineClient['append'] = (log, batch, done) => {
    const stripe = this.#table.serving(log)
    if (stripe === undefined) {
      const remote = this.#table.remote(log)
      if (remote !== undefined) this.#cluster?.appendRemotely(remote.log, batch, done)
      else if (!this.#dynamicLogs.wait(log, batch, done)) queueMicrotask(() => done({ kind: 'rejected', reason: 'removed' }))
    } else if (stripe.machine.storage === 'memory') stripe.append(batch, done)
    else this.#appendToDisk(stripe, log, batch, done)
  }

  #appendToDisk(stripe: Stripe, log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    const exit = batch.hasPacked ? this.#partitionRegistry.walExitOf(stripe.machine.log) : undefined
    // The partition's gate comes first, so that no later batch overtakes those that wait there.
    const gate = exit?.gate.isPaused === true ? exit.gate : this.#gate
    if (gate.isPaused) {
      gate.enqueue(log, batch, done)
      return
    }
    this.#diskSpace?.onAppend(batch.bytes.length)
    if (this.#cluster === undefined) stripe.append(batch, done)
    else this.#cluster.append(stripe.machine.log, batch, done)
    exit?.onAppended(batch, this.#appendToLog)
  }

  /** The local replicas, except those of logs still being created. */
  #serving(): readonly Stripe[] {
    return this.#table.all.filter(({ isHeld }) => !isHeld)
  }

  /** In a cluster, the durable stripes are opened once their hosts are known. */
  #createTable(depsOf: (log: LogDescription) => StripeDeps) {
    const { compatibility, isCluster } = this.#hashing
    const create: LogLifecycle['create'] = (log) => {
      const stripe = new Stripe(log.id, log.storage, depsOf(log), this.intakeEpochs)
      stripe.moved.hashOf = (topic) => stripeHash(topic, log.orderBy, compatibility.topicHashing)
      return stripe
    }
    const createInitial = (id: LogId, storage: StorageType): Stripe | undefined =>
      isCluster && storage !== 'memory' ? undefined : create({ id, storage, model: 'shared' })
    return { table: new LogTable(this.#options.stripes, createInitial, this.#hashing), create }
  }

  #unreplicated(stripes: readonly Stripe[]): readonly Stripe[] {
    const cluster = this.#cluster
    return cluster === undefined ? stripes : stripes.filter(({ machine }) => !cluster.has(machine.log))
  }

  #createListeners(isClustered: boolean): CommitListeners {
    return createCommitListeners({
      views: () => this.#views,
      partitions: this.#partitionRegistry,
      growth: this.#growth,
      onStored: (bytes) => this.unreadMonitor?.onStored(bytes),
      table: () => this.#table,
      cluster: isClustered ? () => must(this.#cluster, 'nothing is committed during construction') : undefined,
    })
  }

  #createMaintenance(logger: Logger): Maintenance {
    const { scrubbed, topicCacheBytes } = this.#options
    const ports = { ...this.#ports, logger }
    const maintenance = new Maintenance(this.#retention, ports, this.#metricsOf, scrubbed, topicCacheBytes, this.#unread.surveys)
    for (const { machine } of this.#table.all) {
      this.#retention.of(DEFAULT_TENANT).addStripe(machine)
      maintenance.add(machine, undefined, () => this.#retention.topicLimitsOf(DEFAULT_TENANT))
    }
    return maintenance
  }

  #createQuotas(): StorageQuotas {
    return new StorageQuotas(this.#ports, {
      table: this.#table,
      cluster: () => this.#cluster,
      bytes: this.#bytes,
      archives: () => this.archives,
      maintenance: this.#maintenance,
      retention: this.#retention,
      sharedPartitions: () => this.#sharedPartitions,
      metricsOf: this.#metricsOf,
    })
  }

  #createViews(given: GivenToViews, create: LogLifecycle['create']): TenantViews {
    const { queries } = given
    return new TenantViews(
      {
        ...given,
        ports: this.#ports,
        sharedPartitions: this.#sharedPartitions,
        memoryPartitions: this.#memoryPartitions,
        partitionRegistry: this.#partitionRegistry,
        splits: this.splits,
        payloads: this.payloads,
        intake: this.#intake,
        externalTopics: this.externalTopics,
        handoverQueries: defineHandoverQueries(queries, async (log) => await this.#cluster?.requireCaughtUp([log])),
        topicQueries: defineTopicQueries(
          queries,
          this.#reader,
          async (log) => this.#cluster?.has(log) !== true || (await this.#cluster.catchUpReplica(log)),
        ),
        lifetimes: defineLifetimeQuery(queries, {
          table: this.#table,
          retention: this.#retention,
          maintenance: this.#maintenance,
          partitions: this.#partitionRegistry,
          sharedPartitions: this.#sharedPartitions,
          quotas: this.#quotas,
        }),
        removeTopic: queries.define('removeTopic', [isString], (stripe, topic: string) => this.#removeFromReplica(stripe, topic)),
        forgetOrigins: defineForgetOrigins(queries),
        abandonAppends: (isAffected) => this.#abandonAppends(isAffected),
        initialPlacements: (tenant) => {
          const plan = planOf(this.#options.topics.policy, { isCluster: this.#cluster !== undefined, movesSparkplug: false })
          return new Placements(tenant === DEFAULT_TENANT ? plan : { ...plan, rows: [] })
        },
        setTopics: (tenant, topics) => this.#setTopics(tenant, topics),
        // Nothing is purged before the default tenant's holds are known.
        onHoldSource: (tenant) => {
          if (tenant !== DEFAULT_TENANT) return
          this.unreadMonitor?.start()
          this.#diskSpace?.start()
        },
        unreadBacklogs: async () => (await this.unreadMonitor?.readers()) ?? [],
        expectReader: (tenant, filter) => this.#unread.surveys.expectReader(tenant, filter),
        onClosed: (tenant) => this.#onViewClosed(tenant),
        isStopping: () => this.#stopping,
      },
      create,
    )
  }

  #registerGauges(tailBytes: (storage: StorageType) => number): void {
    const interests = (): number => [...this.#views.all()].reduce((sum, { feed }) => sum + feed.interest.size, 0)
    registerGauges(this.#ports.metrics, gaugesOf(this.#table, interests, tailBytes))
  }

  #joinCluster(options: EngineClusterOptions, searches: LocalSearches, listener: FeedListener): EngineCluster {
    return new EngineCluster(this.#ports, options, {
      searches,
      listener,
      table: this.#table,
      replicaOf: (log) => this.#table.get(log),
      retainedUpTo: (log, position) => awaitRetainedForPeer(this.#table.get(log), position),
      reads: !this.#options.keepsRecords
        ? undefined
        : readsForPeers(
            this.#table,
            new LogReader(this.#table, this.#maintenance, this.removals, this.archives, () => this.#cluster, false),
          ),
      inMemory: memoryLogsOf(this.#table),
    })
  }

  #createDynamicLogs(meta: EngineMeta, groups: LogGroups, segments: SegmentStore, create: LogLifecycle['create']): DynamicLogs {
    const { logger, metrics } = this.#ports
    const countMax = this.#options.independentLogsMax
    return createDynamicLogs(
      { ...this.#ports, logger: logger.scope('engine'), refused: createRefusalCounter(metrics) },
      { meta, groups, table: this.#table, cluster: this.#cluster, countMax, append: this.#appendToLog },
      {
        create,
        maintenance: this.#maintenance,
        retention: this.#retention,
        unread: this.#unread,
        partitions: this.#partitionRegistry,
        sharedPartitions: () => this.#sharedPartitions,
        queueLogs: this.queueLogs,
        growth: this.#growth,
        archiving: this.archives,
        viewOf: (log) => this.#views.of(log),
        onRemoved: (log) => this.#forgetIfUnused(this.#table.tenantOf(log)),
        diskSpace: this.#diskSpace,
        segments,
        metricsOf: this.#metricsOf,
      },
    )
  }

  #createReconciler(logger: Logger, { reads }: EngineCluster, backfillRate: EngineClusterOptions['backfillRate']): ReplicaReconciler {
    const { relocateLog, reserve } = this.#options
    return new ReplicaReconciler({ ...this.#ports, logger }, this.#table, reads, relocateLog, backfillRate, reserve)
  }

  #createIntake(logger: Logger): Intake {
    return new Intake(
      { ...this.#ports, logger },
      {
        topics: this.externalTopics,
        stores: this.externalStores,
        allowances: this.#allowances,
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
        policyOf: (tenant, partition) => this.#partitionRegistry.policyFor(tenant, partition),
        survey: (tenant) => this.#unread.surveys.refresh(tenant),
        logCount: () => this.#table.routes.count,
        isPaused: () => this.#gate.isPaused,
        onAppend: (bytes) => this.#diskSpace?.onAppend(bytes),
        onCorrupt: (log, position) => this.#maintenance.scrubber.examine(log, position),
      },
    )
  }

  #createReader(logger: Logger, queries: LogQueries): ResolvingReader {
    const cluster = this.#cluster
    const local = new LogReader(this.#table, this.#maintenance, this.removals, this.archives, () => cluster, true)
    return new ResolvingReader(
      { ...this.#ports, logger },
      {
        reads: cluster === undefined ? local : new ClusterLogReader(this.#table, cluster, local, this.#maintenance),
        payloads: this.payloads,
        trialPayloads: () => {
          const { external } = this.#options
          if (external?.restoration.isReadOnly !== true) return undefined
          this.#trialPayloads ??= new TrialPayloads(this.#ports, external.archives, this.externalStores, this.payloads)
          return this.#trialPayloads
        },
        unpacker: this.#unpacker,
        epochs: this.intakeEpochs,
        topics: this.externalTopics,
        table: this.#table,
        queries,
        leaderOf: (log) => (cluster?.has(log) === true ? cluster.placeOf(log).leader : undefined),
        catchUp: async (log) => await cluster?.requireCaughtUp([log]),
      },
    )
  }

  #createSplits(logger: Logger, queries: LogQueries): StripeSplits {
    const deps = { table: this.#table, logs: this.#dynamicLogs, cluster: this.#cluster, queries }
    const liveEnd = (log: LogId): Position | undefined => this.#views.of(log)?.feed.liveEnd(log)
    const append: EngineClient['append'] = (log, batch, done) => this.#intake.append(log, batch, done)
    return new StripeSplits({ ...this.#ports, logger }, this.#options.splits, { ...deps, liveEnd, append })
  }

  #createArchiving(archives: NonNullable<EngineOptions['archives']>, meta: EngineMeta): ReturnType<typeof createArchiving> {
    const deps = {
      table: this.#table,
      meta,
      partitions: this.#partitionRegistry,
      queues: {
        archiveOf: (machine, queue) => this.nodeQueues.archiveOf(machine, queue),
        isShortOfSpace: ({ log, tenant }) => this.queueLogs.isShortOfSpace(log) || this.#quotas.isNearlyUsed(tenant),
      } satisfies QueuePolicies,
      unpacker: this.#unpacker,
      metricsOf: this.#metricsOf,
      payloads: this.payloads,
      stores: this.externalStores,
      allowances: this.#allowances,
      topics: this.#options.topics,
      logs: () => this.#dynamicLogs,
    }
    return createArchiving(this.#ports, archives, deps, this.#maintenance, () => this.#cluster)
  }

  #createRemovals(): RepeatedRemovals {
    return new RepeatedRemovals({
      clock: this.#ports.clock,
      table: this.#table,
      settle: async () => {
        await Promise.allSettled(this.#serving().map((stripe) => awaitRetained(stripe, stripe.machine.end)))
        await Promise.all(this.#serving().map(({ machine }) => machine.persist()))
      },
      retain: (nowMs) => this.#maintenance.retain(nowMs, this.archives),
      compact: () => this.#compactor.run(),
    })
  }

  #createQueueLogs(): QueueLogs {
    const deps = { table: this.#table, cluster: this.#cluster, diskSpace: this.#diskSpace, reserve: this.#options.reserve }
    return new QueueLogs(this.#ports, { ...deps, logs: () => this.#dynamicLogs })
  }

  #createQueueMemory(logger: Logger): MemoryBudget {
    const { memoryBytes, spill } = this.#options
    const disk = this.#diskSpace ?? { queueBudget: new QueueBudget(spill.queueBytesMax, logger), onAppend: undefined }
    return new MemoryBudget({ ...this.#ports, logger }, memoryBytes, spill, disk)
  }

  #createSpaceReclaimer(options: DiskSpaceOptions, logger: Logger, segments: SegmentStore) {
    return createSpaceReclaimer({ ...this.#ports, logger }, options, {
      table: this.#table,
      cluster: () => this.#cluster,
      maintenance: this.#maintenance,
      segments,
      metricsOf: this.#metricsOf,
      unread: this.#unread,
      partitions: () => this.#partitionRegistry.keptSizes(),
      onPressure: () => {
        this.#refusals.update()
        this.onDiskPressure()
      },
      excessBytes: () => this.#quotas.excessBytes(),
      relieve: async (missingBytes) => (await this.archives?.relieveDiskPressure(missingBytes)) === true || this.queueLogs.mayFreeSpace,
      queueUsage: () => {
        const [{ storedBytes, fileBytes }, spilledBytes] = [this.queueLogs.usage, this.queueMemory.files.bytes]
        return { storedBytes: storedBytes + spilledBytes, fileBytes: fileBytes + spilledBytes }
      },
      pause: () => this.#gate.pause(),
      resume: () => this.#openGate(),
    })
  }

  #createUnread(logger: Logger): NodeUnread {
    return createUnread(
      { ...this.#ports, logger },
      {
        table: () => this.#table,
        sourceOf: (tenant) => this.#views.get(tenant)?.holdSource,
        settingsOf: (tenant) => this.#retention.of(tenant).resolver,
        monitor: () => this.unreadMonitor,
      },
    )
  }

  #createRefusalTracker(): RefusalTracker {
    return new RefusalTracker({
      clock: this.#ports.clock,
      own: () => this.diskPressure.refused,
      peers: () => this.#cluster?.refusingPeers() ?? [],
      views: () => this.#views.all(),
    })
  }

  #openGate(): void {
    this.#gate.resume(this.#appendToLog)
  }

  #scheduleRetention(): void {
    if (this.#stopping) return
    this.#retentionTimer = this.#ports.clock.after(this.#retentionIntervalMs, () => {
      // A trial copy keeps its messages for as long as it takes to copy them out. Its new replicas still remove what had expired before.
      const nowMs = Math.min(this.#options.external?.restoration.trialTimeMs ?? Number.POSITIVE_INFINITY, expiryTime(this.#ports.clock))
      this.#memoryPartitions.retain(nowMs)
      this.#maintenance.retain(nowMs, this.archives).then(
        () => this.#scheduleRetention(),
        (error: Error) => this.#ports.crash(error),
      )
      this.#compactor.start()
    })
  }
}
