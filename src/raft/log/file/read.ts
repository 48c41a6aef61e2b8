// SPDX-License-Identifier: Apache-2.0
// Reads entries, coalescing neighbours into one disk read. Each is verified against the checksum in the index rather than the one
// beside it, which detects misdirected writes as well as bit rot.

import { must } from '#base/assert'
import { crc32c } from '#base/binary/crc32c'
import type { Entry, LogIndex } from '../../core/message.ts'
import { corruptLogError } from './corruption.ts'
import { entryKindOf, type LogPosition } from './frame.ts'
import type { GroupLog } from './group-table.ts'
import type { SegmentRange } from './index/group-entries.ts'
import type { IndexPages } from './index/index-pages.ts'
import { ROW_BYTES, termAt } from './index/segment-index.ts'
import { type Segment, segmentAt } from './segment.ts'

/** Closed segments that a read pins at once. A reader may ask for the whole log and take only a little. */
const STEP_SEGMENTS = 16
/** Reading across a gap of this size is cheaper than another system call. */
const GAP_BYTES_MAX = 16 * 1024
/** Bounds what one disk read allocates, unless a single entry is larger. */
const RUN_BYTES_MAX = 1024 * 1024

/**
 * Entries of at least this average size get separate buffers. malloc maps fresh pages for buffers of 128 KiB or more, which costs more
 * than the read (D-115).
 */
const APART_BYTES_MIN = 16 * 1024

/** The location and expected checksum of an entry. */
export interface Piece {
  readonly entry: Omit<Entry, 'data'>
  readonly segment: Segment
  readonly position: LogPosition
  readonly length: number
  readonly crc: number
}

/** Pieces of one segment that are read at once. */
interface Run {
  readonly segment: Segment
  readonly pieces: Piece[]
}

export interface ReadSource {
  readonly segments: readonly Segment[]
  readonly pages: IndexPages
  /** Fetches a peer's copy of a corrupt entry, if there is one. */
  readonly repair?: (piece: Piece) => Promise<Buffer | undefined>
}

/** Entries from `from`, at least one, then as many before `to` as fit into `bytesMax`. The range is held by `log`. */
export async function readEntries(
  source: ReadSource,
  log: GroupLog,
  from: LogIndex,
  to: LogIndex,
  bytesMax: number,
): Promise<readonly Entry[]> {
  const entries: Entry[] = []
  const plan = new Plan(bytesMax)
  for (let next = from; (await readStep(source, log, next, to, plan, entries)) === 'more'; ) {
    const { index, term } = must(entries.at(-1), 'a step that is not the last has read something')
    next = index + 1
    // The log may have changed during the step. While it has the same last entry, the following ones continue the result.
    if (log.term(index) !== term || !log.entries.has(next) || !log.entries.has(to - 1)) break
  }
  return entries
}

async function readStep(
  { segments, pages, repair }: ReadSource,
  log: GroupLog,
  from: LogIndex,
  to: LogIndex,
  plan: Plan,
  entries: Entry[],
): Promise<'more' | 'done'> {
  // The step is planned and its segments are pinned synchronously, so later log changes cannot affect it.
  const ranges = log.entries.ranges(from, to, STEP_SEGMENTS).map((range) => ({ ...range }))
  const isLast = (ranges[STEP_SEGMENTS - 1]?.last ?? to) + 1 >= to
  const recent = isLast ? recentPieces(segments, log, from, to, plan.bytesLeft) : []
  const pinned = new Set([...ranges, ...recent].map(({ segment }) => segment))
  for (const segment of pinned) segment.pin()
  try {
    for (const range of ranges) {
      if (plan.full) break
      await planRange(plan, pages, range, Math.max(from, range.first), Math.min(to, range.last + 1))
    }
    for (const piece of recent) if (!plan.full) plan.add(piece)
    for (const run of plan.runs.splice(0)) await readRun(run, entries, repair)
    return isLast || plan.full ? 'done' : 'more'
  } finally {
    for (const segment of pinned) await segment.unpin()
  }
}

/** Coalesces pieces into runs. */
class Plan {
  readonly runs: Run[] = []
  full = false
  bytesLeft: number
  #isEmpty = true
  #runStart: LogPosition = 0
  #runEnd: LogPosition = 0

  constructor(bytesMax: number) {
    this.bytesLeft = bytesMax
  }

  /** Adds the next piece, or sets `full` if it does not fit. */
  add(piece: Piece): void {
    const { segment, position, length } = piece
    this.bytesLeft -= length
    if (!this.#isEmpty && this.bytesLeft < 0) {
      this.full = true
      return
    }
    this.#isEmpty = false
    const run = this.runs.at(-1)
    const isNear = position - this.#runEnd <= GAP_BYTES_MAX && position + length - this.#runStart <= RUN_BYTES_MAX
    if (run?.segment === segment && isNear) run.pieces.push(piece)
    else {
      this.runs.push({ segment, pieces: [piece] })
      this.#runStart = position
    }
    this.#runEnd = position + length
  }
}

function recentPieces(segments: readonly Segment[], log: GroupLog, from: LogIndex, to: LogIndex, bytesMax: number): readonly Piece[] {
  const { recent } = log.entries
  const pieces: Piece[] = []
  let bytes = 0
  for (let index = Math.max(from, recent.base + 1); index < to; index++) {
    const length = recent.length(index)
    bytes += length
    if (pieces.length > 0 && bytes > bytesMax) break
    const kind = must(entryKindOf(recent.kind(index)), 'only entries are in the index of entries')
    const position = recent.position(index)
    pieces.push({
      entry: { index, term: recent.term(index), kind },
      segment: segmentAt(segments, position),
      position,
      length,
      crc: recent.crc(index),
    })
  }
  return pieces
}

async function planRange(plan: Plan, pages: IndexPages, range: SegmentRange, from: LogIndex, to: LogIndex): Promise<void> {
  const { segment, stored } = range
  for (let index = from; index < to && !plan.full; ) {
    const { bytes, at, count } = await pages.rows(range, index)
    const end = Math.min(to, index + count)
    for (let row = at; index < end && !plan.full; index++, row += ROW_BYTES) {
      const kind = must(entryKindOf(bytes.readUInt8(row + 12)), 'only entries are in an index')
      const position = segment.base + bytes.readUInt32BE(row)
      const entry = { index, term: termAt(stored.terms, index), kind }
      plan.add({ entry, segment, position, length: bytes.readUInt32BE(row + 4), crc: bytes.readUInt32BE(row + 8) })
    }
  }
}

/** Reads the unverified bytes of each piece. */
async function storedBytesOf({ segment, pieces }: Run): Promise<readonly Buffer[]> {
  const start = pieces[0]!.position
  const last = pieces[pieces.length - 1]!
  const length = last.position + last.length - start
  if (pieces.length === 1 || length < pieces.length * APART_BYTES_MIN) {
    const bytes = length === 0 ? Buffer.alloc(0) : await segment.file.read(start - segment.base, length)
    return pieces.map((piece) => bytes.subarray(piece.position - start, piece.position - start + piece.length))
  }
  const gapsAndPieces: number[] = []
  let end = start
  for (const piece of pieces) {
    gapsAndPieces.push(piece.position - end, piece.length)
    end = piece.position + piece.length
  }
  return (await segment.file.readParts(start - segment.base, gapsAndPieces)).filter((_, at) => at % 2 === 1)
}

async function readRun(run: Run, into: Entry[], repair: ReadSource['repair']): Promise<void> {
  const { segment, pieces } = run
  const found = await storedBytesOf(run)
  for (let at = 0; at < pieces.length; at++) {
    const piece = pieces[at]!
    const stored = found[at]!
    const data = isIntact(piece, stored) ? stored : await repair?.(piece)
    if (data === undefined)
      throw corruptLogError(
        segment.fullPath,
        piece.position - segment.base,
        `entry ${piece.entry.index} does not match the checksum it was written with`,
      )
    const { index, term, kind } = piece.entry
    into.push({ index, term, kind, data })
  }
}

export const isIntact = ({ length, crc }: Pick<Piece, 'length' | 'crc'>, data: Buffer): boolean =>
  data.length === length && crc32c(data) === crc
