// SPDX-License-Identifier: Apache-2.0
// Implements `PartitionClient`: creates and removes partitions, and serves queries that address a log directly.
import { assert, must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId, PartitionName, Position } from '#contract/client/engine-client'
import type { LastProduced, LogReplicaSet, PartitionClient, PartitionRetentionPolicy } from '#contract/client/partition-client'
import { SEQUENCE_MAX } from '#contract/record/packed-record'
import type { EngineCluster } from '../../cluster/engine-cluster.ts'
import type { LogSearches } from '../../cluster/remote-reads.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { DynamicLogs } from '../dynamic/dynamic-logs.ts'
import type { LogTable } from '../log-table.ts'
import type { LogGrowth } from './log-growth.ts'
import { MatchingEnd } from './matching-end.ts'
import { nameOfPartition, partitionNamed } from './partition-name.ts'
import type { PartitionRegistry } from './partition-registry.ts'

/** Cached filter ends per log. The cache is cleared when full. */
const FILTERS_MAX = 16_384

export interface PartitionsDeps {
  readonly clock: Clock
  readonly node: NodeId
  readonly table: LogTable
  readonly logs: DynamicLogs
  /** Undefined on a standalone node. */
  readonly cluster: EngineCluster | undefined
  readonly growth: LogGrowth
  readonly registry: PartitionRegistry
  /** Searches local replicas. */
  readonly searches: LogSearches
}

export class Partitions implements PartitionClient {
  readonly #deps: PartitionsDeps
  /** Creations in flight, by catalogue name. */
  readonly #creations = new Map<string, Promise<LogId>>()
  readonly #matchingEnds = new WeakMap<StripeMachine, Map<string, MatchingEnd>>()

  constructor(deps: PartitionsDeps) {
    this.#deps = deps
  }

  find(partition: PartitionName): LogId | undefined {
    return this.#deps.table.partitionOf(partition)
  }

  create(partition: PartitionName, replicas: number | undefined): Promise<LogId> {
    const name = nameOfPartition(partition)
    assert(partitionNamed(name) !== undefined, 'a partition has a topic, an index, and a topic id of 32 hexadecimal digits')
    let creation = this.#creations.get(name)
    if (creation === undefined) {
      creation = this.#deps.logs.createPartition(partition, replicas).finally(() => this.#creations.delete(name))
      this.#creations.set(name, creation)
    }
    return creation
  }

  async remove(partition: PartitionName): Promise<void> {
    const name = nameOfPartition(partition)
    await Promise.allSettled([this.#creations.get(name)])
    // Another node may have made it a moment ago.
    if (this.find(partition) === undefined) await this.catchUp([])
    await this.#deps.logs.remove('segment', name)
  }

  setRetentionLookup(policy: (partition: PartitionName) => PartitionRetentionPolicy | undefined): void {
    this.#deps.registry.setRetentionLookup(policy)
  }

  replicaSetOf(log: LogId): LogReplicaSet {
    const { cluster, node, table } = this.#deps
    if (table.get(log) === undefined) return { leader: undefined, replicas: [] }
    return cluster?.has(log) === true ? cluster.placeOf(log) : { leader: node, replicas: [node] }
  }

  /** A partition's replication factor. Undefined for other logs, and for a partition created on a standalone node. */
  replicasOf(log: LogId): number | undefined {
    return this.#deps.table.describe(log)?.partition && this.#deps.logs.replicasOf(log)
  }

  bytesOf(log: LogId): number {
    return this.#deps.registry.bytesOf(log)
  }

  producersOf(log: LogId): readonly LastProduced[] {
    return (this.#deps.table.get(log)?.machine.tables.producers.all() ?? []).map(({ id, epoch, appendTimeMs, batches }) => {
      const { firstSequence, count } = must(batches.at(-1), 'a producer that is remembered has a batch')
      return { producer: id, epoch, sequence: (firstSequence + count - 1) % (SEQUENCE_MAX + 1), appendTimeMs }
    })
  }

  async catchUp(logs: readonly LogId[]): Promise<void> {
    await this.#deps.cluster?.requireCaughtUp(logs)
  }

  watch(grown: (log: LogId) => void): void {
    this.#deps.growth.watch(grown)
  }

  async trim(log: LogId, position: Position): Promise<void> {
    const { table } = this.#deps
    const stripe = table.get(log)
    if (stripe === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no log ${log}`)
    assert(table.describe(log)?.partition !== undefined, 'only partitions are trimmed')
    const { end, tables } = stripe.machine
    if (position > end) throw new PlatformError(ERROR_CODES.offsetOutOfRange, `log ${log} ends at ${end}, before ${position}`)
    if (position > tables.trim.position) await stripe.trim(position)
  }

  async packedAt(log: LogId, timeMs: number): Promise<Position | undefined> {
    const { table } = this.#deps
    const machine = table.get(log)?.machine
    if (machine === undefined || machine.oldest === machine.end || table.describe(log)?.partition === undefined) return undefined
    return await this.#searchesOf(machine).packedAt(machine.log, timeMs)
  }

  async endOfMatching(log: LogId, filter: string): Promise<Position | undefined> {
    const machine = this.#deps.table.get(log)?.machine
    return machine && (await this.#matchingEndOf(machine, filter).get())
  }

  #matchingEndOf(machine: StripeMachine, filter: string): MatchingEnd {
    let ends = this.#matchingEnds.get(machine)
    const known = ends?.get(filter)
    if (known !== undefined) return known
    if (ends === undefined || ends.size >= FILTERS_MAX) ends = new Map()
    const end = new MatchingEnd(machine, this.#deps.clock, filter, (range) =>
      this.#searchesOf(machine).lastMatch(machine.log, filter, range),
    )
    this.#matchingEnds.set(machine, ends.set(filter, end))
    return end
  }

  #searchesOf(machine: StripeMachine): LogSearches {
    const { cluster, searches } = this.#deps
    return machine.isPartial && cluster !== undefined ? cluster.reads : searches
  }
}
