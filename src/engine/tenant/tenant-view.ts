// SPDX-License-Identifier: Apache-2.0
// One tenant's client of the node's logs, the default tenant's included. The view owns whatever the tenant's stack registers, and passes
// a log id on only if the tenant owns the log, because clients supply ids in cursors, receipts and message ids.
//
// Another tenant's in-memory log is shown under the id of the first in-memory stripe, since readers take a higher id for a newer log.

import { slicesOf } from '#base/collection/slices'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { TOPIC_BYTES_MAX } from '#base/topic-filter'
import type { ReaderBacklog } from '#contract/client/cluster/disk-pressure'
import type { LogLocation } from '#contract/client/cluster/replica-directory'
import type {
  AppendOutcome,
  ConfirmedExtent,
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
import type { PartitionClient } from '#contract/client/partition-client'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import type { ShareConsumer, ShareProgress, ShareSink } from '#contract/client/share-client'
import { stripeSetKeyOf } from '#contract/client/stripe-set'
import type { RecordBatch } from '#contract/record/record-batch'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { ScopedLifetime, SizeScope } from '#contract/topic/lifetime'
import type { Placements } from '#contract/topic/placement'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import { qualifiedSet } from '../catalogue/dynamic-stripe.ts'
import type { LogQuery } from '../catalogue/log-queries.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { TenantScope } from '../catalogue/tenant-scope.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import { PublisherSequences } from '../deduplication/publisher-sequences.ts'
import type { EnginePorts } from '../engine-options.ts'
import type { ExternalTopics } from '../external/external-topics.ts'
import type { Intake } from '../external/intake.ts'
import type { PayloadResolver } from '../external/payload-resolver.ts'
import type { BackupHolds } from '../handover/backup-holds.ts'
import type { HandoverQueries } from '../handover/handover-queries.ts'
import { TenantHandover } from '../handover/tenant-handover.ts'
import { PendingStarts } from '../interest/pending-starts.ts'
import type { ShareLog } from '../interest/share-consumer.ts'
import { TailFeed } from '../interest/tail-feed.ts'
import { deferCallback } from '../log/append/append.ts'
import type { Unpacker } from '../log/read/unpacker.ts'
import type { Stripe } from '../log/stripe.ts'
import { memoryLogOf, NO_LOG, qualified, tenantOf } from '../log/tenant-name.ts'
import { LogGrowth } from '../partition/log-growth.ts'
import type { QueueService } from '../queue/queue-service.ts'
import type { RangeQueueService } from '../queue/range-queue-service.ts'
import { confirmExtents } from '../read/confirm-extents.ts'
import { awaitRetained, requireLeader } from '../read/log-reader.ts'
import { queriedLogs } from '../read/queried-logs.ts'
import type { ResolvingReader } from '../read/resolving-reader.ts'
import type { StripeSplits } from '../split/stripe-splits.ts'
import { TopicList, type TopicQueries } from '../topic/topic-list.ts'
import { currentLogOf, locateTopic, type TopicLocatorDeps, type TopicPlace } from '../topic/topic-locator.ts'
import { TenantRefusals } from '../unread/refused-topics.ts'
import { ClusterInterest, type Registration } from './cluster-interest.ts'
import type { TenantEngine } from './tenant-engine.ts'
import { type NodePartitions, tenantPartitions } from './tenant-partitions.ts'
import type { LifetimeQuery } from './topic-lifetimes.ts'

const CONCURRENT_QUERIES = 32

/** The parts of the engine that all tenants share. */
export interface NodeLogs extends NodePartitions {
  readonly ports: EnginePorts
  readonly table: LogTable
  readonly logs: DynamicLogs
  /** Undefined on a standalone node. */
  readonly cluster: EngineCluster | undefined
  readonly splits: StripeSplits
  readonly reader: ResolvingReader
  readonly payloads: PayloadResolver
  readonly unpacker: Unpacker
  readonly intake: Intake
  readonly externalTopics: ExternalTopics
  readonly backupHolds: BackupHolds
  readonly handoverQueries: HandoverQueries
  readonly topicQueries: TopicQueries
  readonly lifetimes: LifetimeQuery
  readonly removeTopic: LogQuery<[topic: string], boolean>
  readonly forgetOrigins: LogQuery<[publisher: number], boolean>
  readonly openQueues: (tenant: TenantId) => QueueService
  readonly openRangeQueues: (tenant: TenantId) => RangeQueueService
  /** Drops the appends that wait for these logs. */
  readonly abandonAppends: (isAffected: (log: LogId) => boolean) => void
  /** For the time until a tenant's settings are loaded. */
  readonly initialPlacements: (tenant: TenantId) => Placements
  readonly setTopics: (tenant: TenantId, topics: TopicResolver) => void
  /** Called when a tenant's retention holds have become known. */
  readonly unreadBacklogs: () => Promise<readonly ReaderBacklog[]>
  readonly expectReader: (tenant: TenantId, filter: string) => void
  readonly onHoldSource: (tenant: TenantId) => void
  /** Called when a view has been closed. */
  readonly onClosed: (tenant: TenantId) => void
  readonly isStopping: () => boolean
}

export class TenantView implements TenantEngine, TenantScope {
  readonly tenant: TenantId
  readonly feed: TailFeed
  readonly growth = new LogGrowth()
  readonly lineage: StripeLineage
  readonly handover: TenantHandover
  readonly topics: TopicList
  readonly partitions: PartitionClient
  readonly queues: QueueService
  readonly rangeQueues: RangeQueueService
  readonly pendingStarts: PendingStarts
  readonly #node: NodeLogs
  readonly #table: LogTable
  readonly #sequences: PublisherSequences
  readonly #interest: ClusterInterest | undefined
  /** Undefined for the default tenant. */
  readonly #memoryLog: LogDescription | undefined
  readonly #registrations: (() => void)[] = []
  /** The result of `logs`, and the table's list from which it was made. */
  #listed: { readonly source: readonly LogDescription[]; readonly logs: readonly LogDescription[] } | undefined
  readonly refusedTopics = new TenantRefusals()
  #holdSource: RetentionHoldSource | undefined
  #isClosed = false

  constructor(tenant: TenantId, node: NodeLogs) {
    const { ports, table, cluster } = node
    this.tenant = tenant
    this.#node = node
    this.#table = table
    this.#memoryLog = tenant === DEFAULT_TENANT ? undefined : { id: table.firstMemoryId, storage: 'memory', model: 'shared', tenant }
    this.feed = new TailFeed(ports, node.payloads, node.unpacker)
    this.handover = new TenantHandover(this, node, node.initialPlacements(tenant))
    this.lineage = node.splits.lineage.scoped(this, this.handover.boundaries)
    this.feed.keepOrder(this.lineage, (log, batch) => node.splits.lineage.holdsLive(log) || this.handover.holdsLive(log, batch))
    this.topics = new TopicList(ports.clock, tenant, table, node.topicQueries, {
      logsOf: (filter) => queriedLogs(node, tenant, filter),
      removeTopic: (storage, topic) => this.removeTopic(storage, topic),
    })
    this.partitions = tenantPartitions(this, node, this.growth)
    this.queues = node.openQueues(tenant)
    this.rangeQueues = node.openRangeQueues(tenant)
    const sequenceLogs = { local: () => this.#sequenceLogs(), remote: cluster?.sequencesIn(() => table.remoteSequenceLogsOf(tenant)) }
    this.#sequences = new PublisherSequences(ports.clock, table, cluster, sequenceLogs)
    this.#interest = cluster && new ClusterInterest(tenant, cluster)
    this.pendingStarts = new PendingStarts(ports.clock, {
      catchUp: async (log) => (await cluster?.findSilent([log]))?.length === 0,
      endOf: (log) => table.extent(log).end,
      positionAt: (log, timeMs) => this.positionAt(log, timeMs),
    })
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Undefined while the tenant's holds are unknown. */
  get holdSource(): RetentionHoldSource | undefined {
    return this.#holdSource
  }

  readonly own = (log: LogId): LogId => {
    if (log === this.#memoryLog?.id) return this.#isClosed ? NO_LOG : memoryLogOf(this.tenant)
    const owner = this.#table.tenantOf(log) ?? this.#pendingOwnerOf(log)
    return owner === this.tenant ? log : NO_LOG
  }

  /** The inverse of `own`. */
  readonly shown = (log: LogId): LogId => (this.#memoryLog !== undefined && log === memoryLogOf(this.tenant) ? this.#memoryLog.id : log)

  whileOpen<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#isClosed ? Promise.reject(closedError()) : work()
  }

  untilClosed(register: () => () => void): void {
    if (!this.#isClosed) this.#registrations.push(register())
  }

  close(): void {
    if (this.#isClosed) return
    this.abandonAppends()
    this.#isClosed = true
    this.#holdSource = undefined
    this.feed.close()
    this.pendingStarts.stop()
    this.#interest?.close()
    this.rangeQueues.stop()
    this.#node.logs.dropPending?.(this.tenant)
    this.#node.partitionRegistry.dropRetentionLookups(this.tenant)
    for (const undo of this.#registrations.splice(0)) undo()
    this.#node.onClosed(this.tenant)
  }

  setTopics(topics: TopicResolver): void {
    if (!this.#isClosed) this.#node.setTopics(this.tenant, topics)
  }

  setHoldSource(source: RetentionHoldSource): void {
    if (this.#isClosed) return
    this.#holdSource = (sink) => {
      this.feed.shares.reportHolds(sink)
      return source(sink)
    }
    this.#node.onHoldSource(this.tenant)
  }

  async unreadBacklogs(): Promise<readonly ReaderBacklog[]> {
    const all = await this.#node.unreadBacklogs()
    return this.tenant === DEFAULT_TENANT ? all : all.filter(({ tenant }) => tenant === this.tenant)
  }

  expectReader(filter: string): void {
    this.#node.expectReader(this.tenant, filter)
  }

  async removeTopic(storage: StorageType, topic: string): Promise<boolean> {
    const { removeTopic } = this.#node
    let isRemoved = await this.#removeDedicated(storage, topic)
    for (const log of this.#table.stripeIdsOf(this.tenant, storage, topic)) isRemoved = (await removeTopic(log, topic)) || isRemoved
    return isRemoved
  }

  locate(filter: string, place: TopicPlace): Promise<readonly LogLocation[]> {
    const { ports, table } = this.#node
    const deps: TopicLocatorDeps = {
      tenant: this.tenant,
      clock: ports.clock,
      table,
      stores: (log, topic) => this.topics.stores(log, topic),
      setOf: (topic) => this.handover.placements.of(topic).set,
    }
    return locateTopic(deps, filter, place)
  }

  async lifetimesOf(topic: string, place: TopicPlace | 'partitions', scopes: readonly SizeScope[]): Promise<readonly ScopedLifetime[]> {
    const setOf = () => this.handover.placements.of(topic).set
    const logs =
      place === 'partitions'
        ? queriedLogs(this.#node, this.tenant, topic).flatMap(({ id, partition, holdsPartitions }) =>
            partition || holdsPartitions ? id : [],
          )
        : [currentLogOf({ tenant: this.tenant, table: this.#table, setOf }, topic, place) ?? []].flat()
    // A tenant's quota cuts all its logs at the same time, so one of them answers for it.
    const scopesOf = (log: LogId) => scopes.filter((scope) => scope !== 'tenant' || log === logs[0])
    const lifetimes: ScopedLifetime[] = []
    const asked = logs.filter((log) => scopesOf(log).length > 0)
    for (const slice of slicesOf(asked, CONCURRENT_QUERIES))
      for (const found of await Promise.all(slice.map((log) => this.#node.lifetimes(log, topic, scopesOf(log)))))
        lifetimes.push(...(found ?? []))
    return lifetimes
  }

  partialLogs(): readonly LogId[] {
    return this.#table.replicasOf(this.tenant).flatMap(({ machine }) => (machine.isPartial ? machine.log : []))
  }

  logs(): readonly LogDescription[] {
    const source = this.#table.topicLogsOf(this.tenant)
    if (this.#memoryLog === undefined) return source
    if (this.#listed?.source !== source)
      this.#listed = { source, logs: [this.#memoryLog, ...source.filter(({ id }) => id !== memoryLogOf(this.tenant))] }
    return this.#listed.logs
  }

  logsOf(filter: string): readonly LogDescription[] {
    const stored = new Set(queriedLogs(this.#node, this.tenant, filter).map(({ id }) => this.shown(id)))
    // A split reroutes in-memory topics without a trace.
    return this.logs().filter(({ id, storage, model }) => stored.has(id) || (storage === 'memory' && model === 'shared'))
  }

  describe(log: LogId): LogDescription | undefined {
    return log === this.#memoryLog?.id ? this.#memoryLog : this.#table.describe(this.own(log))
  }

  logOf(storage: StorageType, topic: string, model: StorageModel = 'shared'): LogId {
    if (this.#isClosed) return this.#memoryLog?.id ?? NO_LOG
    const { logs } = this.#node
    const { set } = this.handover.placements.of(topic)
    const type = storage === 'memory' || set.archive === undefined ? storage : 'segment'
    const name = model === 'shared' ? undefined : this.#dedicatedNameOf(topic)
    const dedicated = name === undefined ? undefined : logs.obtain(type, name)
    if (dedicated !== undefined) return dedicated
    if (type === 'memory') return this.#memoryLog?.id ?? this.#table.routes.memoryLogOf(topic, set.orderBy !== undefined)
    return this.#table.routes.logOf(type, qualifiedSet(this.tenant, stripeSetKeyOf(set)), topic, logs.obtainStripe)
  }

  append(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    if (this.#isClosed) deferCallback(done, { kind: 'rejected', reason: 'stopping' })
    else this.handover.appends.append(log, batch, done)
  }

  abandonAppends(): void {
    if (this.#isClosed) return
    this.#node.intake.abandon(this.tenant)
    this.handover.appends.abandon()
    this.#node.abandonAppends((log) => this.own(log) !== NO_LOG)
  }

  intakeOf(log: LogId): LogIntake | undefined {
    return this.#isClosed ? undefined : this.#node.intake.of(this.own(log))
  }

  release(publisher: number, sequence: number, log: LogId | undefined, epoch?: number): Promise<boolean> {
    const releaseIn = (id?: LogId): Promise<boolean> =>
      this.#sequences.release(publisher, sequence, id === undefined ? id : this.own(id), epoch)
    return this.#afterWaitingAppends([publisher], sequence, () => this.handover.release(publisher, sequence, log, releaseIn))
  }

  forget(publishers: readonly number[]): Promise<void> {
    return this.#afterWaitingAppends(publishers, undefined, () => this.#sequences.forget(publishers))
  }

  unreleased(publisher: number): ReturnType<EngineClient['unreleased']> {
    const finding = this.#sequences.unreleased(publisher)
    if (this.#memoryLog === undefined) return finding
    return finding.then((found) => found.map((one) => ({ ...one, log: this.shown(one.log) })))
  }

  async forgetOrigins(publisher: number): Promise<void> {
    const logs = this.logs().filter(({ id, storage }) => storage !== 'memory' && this.#table.holdsSequences(id))
    for (const slice of slicesOf(logs, CONCURRENT_QUERIES))
      await Promise.all(slice.map(({ id }) => this.#node.forgetOrigins(id, publisher)))
  }

  onceGrown(listener: () => void): void {
    this.growth.once(listener)
  }

  attach(sink: TailSink): void {
    this.feed.attach(sink)
  }

  async register(filter: string): Promise<readonly LogPosition[]> {
    this.feed.interest.add(filter)
    try {
      const { logs, silent } = await this.#registerInterest(filter)
      return logs.map((log) => this.#pendingStartIn(log, silent) ?? { log, position: this.extent(log).end })
    } catch (error) {
      this.feed.interest.remove(filter)
      throw error
    }
  }

  deregister(filter: string): void {
    this.feed.interest.remove(filter)
    this.#interest?.remove(filter)
  }

  async whenDelivered(topic: string, log: LogId): Promise<void> {
    await this.#node.cluster?.whenDelivered(this.tenant, topic, this.own(log))
  }

  hasSubscribers(topic: string): boolean {
    const { interest, shares } = this.feed
    return interest.wants(topic) || shares.wantsAny([topic]) || this.#node.cluster?.forwarding.isWanted(this.tenant, topic) === true
  }

  async openShare(filter: string, sink: ShareSink, progress: readonly ShareProgress[]): Promise<ShareConsumer> {
    const { logs, silent } = await this.#registerInterest(filter)
    if (this.#isClosed) throw closedError()
    const sources = logs.map((log) => this.shareLog(log, progress.length === 0 ? this.#pendingStartIn(log, silent) : undefined))
    return this.feed.shares.open(filter, sink, sources, progress, () => this.#interest?.remove(filter))
  }

  read(request: ReadRequest): Promise<ReadResult> {
    const reading = this.#node.reader.read(this.#ownRequest(request))
    return this.pendingStarts.has(request.log) ? this.pendingStarts.afterSettling(request.log, reading) : reading
  }

  readKey(request: KeyReadRequest): Promise<ReadResult> {
    return this.#node.reader.readKey(this.#ownRequest(request))
  }

  fetch(log: LogId, positions: readonly Position[]): Promise<readonly RecordBatch[]> {
    return this.#node.reader.fetch(this.own(log), positions)
  }

  positionAt(log: LogId, timeMs: number, filter?: string): Promise<Position> {
    return this.#node.reader.positionAt(this.own(log), timeMs, filter)
  }

  extent(log: LogId): Extent {
    const extent = this.#table.extent(this.own(log))
    const liveEnd = this.feed.liveEnd(log)
    return liveEnd === undefined ? extent : { ...extent, liveEnd }
  }

  heldBack(log: LogId): number {
    const { stableEnd, end } = this.#table.offsetsOf(this.own(log))
    return end - stableEnd
  }

  isExternal(log: LogId): boolean {
    return this.#node.externalTopics.archiveOfLog(this.describe(log) ?? {}) !== undefined
  }

  isUnavailable(log: LogId): boolean {
    return this.#node.cluster?.unavailable.has(this.own(log)) === true
  }

  confirm(logs: readonly LogId[]): Promise<ReadonlyMap<LogId, ConfirmedExtent>> {
    return confirmExtents(this.#node, logs, this.own)
  }

  retainedUpTo(log: LogId, position: Position, topic?: string): Promise<void> {
    const { cluster } = this.#node
    const stripe = this.#table.get(this.own(log))
    const remote = this.#table.remote(this.own(log))
    if (cluster !== undefined && remote !== undefined)
      return remote.confirmations.until(position, remote.end, (wanted) => cluster.retainedUpTo(remote.log, wanted))
    if (stripe === undefined || cluster?.has(stripe.machine.log) !== true) return awaitRetained(stripe, position)
    const { log: own, end, retained } = stripe.machine
    return retained.confirmations.until(position, end, (wanted) => cluster.retainedUpTo(own, wanted), topic)
  }

  shareLog(log: LogId, start?: LogPosition): ShareLog {
    const table = this.#table
    const { feed } = this
    const id = this.own(log)
    return {
      log,
      start,
      isDedicated: log >= table.firstDynamicId && table.describe(id)?.storage !== 'memory',
      get end() {
        return table.extent(id).end
      },
      get liveEnd() {
        return feed.liveEnd(log)
      },
      catchUp: { read: (request) => this.read({ ...request, log }), fetch: (positions) => this.fetch(log, positions) },
    }
  }

  /** A log with unreleased sequences is only emptied, because without them a publisher's retransmission would be stored again. */
  async #removeDedicated(storage: StorageType, topic: string): Promise<boolean> {
    const { logs, topicQueries, removeTopic } = this.#node
    const name = this.#dedicatedNameOf(topic)
    if (name === undefined) return false
    const log = this.#table.idOf(storage, name)
    if (log !== undefined && (await topicQueries.locate(log, topic))?.hasSequences) return (await removeTopic(log, topic)) ?? false
    return await logs.remove(storage, name)
  }

  /** Undefined if a new subscription can start at the end that this node knows. */
  #pendingStartIn(log: LogId, silent: Registration['silent']): LogPosition | undefined {
    if (silent?.has(log) !== true || !(this.pendingStarts.has(log) || this.#node.cluster?.isUnknown(log) === true)) return undefined
    if (!this.pendingStarts.has(log)) {
      const risk = 'a session that resumes, or a shared subscription that changes broker, may get its earlier messages'
      this.#node.ports.logger.log('warn', `subscriptions start in a log that does not respond: ${risk}`, { log })
    }
    const start = this.pendingStarts.add(log)
    this.feed.deferUntilSettled(start)
    return start
  }

  #pendingOwnerOf(log: LogId): TenantId | undefined {
    const description = this.#node.logs.describePending?.(log)
    return description && tenantOf(description)
  }

  #ownRequest<Request extends { readonly log: LogId }>(request: Request): Request {
    const log = this.own(request.log)
    return log === request.log ? request : { ...request, log }
  }

  /** Undefined if the catalogue cannot hold the name, or would take it for that of another kind of log. */
  #dedicatedNameOf(topic: string): string | undefined {
    const name = qualified(this.tenant, topic)
    return topic.startsWith('#') || Buffer.byteLength(name) > TOPIC_BYTES_MAX ? undefined : name
  }

  #afterWaitingAppends<Result>(publishers: readonly number[], sequence: number | undefined, work: () => Promise<Result>): Promise<Result> {
    const afterUploads = () => this.#node.intake.afterSequences(this.tenant, publishers, sequence, work)
    const waits = publishers.flatMap((publisher) => this.handover.appends.sequences.settled(publisher, sequence) ?? [])
    return waits.length === 0 ? afterUploads() : Promise.all(waits).then(afterUploads)
  }

  /** The serving replicas that can hold publisher sequences. Throws notReady or stopping. */
  #sequenceLogs(): readonly Stripe[] {
    const { table, cluster, isStopping } = this.#node
    if (isStopping()) throw new PlatformError(ERROR_CODES.stopping, 'the engine of this node is stopping')
    const stripes = table
      .replicasOf(this.tenant)
      .filter(({ isHeld, machine: { log } }) => !isHeld && table.holdsSequences(log) && table.remote(log) === undefined)
    requireLeader(stripes.filter(({ machine }) => cluster?.has(machine.log) !== true))
    return stripes
  }

  /** The logs that may hold a matching topic. Throws notReady if an unreplicated one has no leader yet. */
  #matchingLogs(filter: string): readonly LogId[] {
    const matching = this.#table.matchingIds(this.tenant, filter)
    for (const log of matching) {
      const stripe = this.#table.get(log)
      if (stripe?.isHeld === false && this.#node.cluster?.has(log) !== true) requireLeader([stripe])
    }
    return this.#memoryLog === undefined ? matching : matching.map(this.shown)
  }

  /** Resolves with the logs that may match, once they have caught up or timed out. */
  async #registerInterest(filter: string): Promise<Registration> {
    if (this.#isClosed) throw closedError()
    const matching = (): readonly LogId[] => this.#matchingLogs(filter)
    return this.#interest === undefined ? { logs: matching() } : await this.#interest.register(filter, matching)
  }
}

const closedError = (): PlatformError => new PlatformError(ERROR_CODES.stopping, 'the tenant has stopped on this node')
