// SPDX-License-Identifier: Apache-2.0
// Keeps clients connected while their backlog is unreadable because an archive or the replicas are down, or a record is lost or corrupt.
// They can still publish and receive from other logs. The engine reports the cause.

import { sleep } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Extent, LogDescription, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { ShardStore } from '../directory/shard-store.ts'
import type { ConsumedStore } from './consumer.ts'

const PAUSE_MS = 1_000

type Store = ConsumedStore & Pick<ShardStore, 'fetch' | 'isUnavailable' | 'isExternal'>

/** Turns such a failure into an empty result after a pause, so that the reader retries with its current filters. */
export class RetryingReads implements ConsumedStore {
  readonly lineage: Store['lineage']
  readonly #store: Store
  readonly #clock: Pick<Clock, 'after'>
  /** The logs in which a fetch has met a lost or corrupt record. */
  readonly #corrupt = new Set<LogId>()

  constructor(store: Store, clock: Pick<Clock, 'after'>) {
    this.lineage = store.lineage
    this.#store = store
    this.#clock = clock
  }

  read(request: ReadRequest): Promise<ReadResult> {
    const { from } = request
    return this.#store.read(request).catch((error: unknown) => this.#pause(error, { batches: [], next: from, atEnd: false, from }))
  }

  /** Undefined when the records are temporarily unavailable. */
  fetch(log: LogId, positions: readonly Position[]): Promise<readonly RecordBatch[] | undefined> {
    return this.#store.fetch(log, positions).catch((error: unknown) => {
      if (isPlatformError(error, ERROR_CODES.dataDamaged)) this.#corrupt.add(log)
      return this.#pause(error, undefined)
    })
  }

  isUnavailable(log: LogId): boolean {
    return this.#store.isUnavailable(log)
  }

  /** Whether a failed fetch may keep failing for much longer than an election. */
  mayStayUnreadable(log: LogId): boolean {
    return this.#store.isExternal(log) || this.#corrupt.has(log)
  }

  extent(log: LogId): Extent {
    return this.#store.extent(log)
  }

  describe(log: LogId): LogDescription | undefined {
    return this.#store.describe(log)
  }

  async #pause<Result>(error: unknown, result: Result): Promise<Result> {
    if (!isPlatformError(error) || (error.code !== ERROR_CODES.notReady && error.code !== ERROR_CODES.dataDamaged)) throw error
    await sleep(this.#clock, PAUSE_MS)
    return result
  }
}
