// SPDX-License-Identifier: Apache-2.0
// The in-memory view of a log: each group's hard state, start and entry locations. Writing and recovery both apply encoded frames to
// it through the same code, so they cannot disagree.
import { assert, must } from '#base/assert'
import { readUint64 } from '#base/binary/bytes'
import { type ConfState, type GroupId, HARD_STATE_NONE, type LogIndex, type LogStart, START_NONE, type Term } from '../../core/message.ts'
import type { GroupWrite, LogCorruption, LogPressure, LogScrub, RecoveredGroup } from '../../log-store.ts'
import {
  CONF_FIXED_BYTES,
  entryKindOf,
  FRAME,
  FRAME_AT,
  FRAME_HEADER_BYTES,
  type LogPosition,
  RECORD,
  RECORD_AT,
  RECORD_BYTES,
} from './frame.ts'
import { GroupEntries } from './index/group-entries.ts'
import { decodeIndexHead, encodeIndex, type StoredGroup } from './index/segment-index.ts'
import type { Segment } from './segment.ts'

/** A recovered group without its membership entries, which must be read from the files. */
export type RecoveredLog = Omit<RecoveredGroup, 'confEntries'>

export class GroupLog {
  readonly group: GroupId
  readonly entries = new GroupEntries()
  hardState = HARD_STATE_NONE
  start = START_NONE
  /** False while the group's first write is in flight. */
  isWritten = false
  /** The number of the last batch that named this group, to detect duplicates within a batch. */
  turn = 0

  constructor(group: GroupId) {
    this.group = group
  }

  term(index: LogIndex): Term | undefined {
    if (index === this.start.index) return this.start.term
    return this.entries.has(index) ? this.entries.term(index) : undefined
  }

  /** A start inside the log, of the same term there, is a compaction; any other replaces the log (Raft section 7). */
  keepsEntries(start: LogStart): boolean {
    return this.term(start.index) === start.term
  }
}

export class GroupTable {
  readonly #groups = new Map<GroupId, GroupLog>()
  #turn = 0
  /** Position of the first segment that is needed. */
  #first: LogPosition = 0

  get first(): LogPosition {
    return this.#first
  }

  get(group: GroupId): GroupLog | undefined {
    return this.#groups.get(group)
  }

  /** Whether the entries after the start of this write stay. */
  readonly keeps = ({ group, start }: GroupWrite): boolean => start !== undefined && this.#groups.get(group)?.keepsEntries(start) === true

  /** Asserts that a batch names each group once and leaves no gap in its log. */
  check(writes: readonly GroupWrite[]): void {
    const turn = ++this.#turn
    for (const { group, entries, hardState, start, dropped } of writes) {
      assert(!dropped || (entries.length === 0 && hardState === undefined && start === undefined), 'a group is dropped and nothing else')
      const log = this.#obtain(group)
      assert(log.turn !== turn, 'a batch names each group once')
      log.turn = turn
      let low = log.start.index
      let last = log.entries.last
      if (start !== undefined) {
        assert(start.index >= low, 'the start of a log never goes back')
        low = start.index
        if (last < low || !log.keepsEntries(start)) last = low
      }
      for (const { index } of entries) {
        assert(index > low && index <= last + 1, `entries of group ${group} follow on the log without a gap`)
        low = index
        last = index
      }
    }
  }

  /** Applies a frame. `head` is its header, table and non-entry data. */
  apply(head: Buffer): void {
    const records = head.readUInt32BE(FRAME_AT.records)
    const position = readUint64(head, FRAME_AT.position)
    let dataAt = FRAME_HEADER_BYTES + records * RECORD_BYTES
    for (let record = 0, at = FRAME_HEADER_BYTES; record < records; record++, at += RECORD_BYTES) {
      this.#applyRecord(head, at, position, dataAt)
      dataAt += head.readUInt32BE(at + RECORD_AT.length)
    }
    if (head.readUInt8(FRAME_AT.kind) === FRAME.opening) this.#dropUnnamed(head, records)
  }

  /** Indexes of earlier segments may list groups that have been dropped since. */
  #dropUnnamed(opening: Buffer, records: number): void {
    const named = new Set<GroupId>()
    for (let record = 0, at = FRAME_HEADER_BYTES; record < records; record++, at += RECORD_BYTES)
      named.add(opening.readUInt32BE(at + RECORD_AT.group))
    for (const group of this.#groups.keys()) if (!named.has(group)) this.#groups.delete(group)
  }

  /** The content of an opening frame, ordered by group id. It omits groups whose first write is still in flight and may be lost. */
  state(): readonly GroupWrite[] {
    const written = this.#sorted().filter(({ isWritten }) => isWritten)
    return written.map(({ group, hardState, start }) => ({ group, entries: [], hardState, start }))
  }

  /** Encodes the index of the active segment before it is closed. `chain` is the crc of its last frame. */
  encodeIndex({ base, size, headerCrc }: Segment, chain: number, pause: () => Promise<void>): Promise<Buffer> {
    return encodeIndex(
      { base, size, headerCrc, chain },
      this.#sorted()
        .filter(({ entries }) => entries.last > 0)
        .map(({ group, entries }) => ({ group, ...entries.describe(base) })),
      pause,
    )
  }

  /** Loads the head of a closed segment's index. Returns false, changing nothing, if it does not match the segment. */
  adopt(segment: Segment, head: Buffer, chain: number): boolean {
    const { base, size, headerCrc } = segment
    const groups = decodeIndexHead(head, { base, size, headerCrc, chain }, segment.indexSize)
    if (groups === undefined) return false
    // A group that the index omits was dropped or empty. If its id is in use again, it must not inherit entries of earlier segments.
    const listed = new Set(groups.map(({ group }) => group))
    for (const { group, entries } of this.#groups.values()) if (entries.last > 0 && !listed.has(group)) entries.reset(0)
    this.#load(segment, groups, chain)
    return true
  }

  /** Loads an index that was just encoded. */
  adoptNew(segment: Segment, index: Buffer, chain: number): void {
    const { base, size, headerCrc } = segment
    const groups = decodeIndexHead(index, { base, size, headerCrc, chain })
    this.#load(segment, must(groups, 'an index that was just made is right'), chain)
  }

  #load(segment: Segment, groups: readonly StoredGroup[], chain: number): void {
    segment.endCrc = chain
    for (const stored of groups) this.#obtain(stored.group).entries.adopt(segment, stored)
  }

  /** Finishes recovery. Returns the groups, or a description of missing entries. */
  settle(): readonly RecoveredLog[] | string {
    const recovered: RecoveredLog[] = []
    for (const { group, hardState, start, entries } of this.#sorted()) {
      if (entries.base < start.index) entries.dropThrough(start.index)
      if (entries.base > start.index) return `entries ${start.index + 1} to ${entries.base} of group ${group} are missing`
      recovered.push({ group, hardState, start, lastIndex: entries.last })
    }
    return recovered
  }

  /** Position of the oldest entry that is needed; Infinity when there is none. */
  oldest(): LogPosition {
    let oldest = Number.POSITIVE_INFINITY
    for (const { entries } of this.#groups.values()) oldest = Math.min(oldest, entries.firstPosition() ?? oldest)
    return oldest
  }

  /** The groups with entries before `position`, and the last of those entries. */
  holders(position: LogPosition): LogPressure['holders'] {
    const holders: { group: GroupId; compactTo: LogIndex }[] = []
    for (const { group, entries } of this.#sorted()) {
      const compactTo = entries.lastBefore(position)
      if (compactTo > entries.base) holders.push({ group, compactTo })
    }
    return holders
  }

  /** Estimated size of the entry indexes. */
  get memoryBytes(): number {
    let bytes = 0
    for (const { entries } of this.#groups.values()) bytes += entries.memoryBytes
    return bytes
  }

  /** The number of entries in the active segment. */
  get recentCount(): number {
    let count = 0
    for (const { entries } of this.#groups.values()) count += entries.last - entries.recent.base
    return count
  }

  /** Each group, and the index after its last entry. */
  ends(): LogScrub['verified'] {
    return this.#sorted().map(({ group, entries }) => ({ group, before: entries.last + 1 }))
  }

  /** What a closed segment holds of each group. */
  entriesIn(segment: Segment): LogCorruption['entries'] {
    return this.#sorted().flatMap(({ group, entries }) => {
      const range = entries.rangeIn(segment)
      return range === undefined ? [] : [{ group, from: range.first, to: range.last + 1 }]
    })
  }

  #applyRecord(head: Buffer, at: number, framePosition: LogPosition, dataAt: number): void {
    const kind = head.readUInt8(at + RECORD_AT.kind)
    const term = readUint64(head, at + RECORD_AT.term)
    const index = readUint64(head, at + RECORD_AT.index)
    if (kind === RECORD.first) {
      this.#first = index
      return
    }
    const group = head.readUInt32BE(at + RECORD_AT.group)
    if (kind === RECORD.dropped) {
      this.#groups.delete(group)
      return
    }
    const log = this.#obtain(group)
    log.isWritten = true
    if (entryKindOf(kind) !== undefined) {
      const { entries } = log
      if (index <= entries.last) entries.truncateFrom(index)
      // A gap occurs only during recovery, after a reclaimed segment. `settle` verifies that the entries are not needed.
      else if (index > entries.last + 1) entries.reset(index - 1)
      entries.append(kind, term, framePosition + dataAt, head.readUInt32BE(at + RECORD_AT.length), head.readUInt32BE(at + RECORD_AT.crc))
    } else if (kind === RECORD.hardState) {
      log.hardState = { term, vote: readUint64(head, dataAt), commit: index }
    } else {
      assert(kind === RECORD.startKeeping || kind === RECORD.startClearing, 'every kind of record is known')
      log.start = { index, term, conf: decodeConf(head, dataAt, dataAt + head.readUInt32BE(at + RECORD_AT.length)) }
      if (kind === RECORD.startClearing) log.entries.reset(index)
      else log.entries.dropThrough(index)
    }
  }

  #obtain(group: GroupId): GroupLog {
    let log = this.#groups.get(group)
    if (log === undefined) {
      log = new GroupLog(group)
      this.#groups.set(group, log)
    }
    return log
  }

  #sorted(): readonly GroupLog[] {
    const groups = [...this.#groups.keys()].sort((a, b) => a - b)
    return groups.map((group) => must(this.#groups.get(group), 'a key of the map is in it'))
  }
}

function decodeConf(from: Buffer, at: number, end: number): ConfState {
  let idAt = 0
  const ids = (countAt: number): readonly number[] =>
    Array.from({ length: from.readUInt32BE(countAt) }, () => {
      idAt += 8
      return readUint64(from, idAt - 8)
    })
  idAt = at + CONF_FIXED_BYTES
  const members = { voters: ids(at), learners: ids(at + 4) }
  if (idAt === end) return { ...members, outgoing: [], learnersNext: [] }
  const jointAt = idAt
  idAt += CONF_FIXED_BYTES
  return { ...members, outgoing: ids(jointAt), learnersNext: ids(jointAt + 4) }
}
