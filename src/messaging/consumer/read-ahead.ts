// SPDX-License-Identifier: Apache-2.0
// Read-ahead for one consumer. The cost of a read grows with its filter count, especially on a remote node. A consumer with thousands
// of filters therefore reads larger pages and caches what its client cannot accept yet.
import type { LogId, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { ShardStore } from '../directory/shard-store.ts'

/** Up to this many filters there is no read-ahead. */
const FEW_FILTERS_MAX = 256
const BYTES_PER_FILTER = 64
const PAGE_BYTES_MAX = 1024 * 1024
/** Maximum logs with a cached page. */
const CACHED_PAGES_MAX = 8

interface CachedPage {
  readonly filters: readonly string[]
  readonly page: ReadResult
}

export class ReadAhead {
  readonly #store: Pick<ShardStore, 'read'>
  readonly #cache = new Map<LogId, CachedPage>()

  constructor(store: Pick<ShardStore, 'read'>) {
    this.#store = store
  }

  /** A cached page may contain records before `request.from`. */
  read(request: ReadRequest): Promise<ReadResult> {
    const { log, filters, bytesMax } = request
    const cached = this.#cache.get(log)
    this.#cache.delete(log)
    if (cached?.filters === filters) return Promise.resolve(cached.page)
    if (!this.#shouldCache(filters)) return this.#store.read(request)
    const { recordsMax: _, ...unlimited } = request
    return this.#store.read({ ...unlimited, bytesMax: Math.max(bytesMax, Math.min(filters.length * BYTES_PER_FILTER, PAGE_BYTES_MAX)) })
  }

  /** Caches the page from `batchIndex` on, where the next read of the log starts. */
  keep(log: LogId, filters: readonly string[], page: ReadResult, batchIndex: number): void {
    if (this.#shouldCache(filters)) this.#cache.set(log, { filters, page: { ...page, batches: page.batches.slice(batchIndex) } })
  }

  /** Discards the cached page of a log. */
  forget(log: LogId): void {
    this.#cache.delete(log)
  }

  #shouldCache(filters: readonly string[]): boolean {
    return filters.length > FEW_FILTERS_MAX && this.#cache.size < CACHED_PAGES_MAX
  }
}
