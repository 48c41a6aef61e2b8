// SPDX-License-Identifier: Apache-2.0
// Walks a log's chunks as they become due. They do so in the order of their positions, so the store is not read again until the first
// one that was left is due.
import type { Position } from '#contract/client/engine-client'
import type { Chunk } from '../store/key-layout.ts'
import type { StoredLog } from '../store/stored-log.ts'

const CHUNKS_STEP = 64

/** Valid until a snapshot or a backfill replaces the log's records. */
export class DueChunks {
  readonly #log: Pick<StoredLog, 'chunks'>
  #doneTo: Position = 0
  /** The first chunk that was not due. It may have been removed since. */
  #next: Chunk | undefined

  constructor(log: Pick<StoredLog, 'chunks'>) {
    this.#log = log
  }

  /** Visits the next chunks within [from, to) that are due, and resolves with whether more may follow. A failed visit is repeated. */
  async step(
    from: Position,
    to: Position,
    isDue: (chunk: Chunk) => boolean,
    visit: (due: readonly Chunk[]) => Promise<void>,
  ): Promise<boolean> {
    const isReady = (chunk: Chunk): boolean => chunk.end <= to && isDue(chunk)
    if (this.#next !== undefined && this.#next.base >= from && !isReady(this.#next)) return false
    const chunks = await this.#log.chunks(Math.max(this.#doneTo, from), to, CHUNKS_STEP)
    const due = chunks.filter(isReady)
    if (due.length > 0) await visit(due)
    this.#doneTo = due.at(-1)?.end ?? this.#doneTo
    this.#next = chunks.find(({ base }) => base >= this.#doneTo)
    return due.length === CHUNKS_STEP
  }
}
