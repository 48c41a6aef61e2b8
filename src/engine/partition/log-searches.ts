// SPDX-License-Identifier: Apache-2.0
// Finds positions in local logs by timestamp or topic filter, for this node and for peers without a full replica.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import type { ArchivedSearches } from '../archive/read/archived-searches.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { LogSearches } from '../cluster/remote-reads.ts'
import { lastMatch, type Range } from '../log/search/last-match.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { PartitionRegistry } from './partition-registry.ts'

/** Methods reject with notReady if the replica is partial, lags or is dropped during the search, so that the caller tries another node. */
export class LocalSearches implements LogSearches {
  readonly #clock: Clock
  readonly #table: LogTable
  readonly #registry: PartitionRegistry
  readonly #archived: ArchivedSearches | undefined

  constructor(clock: Clock, table: LogTable, registry: PartitionRegistry, archived: ArchivedSearches | undefined) {
    this.#archived = archived
    this.#clock = clock
    this.#table = table
    this.#registry = registry
  }

  async packedAt(log: LogId, timeMs: number, from: Position = 0): Promise<Position | undefined> {
    const machine = this.#requireFull(log, 0)
    const times = this.#registry.timesOf(machine.log)
    if (times === undefined) throw new PlatformError(ERROR_CODES.notReady, `log ${log} is not open as a partition on this node`)
    const found = await (this.#archived?.packedAt(machine, timeMs, from, (ms) => times.find(ms, from)) ?? times.find(timeMs, from))
    this.#requireFull(log, 0)
    return found
  }

  async lastMatch(log: LogId, filter: string, range: Range): Promise<Position | undefined> {
    const machine = this.#requireFull(log, range.to)
    const local = await lastMatch(machine, this.#clock, filter, range)
    const found = this.#archived === undefined ? local : await this.#archived.lastMatch(machine, filter, range, local)
    this.#requireFull(log, range.to)
    return found
  }

  #requireFull(log: LogId, end: Position): StripeMachine {
    const machine = this.#table.serving(log)?.machine
    if (machine !== undefined && !machine.isPartial && machine.end >= end) return machine
    throw new PlatformError(ERROR_CODES.notReady, `this node does not have all records of log ${log}`)
  }
}
