// SPDX-License-Identifier: Apache-2.0
// Serves the `PartitionClient` of every tenant: creates and removes partitions, and runs queries that address a log directly.

import { assert, must } from '#base/assert'
import { BoundedMap } from '#base/collection/bounded-map'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import { isBoolean, isCount } from '#base/text/json-shape'
import type { LogId, PartitionName, Position } from '#contract/client/engine-client'
import type {
  LastProduced,
  LogReplicaSet,
  OpenTransaction,
  PartitionOffsets,
  TransactionMarker,
  TransactionOutcome,
} from '#contract/client/partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { SEQUENCE_MAX } from '#contract/record/packed-record'
import type { TenantId } from '#contract/record/tenant'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import type { LogQueries, LogQuery } from '../catalogue/log-queries.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import { nameOfPartition, partitionNamed } from '../catalogue/partition-name.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { RemoteLog } from '../cluster/feed/remote-log.ts'
import type { LogSearches } from '../cluster/remote-reads.ts'
import type { Unpacker } from '../log/read/unpacker.ts'
import type { Stripe } from '../log/stripe.ts'
import { qualified } from '../log/tenant-name.ts'
import type { MarkerBuilder } from '../log/transaction/transaction-writer.ts'
import { MatchingEnd } from './matching-end.ts'

/** Cached filter ends per log. The cache is cleared when full. */
const FILTERS_MAX = 16_384

type OwnerParameters = [producer: number, epoch: number, coordinatorEpoch: number]

const OWNER_SHAPES = [isCount, (epoch: unknown) => isCount(epoch) && (epoch as number) <= 0x7fff, isCount] as const

export interface PartitionsDeps {
  readonly clock: Clock
  readonly node: NodeId
  readonly table: LogTable
  readonly logs: DynamicLogs
  /** Undefined on a standalone node. */
  readonly cluster: EngineCluster | undefined
  readonly queries: LogQueries
  readonly unpacker: Pick<Unpacker, 'format'>
  /** Searches local replicas. */
  readonly searches: LogSearches
}

export class Partitions {
  readonly #deps: PartitionsDeps
  /** Creations in flight, by catalogue name. */
  readonly #creations = new Map<string, Promise<LogId>>()
  readonly #matchingEnds = new WeakMap<Stripe | RemoteLog, Map<string, MatchingEnd>>()
  readonly #producers: LogQuery<[], readonly LastProduced[]>
  readonly #trim: LogQuery<[Position], void>
  readonly #start: LogQuery<[Position], void>
  readonly #begin: LogQuery<OwnerParameters, TransactionOutcome>
  readonly #end: LogQuery<[...OwnerParameters, isCommit: boolean], TransactionOutcome>

  constructor(deps: PartitionsDeps) {
    this.#deps = deps
    this.#producers = deps.queries.define('producers', [], async (stripe) => producersIn(stripe))
    this.#trim = deps.queries.define('trim', [isCount], trimReplica)
    this.#start = deps.queries.define('startAt', [isCount], (stripe, position: Position) => stripe.startAt(position), 'toLeader')
    const begin = async (stripe: Stripe, ...[producer, epoch, coordinatorEpoch]: OwnerParameters): Promise<TransactionOutcome> =>
      await stripe.transactions.begin({ producer, epoch, coordinatorEpoch }, this.#markerBuilder(stripe))
    const end = async (
      stripe: Stripe,
      ...[producer, epoch, coordinatorEpoch, isCommit]: [...OwnerParameters, boolean]
    ): Promise<TransactionOutcome> =>
      await stripe.transactions.end({ producer, epoch, coordinatorEpoch, isCommit }, this.#markerBuilder(stripe))
    this.#begin = deps.queries.define('beginTransaction', [...OWNER_SHAPES], begin, 'toLeader')
    this.#end = deps.queries.define('endTransaction', [...OWNER_SHAPES, isBoolean], end, 'toLeader')
  }

  find(tenant: TenantId, partition: PartitionName): LogId | undefined {
    return this.#deps.table.partitionOf(tenant, partition)
  }

  create(tenant: TenantId, partition: PartitionName, replicas: number | undefined): Promise<LogId> {
    const name = qualified(tenant, nameOfPartition(partition))
    assert(partitionNamed(name) !== undefined, 'a partition has a topic, an index, and a topic id of 32 hexadecimal digits')
    let creation = this.#creations.get(name)
    if (creation === undefined) {
      creation = this.#deps.logs.createPartition(tenant, partition, replicas).finally(() => this.#creations.delete(name))
      this.#creations.set(name, creation)
    }
    return creation
  }

  async remove(tenant: TenantId, partition: PartitionName): Promise<void> {
    const name = qualified(tenant, nameOfPartition(partition))
    await Promise.allSettled([this.#creations.get(name)])
    // Another node may have made it a moment ago.
    if (this.find(tenant, partition) === undefined) await this.catchUp([])
    await this.#deps.logs.remove('segment', name)
  }

  replicaSetOf(log: LogId): LogReplicaSet {
    const { cluster, node, table } = this.#deps
    if (table.describe(log) === undefined) return { leader: undefined, replicas: [] }
    return cluster?.has(log) === true ? cluster.placeOf(log) : { leader: node, replicas: [node] }
  }

  async producersOf(log: LogId): Promise<readonly LastProduced[]> {
    return (await this.#producers(log)) ?? []
  }

  offsetsOf(log: LogId): PartitionOffsets {
    return this.#deps.table.offsetsOf(log)
  }

  async beginTransaction(log: LogId, producer: number, epoch: number, coordinatorEpoch: number): Promise<TransactionOutcome> {
    return (await this.#begin(log, producer, epoch, coordinatorEpoch)) ?? 'removed'
  }

  async endTransaction(log: LogId, { producer, epoch, coordinatorEpoch, isCommit }: TransactionMarker): Promise<TransactionOutcome> {
    return (await this.#end(log, producer, epoch, coordinatorEpoch, isCommit)) ?? 'removed'
  }

  openTransactions(tenant: TenantId): readonly OpenTransaction[] {
    return this.#deps.table
      .replicasOf(tenant)
      .flatMap(({ leading, machine: { log, tables } }) =>
        leading ? Array.from(tables.transactions.active.values(), ({ isOpen: _, ...transaction }) => ({ log, ...transaction })) : [],
      )
  }

  #markerBuilder({ machine: { log } }: Stripe): MarkerBuilder {
    const { table, unpacker, clock } = this.#deps
    const { format } = unpacker
    const topic = table.describe(log)?.partition?.topic
    if (topic === undefined || format === undefined)
      throw new PlatformError(ERROR_CODES.notReady, `log ${log} is not open as a partition on this node`)
    return (marker) => {
      const transaction = marker.isCommit ? 'commit' : 'abort'
      const fields = {
        count: 1,
        newestMs: 0,
        producer: marker.producer,
        producerEpoch: marker.epoch,
        firstSequence: 0,
        transaction,
      } as const
      const builder = new RecordBatchBuilder(256)
      builder.appendPacked(builder.topic(topic), fields, format.encodeMarker(marker, Math.floor(clock.realtime())))
      return builder.build()
    }
  }

  async catchUp(logs: readonly LogId[]): Promise<void> {
    await this.#deps.cluster?.requireCaughtUp(logs)
  }

  expectGrowth(log: LogId): void {
    this.#deps.cluster?.expectGrowth(log)
  }

  async startAt(log: LogId, position: Position): Promise<void> {
    await this.#start(log, position)
  }

  async trim(log: LogId, position: Position): Promise<void> {
    const { table } = this.#deps
    const description = table.describe(log)
    if (description === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no log ${log}`)
    assert(description.partition !== undefined, 'only partitions are trimmed')
    const { end } = table.offsetsOf(log)
    if (position > end) throw new PlatformError(ERROR_CODES.offsetOutOfRange, `log ${log} ends at ${end}, before ${position}`)
    await this.#trim(log, position)
    if (table.offsetsOf(log).first < position) await this.catchUp([log])
  }

  async packedAt(log: LogId, timeMs: number, from?: Position): Promise<Position | undefined> {
    const { table } = this.#deps
    const { first, end } = table.offsetsOf(log)
    if (first === end || table.describe(log)?.partition === undefined) return undefined
    return await this.#search(log, (searches) => searches.packedAt(log, timeMs, from))
  }

  async endOfMatching(log: LogId, filter: string): Promise<Position | undefined> {
    return await this.#matchingEndOf(log, filter)?.get()
  }

  #matchingEndOf(log: LogId, filter: string): MatchingEnd | undefined {
    const { table, clock } = this.#deps
    const source = table.serving(log) ?? table.remote(log)
    if (source === undefined) return undefined
    const ends = this.#matchingEnds.get(source) ?? new BoundedMap<string, MatchingEnd>(FILTERS_MAX)
    const known = ends.get(filter)
    if (known !== undefined) return known
    const storeVersion = (): number | undefined => {
      const machine = table.serving(log)?.machine
      return machine?.isPartial === false ? machine.stored?.writer.version : undefined
    }
    const searched = { tail: () => table.serving(log)?.machine.tail, extent: () => table.extent(log), storeVersion }
    const end = new MatchingEnd(searched, clock, filter, (range) => this.#search(log, (searches) => searches.lastMatch(log, filter, range)))
    this.#matchingEnds.set(source, ends.set(filter, end))
    return end
  }

  #search(log: LogId, find: (searches: LogSearches) => Promise<Position | undefined>): Promise<Position | undefined> {
    const { table, cluster, searches } = this.#deps
    return table.acrossSwitches(log, () =>
      find(cluster === undefined || table.serving(log)?.machine.isPartial === false ? searches : cluster.reads),
    )
  }
}

function producersIn({ machine }: Stripe): readonly LastProduced[] {
  return machine.tables.producers.all().map(({ id, epoch, appendTimeMs, batches }) => {
    const { firstSequence, count } = must(batches.at(-1), 'a producer that is remembered has a batch')
    const last = { producer: id, epoch, sequence: (firstSequence + count - 1) % (SEQUENCE_MAX + 1), appendTimeMs }
    const state = machine.tables.transactions.get(id)
    if (state === undefined) return last
    return {
      ...last,
      ...(state.epoch > epoch && { epoch: state.epoch, sequence: -1 }),
      ...(state.first !== undefined && { transactionStart: state.first }),
      coordinatorEpoch: state.coordinatorEpoch,
    }
  })
}

async function trimReplica(stripe: Stripe, position: Position): Promise<void> {
  const { log, end, tables } = stripe.machine
  if (position > end) throw new PlatformError(ERROR_CODES.notReady, `this node has log ${log} only up to ${end} yet`)
  if (position > tables.trim.position) await stripe.trim(position)
}
