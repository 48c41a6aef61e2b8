// SPDX-License-Identifier: Apache-2.0
// The logs that are partitions of a topic, and what is asked by those who address a log by itself.
import { assert } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId, PartitionName, Position } from '#contract/client/engine-client'
import type { LogPlace, PartitionClient, PartitionKeeping } from '#contract/client/partition-client'
import type { EngineCluster } from '../../cluster/engine-cluster.ts'
import type { LogTable } from '../log-table.ts'
import type { OwnLogs } from '../own-logs.ts'
import type { LogGrowth } from './log-growth.ts'
import type { PartitionCare } from './partition-care.ts'
import { nameOfPartition, partitionNamed } from './partition-name.ts'

export interface PartitionsParts {
  readonly node: NodeId
  readonly table: LogTable
  readonly logs: OwnLogs
  /** Undefined for an engine on its own. */
  readonly cluster: EngineCluster | undefined
  readonly growth: LogGrowth
  readonly care: PartitionCare
}

export class Partitions implements PartitionClient {
  readonly #parts: PartitionsParts
  /** Creations that are under way, by the name in the catalogue. */
  readonly #creations = new Map<string, Promise<LogId>>()

  constructor(parts: PartitionsParts) {
    this.#parts = parts
  }

  find(partition: PartitionName): LogId | undefined {
    return this.#parts.table.partitionOf(partition)
  }

  create(partition: PartitionName, replicas: number | undefined): Promise<LogId> {
    const name = nameOfPartition(partition)
    assert(partitionNamed(name) !== undefined, 'a partition has a topic, an index, and a topic id of 32 hexadecimal digits')
    let creation = this.#creations.get(name)
    if (creation === undefined) {
      creation = this.#parts.logs.createPartition(partition, replicas).finally(() => this.#creations.delete(name))
      this.#creations.set(name, creation)
    }
    return creation
  }

  async remove(partition: PartitionName): Promise<void> {
    const name = nameOfPartition(partition)
    await Promise.allSettled([this.#creations.get(name)])
    // Another node may have made it a moment ago.
    if (this.find(partition) === undefined) await this.catchUp([])
    await this.#parts.logs.remove('segment', name)
  }

  keepBy(keeping: (partition: PartitionName) => PartitionKeeping | undefined): void {
    this.#parts.care.keepBy(keeping)
  }

  placeOf(log: LogId): LogPlace {
    const { cluster, node, table } = this.#parts
    if (table.get(log) === undefined) return { leader: undefined, replicas: [] }
    return cluster?.has(log) === true ? cluster.placeOf(log) : { leader: node, replicas: [node] }
  }

  /** How many nodes are to vote in the log of a partition. Undefined for other logs, and for one that was made while its node was alone. */
  replicasOf(log: LogId): number | undefined {
    return this.#parts.table.describe(log)?.partition && this.#parts.logs.replicasOf(log)
  }

  bytesOf(log: LogId): number {
    return this.#parts.care.bytesOf(log)
  }

  async catchUp(logs: readonly LogId[]): Promise<void> {
    await this.#parts.cluster?.requireCaughtUp(logs)
  }

  follow(grown: (log: LogId) => void): void {
    this.#parts.growth.follow(grown)
  }

  async trim(_log: LogId, _position: Position): Promise<void> {
    throw new PlatformError(ERROR_CODES.notReady, 'logs cannot be trimmed yet')
  }

  async packedAt(_log: LogId, _timeMs: number): Promise<Position | undefined> {
    throw new PlatformError(ERROR_CODES.notReady, 'logs cannot be searched by the time of publishers yet')
  }

  async endOfMatching(_log: LogId, _filter: string): Promise<Position | undefined> {
    throw new PlatformError(ERROR_CODES.notReady, 'logs cannot be searched for the last matching record yet')
  }
}
