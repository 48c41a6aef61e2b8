// SPDX-License-Identifier: Apache-2.0
// Caches the chunks ahead of consumers that read a log in order. A scan of the store costs more than the read that it serves:
// its seek reads a block in every table, and a neighbouring block may hold a whole inline batch.
import { partitionPoint } from '#base/collection/binary-search'
import type { Position } from '#contract/client/engine-client'
import type { Chunk } from '../store/key-layout.ts'

/** A reader's next page is this many times longer, so a reader whose pages are evicted or outdated scans no more than it needs. */
const PAGE_GROWTH = 4
const PAGE_CHUNKS_MAX = 512
/** Roughly the number of concurrent readers of a log. */
const PAGES_PER_LOG_MAX = 8
/** The estimated memory of a chunk. */
const CHUNK_BYTES = { fixed: 200, perTopic: 8 } as const

export interface ChunkSource {
  chunks(from: Position, to: Position, limit: number): Promise<readonly Chunk[]>
}

/** All chunks whose base is in [from, to). */
interface Page {
  readonly from: Position
  readonly to: Position
  readonly chunks: readonly Chunk[]
  readonly rewrites: number
  readonly sizeBytes: number
}

/** Bounds the pages of all logs of a node, and evicts the oldest. */
export class ChunkPageBudget {
  readonly #bytesMax: number
  /** Each page with the set that holds it. */
  readonly #pages = new Map<Page, Set<Page>>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  add(page: Page, owner: Set<Page>): void {
    this.#pages.set(page, owner.add(page))
    this.#bytes += page.sizeBytes
    for (const oldest of this.#pages.keys()) {
      if (this.#bytes <= this.#bytesMax) return
      this.remove(oldest)
    }
  }

  remove(page: Page): void {
    if (this.#pages.get(page)?.delete(page) === true) this.#bytes -= page.sizeBytes
    this.#pages.delete(page)
  }
}

export class ChunkPages {
  readonly #source: ChunkSource
  readonly #rewrites: () => number
  readonly #budget: ChunkPageBudget
  /** Oldest first. */
  readonly #pages = new Set<Page>()

  /** `rewrites` changes whenever a stored chunk has been changed or removed. */
  constructor(source: ChunkSource, rewrites: () => number, budget: ChunkPageBudget) {
    this.#rewrites = rewrites
    this.#source = source
    this.#budget = budget
  }

  /** The result of `source.chunks`. Everything before `to` must be stored. */
  async chunks(from: Position, to: Position, limit: number): Promise<readonly Chunk[]> {
    if (from >= to) return []
    const rewrites = this.#rewrites()
    let previous: Page | undefined
    for (const page of this.#pages) {
      if (page.rewrites !== rewrites) this.#budget.remove(page)
      else if (page.from <= from && from <= page.to) {
        const found = sliceOf(page.chunks, from, to, limit)
        if (found.length === limit || to <= page.to) return found
        previous = page
      }
    }
    const count = Math.max(limit, Math.min(PAGE_CHUNKS_MAX, PAGE_GROWTH * (previous?.chunks.length ?? 0)))
    const chunks = await this.#source.chunks(from, to, count)
    const [oldest] = this.#pages
    const replaced = previous ?? (this.#pages.size < PAGES_PER_LOG_MAX ? undefined : oldest)
    if (replaced !== undefined) this.#budget.remove(replaced)
    const sizeBytes = chunks.reduce<number>((sum, { topicIds }) => sum + sizeOf(topicIds.length), CHUNK_BYTES.fixed)
    const pageTo = chunks.length < count ? to : (chunks.at(-1) as Chunk).end
    this.#budget.add({ from, to: pageTo, chunks, rewrites, sizeBytes }, this.#pages)
    return chunks.slice(0, limit)
  }
}

const sizeOf = (topics: number): number => CHUNK_BYTES.fixed + topics * CHUNK_BYTES.perTopic

function sliceOf(chunks: readonly Chunk[], from: Position, to: Position, limit: number): readonly Chunk[] {
  const indexOf = (position: Position): number => partitionPoint(0, chunks.length, (at) => (chunks[at] as Chunk).base < position)
  const first = indexOf(from)
  return chunks.slice(first, Math.min(first + limit, indexOf(to)))
}
