// SPDX-License-Identifier: Apache-2.0
// A page cache for the indexes of closed segments. Readers are sequential, so they soon need the following rows.
import { must } from '#base/assert'
import { unpinned } from '#base/binary/unpinned'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Segment } from '../segment.ts'
import type { SegmentRange } from './group-entries.ts'
import { repairPages } from './index-repair.ts'
import { isPageValid, type PageLocation, pageOf, ROW_BYTES, type StoredGroup } from './segment-index.ts'

/** 4 KiB each. */
const CACHED_PAGES_MAX = 256

/** Rows of consecutive entries. */
export interface Rows {
  readonly bytes: Buffer
  /** Offset of the requested row in `bytes`. */
  readonly at: number
  /** Rows from there on. */
  readonly count: number
}

export class IndexPages {
  /** By segment and offset, the oldest first. */
  readonly #cache = new Map<string, Buffer>()
  readonly #repairs = new Map<string, Promise<boolean>>()
  hits = 0
  misses = 0

  /** The row of an entry, and those after it in the same page. The segment is pinned. Rejects with dataDamaged. */
  async rows({ segment, stored }: SegmentRange, index: number): Promise<Rows> {
    const row = index - stored.first
    const location = pageOf(stored, row)
    const bytes = await this.#page(segment, stored, location)
    const at = (row - location.rowsBefore) * ROW_BYTES
    return { bytes, at, count: Math.floor((bytes.length - at) / ROW_BYTES) }
  }

  /** Rebuilds the pages of a group, once for all who wait for them. Resolves with whether it could. */
  repair(segment: Segment, stored: StoredGroup): Promise<boolean> {
    const key = `${segment.base}:${stored.group}`
    const repair = this.#repairs.get(key) ?? repairPages(segment, stored).finally(() => this.#repairs.delete(key))
    this.#repairs.set(key, repair)
    return repair
  }

  async #page(segment: Segment, stored: StoredGroup, { offset, bytes: length }: PageLocation): Promise<Buffer> {
    const key = `${segment.base}:${offset}`
    const cached = this.#cache.get(key)
    if (cached !== undefined) {
      this.hits++
      return cached
    }
    this.misses++
    const read = async (): Promise<Buffer | undefined> => {
      const bytes = await must(segment.index, 'a closed segment has an index').read(offset, length)
      return bytes.length === length && isPageValid(bytes, segment.base, offset) ? unpinned(bytes) : undefined
    }
    const page = (await read()) ?? ((await this.repair(segment, stored)) ? await read() : undefined)
    if (page === undefined)
      throw new PlatformError(
        ERROR_CODES.dataDamaged,
        `${segment.fullPath}: its index is corrupt at byte ${offset}, and cannot be rebuilt because the file is corrupt too. Check the disk.`,
        { detail: { path: segment.indexPath, offset } },
      )
    this.#cache.set(key, page)
    if (this.#cache.size > CACHED_PAGES_MAX) this.#cache.delete(must(this.#cache.keys().next().value, 'what is too large has a first key'))
    return page
  }
}
