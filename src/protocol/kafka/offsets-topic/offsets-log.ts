// SPDX-License-Identifier: Apache-2.0
// A compacted log in memory, with the latest record of every committed offset and membership.
//
// Offsets start at the current time in microseconds. A log that is built later, on any broker, therefore lies above an earlier one: its
// consumer gets the whole state again, and Burrow, which orders commits by their offset here, sees none go back.
import { inTurns } from '#base/async/turns'
import { partitionPoint } from '#base/collection/binary-search'
import type { Clock } from '#base/port/clock'
import type { GroupRow } from './record-format.ts'

export interface OffsetRecord {
  readonly offset: number
  readonly timeMs: number
  readonly group: string
  readonly row: GroupRow
  readonly isTombstone: boolean
  isReplaced: boolean
}

export const OFFSETS_PER_MS = 1000
const TOMBSTONE_MS = 600_000

export class OffsetsLog {
  readonly #clock: Clock
  /** The latest records that are not tombstones, by group and `keyOf`. */
  readonly #groups = new Map<string, Map<string, OffsetRecord>>()
  #records: OffsetRecord[] = []
  #compactedLength = 0
  #end: number

  constructor(clock: Clock) {
    this.#clock = clock
    this.#end = Math.floor(clock.realtime()) * OFFSETS_PER_MS
  }

  get end(): number {
    return this.#end
  }

  /** Appends the rows that have changed, and tombstones for the group's other records. One call at a time. */
  async replace(group: string, rows: readonly GroupRow[]): Promise<void> {
    const before = this.#groups.get(group) ?? new Map<string, OffsetRecord>()
    const after = new Map<string, OffsetRecord>()
    await inTurns(this.#clock, rows, (row) => {
      const key = keyOf(row)
      const known = before.get(key) ?? after.get(key)
      before.delete(key)
      after.set(key, known !== undefined && isSame(known.row, row) ? known : this.#append(group, row, known, false))
    })
    await inTurns(this.#clock, before.values(), (known) => void this.#append(group, known.row, known, true))
    if (after.size === 0) this.#groups.delete(group)
    else this.#groups.set(group, after)
    if (this.#records.length > 2 * this.#compactedLength) this.#compact()
  }

  /** May be iterated while the log changes. */
  *from(offset: number): Generator<OffsetRecord> {
    const records = this.#records
    const first = partitionPoint(0, records.length, (at) => (records[at] as OffsetRecord).offset < offset)
    for (let at = first; at < records.length; at++) if (!records[at]?.isReplaced) yield records[at] as OffsetRecord
  }

  *newestFirst(): Generator<OffsetRecord> {
    const records = this.#records
    for (let at = records.length - 1; at >= 0; at--) if (!records[at]?.isReplaced) yield records[at] as OffsetRecord
  }

  #append(group: string, row: GroupRow, replaced: OffsetRecord | undefined, isTombstone: boolean): OffsetRecord {
    if (replaced !== undefined) replaced.isReplaced = true
    const timeMs = Math.floor(isTombstone || 'members' in row ? this.#clock.realtime() : row.committed.committedAtMs)
    const record = { offset: this.#end++, timeMs, group, row, isTombstone, isReplaced: false }
    this.#records.push(record)
    return record
  }

  #compact(): void {
    const expiredMs = this.#clock.realtime() - TOMBSTONE_MS
    this.#records = this.#records.filter(({ isReplaced, isTombstone, timeMs }) => !isReplaced && !(isTombstone && timeMs < expiredMs))
    this.#compactedLength = this.#records.length
  }
}

const keyOf = (row: GroupRow): string => ('members' in row ? '' : `${row.topic}/${row.partition}`)

const valuesOf = (row: GroupRow): readonly unknown[] =>
  'members' in row ? [row.members] : [row.committed.offset, Math.floor(row.committed.committedAtMs), row.committed.metadata]

function isSame(one: GroupRow, other: GroupRow): boolean {
  const values = valuesOf(one)
  return valuesOf(other).every((value, at) => value === values[at])
}
