// SPDX-License-Identifier: Apache-2.0
// Locates one group's entries. Those in the active segment are indexed individually in memory. Each closed segment is one range, whose
// rows are in its index file. Memory thus grows with segments rather than entries, and terms still need no disk read.
import { assert, must } from '#base/assert'
import { partitionPoint } from '#base/collection/binary-search'
import type { LogIndex, Term } from '../../../core/message.ts'
import { type LogPosition, RECORD } from '../frame.ts'
import type { Segment } from '../segment.ts'
import { EntryIndex } from './entry-index.ts'
import { type IndexSource, ROW_BYTES, type StoredGroup, termAt, writeRow } from './segment-index.ts'

/** Estimated memory per range. */
const RANGE_BYTES = 200

/** The entries [first, last] of a group in a closed segment. The index of the segment may have more. */
export interface SegmentRange {
  readonly segment: Segment
  readonly stored: StoredGroup
  first: LogIndex
  last: LogIndex
}

export class GroupEntries {
  /** Entries of closed segments: ascending, dense, and followed by those of `recent`. */
  #ranges: SegmentRange[] = []
  /** Entries of the active segment. */
  readonly recent = new EntryIndex()
  #base: LogIndex = 0

  /** The index before the first entry. */
  get base(): LogIndex {
    return this.#base
  }

  /** Index of the last entry; equal to `base` when there is none. */
  get last(): LogIndex {
    return this.recent.last
  }

  has(index: LogIndex): boolean {
    return index > this.#base && index <= this.last
  }

  term(index: LogIndex): Term {
    assert(this.has(index), 'only entries that are held are looked up')
    if (index > this.recent.base) return this.recent.term(index)
    return termAt(must(this.#ranges[this.#rangeAt(index)], 'an entry that is not recent is in a range').stored.terms, index)
  }

  /** Discards all entries. The next one is base + 1. */
  reset(base: LogIndex): void {
    this.#ranges = []
    this.recent.reset(base)
    this.#base = base
  }

  append(kind: number, term: Term, position: LogPosition, length: number, crc: number): void {
    this.recent.append(kind, term, position, length, crc)
  }

  /** Discards `index` and all after it. */
  truncateFrom(index: LogIndex): void {
    if (index <= this.#base) this.reset(index - 1)
    else if (index > this.recent.base) this.recent.truncateFrom(index)
    else {
      while (this.#ranges.length > 0 && (this.#ranges.at(-1) as SegmentRange).first >= index) this.#ranges.pop()
      const end = this.#ranges.at(-1)
      if (end !== undefined) end.last = index - 1
      this.recent.reset(index - 1)
    }
  }

  /** Discards `index` and all before it. */
  dropThrough(index: LogIndex): void {
    if (index <= this.#base) return
    if (index >= this.last) {
      this.reset(index)
      return
    }
    this.#base = index
    this.#ranges.splice(
      0,
      partitionPoint(0, this.#ranges.length, (at) => (this.#ranges[at] as SegmentRange).last <= index),
    )
    const begin = this.#ranges[0]
    if (begin !== undefined) begin.first = Math.max(begin.first, index + 1)
    this.recent.dropThrough(index)
  }

  /** The membership changes among the entries, ascending. */
  confs(): readonly LogIndex[] {
    const closed = this.#ranges.flatMap(({ stored, first, last }) => stored.confs.filter((index) => index >= first && index <= last))
    return [...closed, ...this.recent.indexesOf(RECORD.entryConf)]
  }

  /** A position in the first entry's segment, at or before that entry. Undefined if there are no entries. */
  firstPosition(): LogPosition | undefined {
    const begin = this.#ranges[0]
    if (begin !== undefined) return begin.segment.base
    return this.recent.last > this.recent.base ? this.recent.position(this.recent.base + 1) : undefined
  }

  /** The last entry before the segment boundary `position`, or `base` if there is none. */
  lastBefore(position: LogPosition): LogIndex {
    const recent = this.recent.lastBefore(position)
    if (recent > this.recent.base) return recent
    return this.#ranges[this.#rangesBefore(position) - 1]?.last ?? this.#base
  }

  /** The first ranges that overlap [from, to). */
  ranges(from: LogIndex, to: LogIndex, countMax = Number.POSITIVE_INFINITY): readonly SegmentRange[] {
    if (from > this.recent.base || this.#ranges.length === 0) return []
    const found: SegmentRange[] = []
    for (let at = this.#rangeAt(from); at < this.#ranges.length && found.length < countMax; at++) {
      const range = this.#ranges[at] as SegmentRange
      if (range.first >= to) break
      found.push(range)
    }
    return found
  }

  get memoryBytes(): number {
    return this.recent.memoryBytes + RANGE_BYTES * this.#ranges.length
  }

  rangeIn(segment: Segment): SegmentRange | undefined {
    const range = this.#ranges[this.#rangesBefore(segment.base)]
    return range?.segment === segment ? range : undefined
  }

  /** Describes the recent entries for the index of their segment, which starts at `base`. */
  describe(base: LogPosition): Omit<IndexSource, 'group'> {
    const { recent } = this
    const first = recent.base + 1
    return {
      last: recent.last,
      first,
      count: recent.last - recent.base,
      terms: recent.termStarts(),
      confs: recent.indexesOf(RECORD.entryConf),
      writeRows: (into, from, row, count) => {
        for (let index = first + row, at = from; index < first + row + count; index++, at += ROW_BYTES)
          writeRow(into, at, recent.position(index) - base, recent.length(index), recent.crc(index), recent.kind(index))
      },
    }
  }

  /** Adds the group's entries from a closed segment's index: during recovery, or in place of the recent entries after a roll. */
  adopt(segment: Segment, stored: StoredGroup): void {
    const { first, count, last } = stored
    if (count > 0) {
      if (first > this.last + 1) this.reset(first - 1)
      else this.truncateFrom(first)
      this.#ranges.push({ segment, stored, first, last: first + count - 1 })
      this.recent.reset(first + count - 1)
    }
    if (last < this.last) this.truncateFrom(last + 1)
    else if (last > this.last) this.reset(last)
  }

  /** The number of ranges whose segments begin before `position`. */
  #rangesBefore(position: LogPosition): number {
    return partitionPoint(0, this.#ranges.length, (at) => (this.#ranges[at] as SegmentRange).segment.base < position)
  }

  /** The array position of the range that contains `index`. */
  #rangeAt(index: LogIndex): number {
    return partitionPoint(1, this.#ranges.length, (at) => (this.#ranges[at] as SegmentRange).first <= index) - 1
  }
}
