// SPDX-License-Identifier: Apache-2.0
// The reads of one consumer. A read costs in proportion to its filters, above all when another node is asked: so a consumer with thousands of them reads in proportion
// too, however little its client takes at a time, and keeps the rest for the next time (D-518).
import type { LogId, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { ShardStore } from '../directory/shard-store.ts'

/** With so many filters, a consumer reads what it has room for and keeps nothing. */
const FEW_FILTERS_MAX = 256
const BYTES_OF_FILTER = 64
const PAGE_BYTES_MAX = 1024 * 1024
/** Logs of which the rest of a page is kept. */
const RESTS_MAX = 8

interface Rest {
  readonly filters: readonly string[]
  readonly page: ReadResult
}

export class Pages {
  readonly #store: Pick<ShardStore, 'read'>
  readonly #rests = new Map<LogId, Rest>()

  constructor(store: Pick<ShardStore, 'read'>) {
    this.#store = store
  }

  /** A rest may have records before `request.from`. */
  read(request: ReadRequest): Promise<ReadResult> {
    const { log, filters, bytesMax } = request
    const rest = this.#rests.get(log)
    this.#rests.delete(log)
    if (rest?.filters === filters) return Promise.resolve(rest.page)
    if (!this.#keeps(filters)) return this.#store.read(request)
    const { recordsMax: _, ...unlimited } = request
    return this.#store.read({ ...unlimited, bytesMax: Math.max(bytesMax, Math.min(filters.length * BYTES_OF_FILTER, PAGE_BYTES_MAX)) })
  }

  /** The consumer has stopped in the batch with this index, and its next read of the log begins there. */
  keep(log: LogId, filters: readonly string[], page: ReadResult, batchIndex: number): void {
    if (this.#keeps(filters)) this.#rests.set(log, { filters, page: { ...page, batches: page.batches.slice(batchIndex) } })
  }

  /** The consumer has left the place at which it stopped in the log. */
  forget(log: LogId): void {
    this.#rests.delete(log)
  }

  #keeps(filters: readonly string[]): boolean {
    return filters.length > FEW_FILTERS_MAX && this.#rests.size < RESTS_MAX
  }
}
