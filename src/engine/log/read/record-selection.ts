// SPDX-License-Identifier: Apache-2.0
// Selects records from batches with a common base position, and merges them in log order.

import { must } from '#base/assert'
import { Heap } from '#base/collection/heap'
import type { Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { hasKey } from '#contract/record/record-fields'
import type { FilterSet } from './filter-set.ts'

/**
 * Selects the records in [from, to) whose topic matches, optionally restricted to `positions` and `key`. A packed record is selected
 * whole if any of its positions is, and for any key, because its keys are in its payload.
 */
export interface RecordQuery {
  readonly filters: FilterSet
  readonly from: Position
  readonly to: Position
  readonly positions?: ReadonlySet<Position>
  readonly key?: Buffer
}

/** One input of a merge, positioned at a selected record. */
class MergeInput {
  readonly batch: RecordBatch
  readonly cursor = new RecordCursor()
  readonly #query: RecordQuery
  readonly #topicWanted: readonly boolean[]

  constructor(batch: RecordBatch, query: RecordQuery) {
    this.batch = batch
    this.#query = query
    this.#topicWanted = batch.topics.map((topic) => query.filters.matches(topic))
    this.cursor.reset(batch)
  }

  /** Moves to the next wanted record; false at the end. */
  advance(): boolean {
    const { from, to, positions, key } = this.#query
    while (this.cursor.next()) {
      const { position, count } = this.cursor
      if (position >= to) return false
      if (position + count <= from || this.#topicWanted[this.cursor.topic] !== true) continue
      if (positions !== undefined && !hasAny(positions, position, count)) continue
      if (key === undefined || this.#hasKey(key)) return true
    }
    return false
  }

  #hasKey(key: Buffer): boolean {
    const { attributes, keyStart, keyEnd } = this.cursor
    if (attributes & ATTRIBUTE.packed) return true
    return hasKey(attributes) && key.compare(this.batch.bytes, keyStart, keyEnd) === 0
  }
}

export class RecordSelection {
  readonly #builder = new RecordBatchBuilder()

  /**
   * The wanted records of `sources`, which all have the same base position, as one batch; undefined when there are none. A single batch of which
   * everything is wanted is returned itself. `end`: position after the last record of the sources, when it is known.
   */
  select(sources: readonly RecordBatch[], query: RecordQuery, end: Position | undefined): RecordBatch | undefined {
    const first = sources[0]
    if (first === undefined) return undefined
    if (sources.length === 1) {
      if (!first.topics.some((topic) => query.filters.matches(topic))) return undefined
      if (isWhollyWanted(first, query, end)) return first
    }
    const heads = new Heap<MergeInput>((a, b) => a.cursor.position < b.cursor.position)
    for (const source of sources) {
      const head = new MergeInput(source, query)
      if (head.advance()) heads.push(head)
    }
    for (let head = heads.pop(); head !== undefined; head = heads.pop())
      if (this.#copyUpTo(heads.peek()?.cursor.position ?? Number.POSITIVE_INFINITY, head)) heads.push(head)
    if (this.#builder.recordCount === 0) return undefined
    const selected = this.#builder.build()
    selected.stamp(first.basePosition, first.appendTimeMs, first.term)
    return selected
  }

  /** Copies the selected records of `head` before `bound`, where another source continues. False when `head` is exhausted. */
  #copyUpTo(bound: Position, head: MergeInput): boolean {
    const { batch, cursor } = head
    do {
      const topic = this.#builder.topic(must(batch.topics[cursor.topic], 'a record has a topic of its batch'))
      this.#builder.copy(batch, cursor, topic, batch.basePosition)
      if (!head.advance()) return false
    } while (cursor.position < bound)
    return true
  }
}

function hasAny(positions: ReadonlySet<Position>, first: Position, count: number): boolean {
  if (count === 1) return positions.has(first)
  for (const position of positions) if (position >= first && position < first + count) return true
  return false
}

function isWhollyWanted(batch: RecordBatch, query: RecordQuery, end: Position | undefined): boolean {
  if (query.positions !== undefined || query.key !== undefined) return false
  if (batch.basePosition < query.from && !(batch.hasPacked && firstRecordOf(batch).end > query.from)) return false
  if ((end ?? endOf(batch)) > query.to) return false
  return batch.topics.every((topic) => query.filters.matches(topic))
}

/** The position range of the first record, which in a sparse batch can start after the base position. */
export function firstRecordOf(batch: RecordBatch): { readonly position: Position; readonly end: Position } {
  const cursor = new RecordCursor()
  cursor.reset(batch)
  cursor.next()
  return { position: cursor.position, end: cursor.position + cursor.count }
}

/** The position after the last record. Scans the batch, because it may be sparse. */
export function endOf(batch: RecordBatch): Position {
  const cursor = new RecordCursor()
  cursor.reset(batch)
  let end = batch.basePosition
  while (cursor.next()) end = cursor.position + cursor.count
  return end
}
