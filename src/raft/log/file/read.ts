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
  { segments, pages, repair }: ReadSource,
  log: GroupLog,
  from: LogIndex,
  to: LogIndex,
  bytesMax: number,
): Promise<readonly Entry[]> {
  // The read is planned and its segments are pinned synchronously, so later log changes cannot affect it.
  const ranges = log.entries.ranges(from, to).map((range) => ({ ...range }))
  const recent = recentPieces(segments, log, from, to, bytesMax)
  const pinned = new Set([...ranges, ...recent].map(({ segment }) => segment))
  for (const segment of pinned) segment.pin()
  try {
    const plan = new Plan(bytesMax)
    for (const range of ranges) {
      if (plan.full) break
      await planRange(plan, pages, range, Math.max(from, range.first), Math.min(to, range.last + 1))
    }
    for (const piece of recent) if (!plan.full) plan.add(piece)
    const entries: Entry[] = []
    for (const run of plan.runs) await readRun(run, entries, repair)
    return entries
  } finally {
    for (const segment of pinned) await segment.unpin()
  }
}

/** Coalesces pieces into runs. */
class Plan {
  readonly runs: Run[] = []
  full = false
  readonly #bytesMax: number
  #bytes = 0
  #runStart: LogPosition = 0
  #runEnd: LogPosition = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Adds the next piece, or sets `full` if it does not fit. */
  add(piece: Piece): void {
    const { segment, position, length } = piece
    this.#bytes += length
    if (this.runs.length > 0 && this.#bytes > this.#bytesMax) {
      this.full = true
      return
    }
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
