// SPDX-License-Identifier: Apache-2.0
// Merges records from several sources into log order, without duplicates.
import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'

/** For each topic of a batch, the position before which its records are left out; undefined when none is. */
export type Exclusion = (batch: RecordBatch) => readonly Position[] | undefined

export interface Merged {
  readonly batches: readonly RecordBatch[]
  /** Number of positions excluded. */
  readonly leftOut: number
}

/** A cursor over one input. */
class Source {
  readonly cursor = new RecordCursor()
  /** Undefined at the end. */
  batch: RecordBatch | undefined
  readonly #batches: readonly RecordBatch[]
  readonly #leftOut: Exclusion
  #at = -1
  #before: readonly Position[] | undefined

  constructor(batches: readonly RecordBatch[], leftOut: Exclusion) {
    this.#batches = batches
    this.#leftOut = leftOut
    this.advance()
  }

  get position(): Position {
    return this.batch === undefined ? Number.POSITIVE_INFINITY : this.cursor.position
  }

  get isExcluded(): boolean {
    return this.cursor.position < (this.#before?.[this.cursor.topic] ?? 0)
  }

  advance(): void {
    while (this.batch === undefined || !this.cursor.next()) {
      this.batch = this.#batches[++this.#at]
      if (this.batch === undefined) return
      this.cursor.reset(this.batch)
      this.#before = this.#leftOut(this.batch)
    }
  }
}

/** Merges the records before `to`, preserving append times. Expects a few lists, each in ascending order. */
export function mergeRecords(lists: readonly (readonly RecordBatch[])[], to: Position, leftOut: Exclusion): Merged {
  const sources = lists.map((batches) => new Source(batches, leftOut))
  const builder = new RecordBatchBuilder()
  const batches: RecordBatch[] = []
  let count = 0
  /** Source batch of the records in the builder. */
  let origin: RecordBatch | undefined
  let base: Position = 0
  const close = (): void => {
    if (origin === undefined) return
    const batch = builder.build()
    batch.stamp(base, origin.appendTimeMs, origin.term)
    batches.push(batch)
  }
  for (let done = -1, source = earliest(sources); source?.batch !== undefined && source.position < to; source = earliest(sources)) {
    const { batch, cursor, position } = source
    if (position > done && source.isExcluded) count += cursor.count
    else if (position > done) {
      if (batch !== origin) {
        close()
        origin = batch
        base = position
      }
      builder.copy(batch, cursor, builder.topic(must(batch.topics[cursor.topic], 'a record has a topic of its batch')), base)
    }
    done = Math.max(done, position)
    source.advance()
  }
  close()
  return { batches, leftOut: count }
}

function earliest(sources: readonly Source[]): Source | undefined {
  let found = sources[0]
  for (const source of sources) if (source.position < (found as Source).position) found = source
  return found
}
