// SPDX-License-Identifier: Apache-2.0
// Caches the chunks in which recent reads stopped, which saves a resuming reader one store lookup per page.
import type { Position } from '#contract/client/engine-client'
import type { Chunk } from '../store/key-layout.ts'

/** Roughly the number of concurrent readers of a log. */
const CHUNKS_MAX = 16

/** A cached chunk's topics and size may be stale. Its boundaries change only with a snapshot or a backfill, which clears the cache. */
export class RecentChunks {
  #chunks: Chunk[] = []
  #next = 0

  add(chunk: Chunk): void {
    if (this.at(chunk.base) !== undefined) return
    this.#chunks[this.#next] = chunk
    this.#next = (this.#next + 1) % CHUNKS_MAX
  }

  clear(): void {
    this.#chunks = []
    this.#next = 0
  }

  at(position: Position): Chunk | undefined {
    for (const chunk of this.#chunks) if (chunk.base <= position && position < chunk.end) return chunk
    return undefined
  }
}
