// SPDX-License-Identifier: Apache-2.0
// Serves the `SharedPartitionClient` of every tenant: routes each call to this node's replica of the log, or to the log's leader or
// another host.

import { LoopShare } from '#base/async/loop-share'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import { arrayOf, isBoolean, isCount, type Shape, tupleOf } from '#base/text/json-shape'
import type { UnaryHandler } from '#contract/client/cluster/rpc'
import type { AppendOutcome, LogId, PartitionName, Position } from '#contract/client/engine-client'
import type { LastProduced, PartitionRetentionPolicy } from '#contract/client/partition-client'
import type {
  Offset,
  SharedAppend,
  SharedLayout,
  SharedOffsets,
  SharedPage,
  SharedTopicName,
} from '#contract/client/shared-partition-client'
import { STRIPE_REPLICAS, stripeSetKeyOf } from '#contract/client/stripe-set'
import type { TenantId } from '#contract/record/tenant'
import type { DynamicLogs } from '../../catalogue/dynamic-logs.ts'
import type { LogQueries } from '../../catalogue/log-queries.ts'
import type { LogTable } from '../../catalogue/log-table.ts'
import { nameOfSharedLog } from '../../catalogue/partition-name.ts'
import type { EngineCluster, EngineClusterOptions } from '../../cluster/engine-cluster.ts'
import type { EnginePorts } from '../../engine-options.ts'
import { deferCallback } from '../../log/append/append.ts'
import type { SizeBudget } from '../../log/maintenance/size-budget.ts'
import type { SharedRequest, SharedResult } from '../../log/shared/shared-appends.ts'
import { encodeTopicDeletion, encodeTrims } from '../../log/shared/shared-partition-table.ts'
import type { SharedRetentionDeps } from '../../log/shared/shared-retention.ts'
import type { PartitionId } from '../../log/shared/shared-rows.ts'
import type { Chunk } from '../../log/store/key-layout.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMetrics } from '../../log/stripe-metrics.ts'
import { qualified } from '../../log/tenant-name.ts'
import type { RetentionRound } from '../../maintenance/maintenance.ts'
import type { LogGrowth } from '../log-growth.ts'
import { changesIn, OffsetCache, offsetsIn, type WantedTopic } from './offset-cache.ts'
import { SharedReplica } from './shared-replica.ts'
import {
  decodeAppendCall,
  decodeReadCall,
  decodeReadReply,
  decodeResults,
  encodeAppendCall,
  encodeReadCall,
  encodeReadReply,
  encodeResults,
  isIndex,
  isTopicId,
  type ReadCall,
  type ReadReply,
  SHARED_CALL,
  SHARED_SERVICE,
} from './shared-wire.ts'
import { type RequestNumber, SharedWriter } from './shared-writer.ts'

/** After this long, a request is resent to the same leader. */
const APPEND_CALL_MS = 5_000
/** A large request gets more time, or each resend would slow down the copy that is being replicated, and time out in turn. */
const APPEND_BYTES_PER_MS = 2048
/** JSON has no Infinity. */
const NEWEST = -1
const EMPTY: SharedOffsets = Object.freeze({ first: 0, stableEnd: 0, end: 0, bytes: 0 })

export interface SharedPartitionsDeps {
  readonly node: NodeId
  readonly table: LogTable
  readonly logs: DynamicLogs
  /** Undefined on a standalone node, as is `peers`. */
  readonly cluster: EngineCluster | undefined
  readonly peers: Pick<EngineClusterOptions, 'incarnations' | 'client' | 'server'> | undefined
  readonly growth: LogGrowth
  readonly queries: LogQueries
  readonly policyOf: (tenant: TenantId, partition: PartitionName) => PartitionRetentionPolicy | undefined
  /** The number of logs over which a new topic is spread. */
  readonly survey: (tenant: TenantId) => ReturnType<SharedRetentionDeps['survey']>
  readonly logCount: () => number
  /** Whether this node's disk is too full for appends. */
  readonly isPaused: () => boolean
  readonly onAppend: (bytes: number) => void
  readonly onCorrupt: (log: LogId, position: Position) => void
}

type Watcher = (topicId?: string, index?: number) => void

export class SharedPartitions {
  readonly #ports: EnginePorts
  readonly #deps: SharedPartitionsDeps
  readonly #share: LoopShare
  readonly #queries: ReturnType<typeof defineQueries>
  readonly #replicas = new Map<LogId, SharedReplica>()
  readonly #writers = new Map<LogId, SharedWriter>()
  readonly #caches = new Map<LogId, OffsetCache>()
  /** Creations in flight, by catalogue name. */
  readonly #creations = new Map<string, Promise<LogId>>()
  readonly #watchers = new Map<TenantId | undefined, Set<Watcher>>()
  #watchesGrowth = false
  #isStopped = false

  constructor(ports: EnginePorts, deps: SharedPartitionsDeps) {
    this.#ports = ports
    this.#deps = deps
    this.#share = new LoopShare(ports.clock)
    this.#queries = defineQueries(deps, (log) => this.#replicaOf(log))
    const unary = new Map<string, UnaryHandler>([
      [SHARED_CALL.append, (request, { nodeId }) => this.#serveAppend(request, nodeId)],
      [SHARED_CALL.read, (request) => this.#serveRead(request)],
    ])
    deps.peers?.server.register(SHARED_SERVICE, { unary, serverStream: new Map() })
  }

  /** Adds a replica whose stored state is loaded, and returns its part in retention rounds. */
  addReplica(tenant: TenantId, stripe: Stripe, metrics: StripeMetrics): RetentionRound {
    const { log } = stripe.machine
    const { policyOf, onCorrupt } = this.#deps
    const onGrown = this.#notifierOf(log)
    const deps = { ports: this.#ports, metrics, share: this.#share, policyOf: (name: PartitionName) => policyOf(tenant, name), onGrown }
    const replica = new SharedReplica(stripe, {
      ...deps,
      survey: () => this.#deps.survey(tenant),
      onCorrupt: (position) => onCorrupt(log, position),
    })
    this.#replicas.set(log, replica)
    onGrown()
    return replica
  }

  /** Resolves when the replica is no longer being cleaned. Ignores other kinds of log. */
  async removeReplica(log: LogId): Promise<void> {
    const replica = this.#replicas.get(log)
    if (replica === undefined) return
    const { tables, end } = replica.stripe.machine
    this.#replicas.delete(log)
    this.#cacheOf(log)?.seed(tables.sharedPartitions, end)
    this.#notifierOf(log)()
    await replica.stop()
  }

  dropThrough(log: LogId, chunk: Chunk): void {
    this.#replicas.get(log)?.dropThrough(chunk)
  }

  async budgetsOf(log: LogId, topic: string): Promise<readonly SizeBudget[]> {
    return (await this.#replicas.get(log)?.budgetsOf(topic)) ?? []
  }

  /** Call when a log no longer exists. */
  forget(log: LogId): void {
    this.#writers.get(log)?.abandon()
    this.#writers.delete(log)
    this.#caches.delete(log)
  }

  abandonAppends(isAffected: (log: LogId) => boolean): void {
    for (const [log, writer] of this.#writers) if (isAffected(log)) writer.abandon()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.abandonAppends(() => true)
    await Promise.all([...this.#replicas.values()].map((replica) => replica.stop()))
  }

  layoutOf(tenant: TenantId, topic: string, replicas: number | undefined): SharedLayout {
    const redundancy = this.#deps.cluster?.redundancyOf(tenant, topic, replicas) ?? { replicas: STRIPE_REPLICAS }
    return { set: stripeSetKeyOf(redundancy) ?? String(STRIPE_REPLICAS), logs: this.#deps.logCount() }
  }

  find(tenant: TenantId, layout: SharedLayout, partition: PartitionName): LogId | undefined {
    const { table } = this.#deps
    const log = table.idOf('rocksdb', qualified(tenant, logNameOf(layout, partition)))
    return log === undefined || table.get(log)?.isHeld === true ? undefined : log
  }

  create(tenant: TenantId, layout: SharedLayout, partition: PartitionName): Promise<LogId> {
    const name = qualified(tenant, logNameOf(layout, partition))
    const creation = this.#creations.get(name) ?? this.#deps.logs.createSharedLog(name).finally(() => this.#creations.delete(name))
    this.#creations.set(name, creation)
    return creation
  }

  append(log: LogId, append: SharedAppend, deadlineMs: number, done: (outcome: AppendOutcome) => void): boolean {
    if (this.#isStopped) return false
    if (this.#deps.table.describe(log) !== undefined) return this.#writerOf(log).append(append, deadlineMs, done)
    deferCallback(done, { kind: 'rejected', reason: 'removed' })
    return true
  }

  offsetsOf(log: LogId, partition: PartitionName): SharedOffsets {
    const state = this.#deps.table.serving(log)?.machine.tables.sharedPartitions.get(partition)
    return state === undefined ? (this.#cacheOf(log)?.get(partition) ?? EMPTY) : offsetsIn(state)
  }

  refresh(log: LogId, topicId: string): Promise<void> | undefined {
    return this.#cacheOf(log)?.refresh(topicId)
  }

  async catchUp(log: LogId, topicId: string): Promise<void> {
    await this.#cacheOf(log)?.refresh(topicId, true)
  }

  /** Returns the function that removes the watcher. */
  watch(tenant: TenantId, grown: Watcher): () => void {
    const watchers = this.#watchers.get(tenant) ?? new Set()
    this.#watchers.set(tenant, watchers.add(grown))
    return () => {
      if (watchers.delete(grown) && watchers.size === 0) this.#watchers.delete(tenant)
    }
  }

  expectGrowth(log: LogId, topicId: string): void {
    this.#cacheOf(log)?.expectGrowth(topicId)
  }

  async read(log: LogId, partition: PartitionName, from: Offset, bytesMax: number): Promise<SharedPage> {
    const { table, cluster } = this.#deps
    const call = { log, partition, from, bytesMax: Math.max(1, bytesMax) }
    let corruption: PlatformError | undefined
    try {
      if (cluster?.has(log) !== true || table.serving(log) !== undefined) return await this.#readLocally(call)
    } catch (error) {
      if (!isPlatformError(error) || cluster === undefined || cluster.hostsOf(log).length === 0) throw error
      if (error.code === ERROR_CODES.dataDamaged) corruption = error
    }
    const reading = cluster.calls.toNearest(log, `${SHARED_SERVICE}/${SHARED_CALL.read}`, encodeReadCall(call))
    const reply = decodeReadReply(await reading.catch((error: unknown) => Promise.reject(corruption ?? error)))
    this.#cacheOf(log)?.noteFirst(partition, reply.first)
    // The host may have trimmed what this node's replica still lists.
    if (reply.first > from && table.serving(log) !== undefined) await cluster.requireCaughtUp([log])
    return reply
  }

  packedAt(log: LogId, { topicId, index }: PartitionName, timeMs: number, from: Offset = 0): Promise<Offset | undefined> {
    return this.#queries.packedAt(
      log,
      topicId,
      index,
      this.#endOf(log),
      Number.isFinite(timeMs) ? Math.max(0, Math.ceil(timeMs)) : NEWEST,
      from,
    )
  }

  async offsetAt(log: LogId, { topicId, index }: PartitionName, position: Position): Promise<Offset> {
    return (await this.#queries.offsetAt(log, topicId, index, this.#endOf(log), position)) ?? 0
  }

  async producersOf(log: LogId, { topicId, index }: PartitionName): Promise<readonly LastProduced[]> {
    return (await this.#queries.producers(log, topicId, index, this.#endOf(log))) ?? []
  }

  async trim(log: LogId, partition: PartitionName, offset: Offset): Promise<void> {
    const { topicId, index } = partition
    await this.#queries.trim(log, topicId, index, this.#endOf(log), offset)
    if (this.offsetsOf(log, partition).first >= offset) return
    await this.#deps.cluster?.requireCaughtUp([log])
    await this.catchUp(log, topicId)
  }

  localTopics(tenant: TenantId): readonly (SharedTopicName & { readonly log: LogId })[] {
    return [...this.#replicas].flatMap(([log, { stripe }]) => {
      if (this.#deps.table.tenantOf(log) !== tenant) return []
      const { topics, deleted } = stripe.machine.tables.sharedPartitions
      return [...topics.values()].flatMap((topic) => (deleted.has(topic) ? [] : { log, topic: topic.name, topicId: topic.id }))
    })
  }

  async removeTopic(log: LogId, topicId: string): Promise<void> {
    await this.#replicas.get(log)?.stripe.execute(encodeTopicDeletion(topicId))
  }

  #notifierOf(log: LogId): Watcher {
    const tenant = this.#deps.table.tenantOf(log)
    return (topicId, index) => {
      for (const grown of this.#watchers.get(tenant) ?? []) grown(topicId, index)
    }
  }

  #endOf(log: LogId): Position {
    return this.#deps.table.offsetsOf(log).end
  }

  #replicaOf(log: LogId): SharedReplica {
    const replica = this.#replicas.get(log)
    if (replica === undefined) throw new PlatformError(ERROR_CODES.notReady, `this node has no replica of the shared log ${log}`)
    return replica
  }

  /** Undefined while this node hosts the log. */
  #cacheOf(log: LogId): OffsetCache | undefined {
    const { table, cluster, growth } = this.#deps
    if (table.remote(log) === undefined) return undefined
    const known = this.#caches.get(log)
    if (known !== undefined) return known
    if (!this.#watchesGrowth) growth.watch((grown) => this.#caches.get(grown)?.onLogGrown())
    this.#watchesGrowth = true
    const cache = new OffsetCache({
      clock: this.#ports.clock,
      end: () => (this.#isStopped ? undefined : table.remote(log)?.end),
      query: async (wanted, position, isLinearizable) => {
        const changes = await this.#queries.changes(log, wanted, position, isLinearizable)
        if (changes === undefined) throw new PlatformError(ERROR_CODES.notReady, `the shared log ${log} was removed`)
        return changes
      },
      expectGrowth: () => cluster?.expectGrowth(log),
      onGrown: this.#notifierOf(log),
    })
    this.#caches.set(log, cache)
    return cache
  }

  #writerOf(log: LogId): SharedWriter {
    const { cluster, node, peers } = this.#deps
    const writer =
      this.#writers.get(log) ??
      new SharedWriter({
        clock: this.#ports.clock,
        crash: this.#ports.crash,
        leader: () => (cluster === undefined ? node : cluster.has(log) ? cluster.placeOf(log).leader : undefined),
        boot: () => peers?.incarnations.own() ?? 0,
        send: (leader, number, appends) => this.#send(log, leader, number, appends),
        onLeaderNeeded: () => cluster?.feed.refresh(log),
      })
    this.#writers.set(log, writer)
    return writer
  }

  async #send(log: LogId, leader: NodeId, number: RequestNumber, appends: readonly SharedAppend[]): Promise<readonly SharedResult[]> {
    const { node, peers } = this.#deps
    if (peers === undefined || leader === node) return await this.#appendLocally(log, peers && { node, ...number }, appends)
    const request = encodeAppendCall({ log, ...number, appends })
    const timeoutMs = APPEND_CALL_MS + Math.floor(request.length / APPEND_BYTES_PER_MS)
    const reply = await peers.client.unary(leader, `${SHARED_SERVICE}/${SHARED_CALL.append}`, request, timeoutMs)
    const cache = this.#cacheOf(log)
    for (const { partition } of appends) cache?.noteWritten(partition.topicId)
    return decodeResults(reply, appends.length)
  }

  async #serveAppend(request: Buffer, node: NodeId): Promise<Buffer> {
    const { log, boot, number, appends } = decodeAppendCall(request)
    return encodeResults(await this.#appendLocally(log, { node, boot, number }, appends))
  }

  async #appendLocally(log: LogId, number: SharedRequest['number'], appends: readonly SharedAppend[]): Promise<readonly SharedResult[]> {
    const replica = this.#replicas.get(log)
    if (replica === undefined || this.#deps.isPaused())
      throw new PlatformError(ERROR_CODES.notLeader, `log ${log} accepts no appends on this node now`)
    this.#deps.onAppend(appends.reduce((sum, { payload }) => sum + payload.length, 0))
    return await replica.appends.append({ number, appends })
  }

  async #serveRead(request: Buffer): Promise<Buffer> {
    const call = decodeReadCall(request)
    return encodeReadReply(call.partition, await this.#readLocally(call))
  }

  /** Rejects with notReady if the replica lags, or is dropped during the read, so that the caller tries another host. */
  async #readLocally({ log, partition, from, bytesMax }: ReadCall): Promise<ReadReply> {
    const { stripe, reads } = this.#replicaOf(log)
    const page = await reads.read(partition, from, bytesMax)
    if (page.next <= from || stripe.machine.isAbandoned)
      throw new PlatformError(ERROR_CODES.notReady, `this node does not have offset ${from} of the partition in log ${log}`)
    // Without a state, the topic was deleted during the read.
    return { ...page, first: stripe.machine.tables.sharedPartitions.get(partition)?.first ?? page.next }
  }
}

/** Topic ids are random, so small topics start at different logs. */
const logNameOf = ({ set, logs }: SharedLayout, { topicId, index }: PartitionName): string =>
  nameOfSharedLog(set, (Number.parseInt(topicId.slice(0, 6), 16) + index) % logs)

/** Each query names the end of the log that its caller knows, which the answering host must have reached. */
function defineQueries({ queries, cluster }: SharedPartitionsDeps, replicaOf: (log: LogId) => SharedReplica) {
  const requireEnd = ({ machine }: Stripe, end: Position): SharedReplica => {
    if (machine.end < end) throw new PlatformError(ERROR_CODES.notReady, `this node has log ${machine.log} only up to ${machine.end} yet`)
    return replicaOf(machine.log)
  }
  const ofPartition = <Parameters extends readonly number[], Result>(
    name: string,
    shapes: readonly Shape[],
    handler: (replica: SharedReplica, partition: PartitionId, ...parameters: Parameters) => Promise<Result>,
  ) =>
    queries.define<[string, number, Position, ...Parameters], Result>(
      name,
      [isTopicId, isIndex, isCount, ...shapes] as never,
      async (stripe, topicId, index, end, ...parameters) => await handler(requireEnd(stripe, end), { topicId, index }, ...parameters),
    )
  return {
    changes: queries.define(
      'sharedOffsets',
      [arrayOf(tupleOf(isTopicId, isCount)), isCount, isBoolean],
      async (stripe, wanted: readonly WantedTopic[], end: Position, isLinearizable: boolean) => {
        const { machine } = stripe
        if (isLinearizable || machine.end < end) await cluster?.requireCaughtUp([machine.log])
        requireEnd(stripe, end)
        return changesIn(machine.tables.sharedPartitions, machine.end, wanted)
      },
    ),
    packedAt: ofPartition('sharedPackedAt', [Number.isSafeInteger, isCount], ({ reads }, partition, timeMs: number, from: Offset) =>
      reads.packedAt(partition, timeMs === NEWEST ? Number.POSITIVE_INFINITY : timeMs, from),
    ),
    offsetAt: ofPartition('sharedOffsetAt', [isCount], ({ reads }, partition, position: Position) => reads.offsetAt(partition, position)),
    producers: ofPartition('sharedProducers', [], ({ reads }, partition) => reads.producersOf(partition)),
    trim: ofPartition('sharedTrim', [isCount], async ({ reads, stripe }, partition, offset: Offset) => {
      if (offset > (stripe.machine.tables.sharedPartitions.get(partition)?.end ?? 0)) await cluster?.requireCaughtUp([stripe.machine.log])
      const trim = await reads.trimAt(partition, offset)
      if (trim !== undefined) await stripe.execute(encodeTrims([trim]))
    }),
  }
}
