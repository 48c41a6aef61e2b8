// SPDX-License-Identifier: Apache-2.0
// Reads byte ranges of entries, coalesced into few disk reads. The caller verifies them with its own checksums.
import { must } from '#base/assert'
import type { EntryPiece } from '../../log-store.ts'
import { corruptLogError } from './corruption.ts'
import type { GroupLog } from './group-table.ts'
import type { SegmentRange } from './index/group-entries.ts'
import type { IndexPages } from './index/index-pages.ts'
import { ROW_BYTES } from './index/segment-index.ts'
import type { ReadSource } from './read.ts'
import { type Segment, segmentAt } from './segment.ts'

/** Reading across a gap of this size is cheaper than another system call. */
const GAP_BYTES_MAX = 64 * 1024
/** Keeps one read, gaps included, within the CPU cache. */
const RUN_BYTES_MAX = 256 * 1024
/** Concurrent disk reads. */
const RUNS_MAX = 8

/** One disk read, covering `count` pieces starting with number `first`. */
interface Run {
  readonly segment: Segment
  readonly start: number
  end: number
  readonly first: number
  count: number
}

/** `pieces` must be non-empty, in ascending order and within the log. */
export async function readPieces(
  { segments, pages }: ReadSource,
  { entries }: GroupLog,
  pieces: readonly EntryPiece[],
): Promise<readonly Buffer[]> {
  const { recent } = entries
  const from = must(pieces[0], 'a read names at least one piece').index
  const to = (pieces.at(-1) as EntryPiece).index + 1
  // Segments are selected and pinned synchronously, so later log changes cannot affect this read.
  const ranges = entries.ranges(from, to).map((range) => ({ ...range }))
  const offsets: number[] = []
  const recentPlan = new Plan(pieces, offsets)
  for (let at = 0; at < pieces.length; at++) {
    const { index } = pieces[at] as EntryPiece
    if (index <= recent.base) continue
    const segment = segmentAt(segments, recent.position(index))
    recentPlan.add(at, segment, recent.position(index) - segment.base, recent.length(index))
  }
  const pinned = new Set([...ranges, ...recentPlan.runs].map(({ segment }) => segment))
  for (const segment of pinned) segment.pin()
  try {
    const plan = new Plan(pieces, offsets)
    let at = 0
    for (const range of ranges) at = await planRange(plan, pages, range, pieces, at)
    return await readRuns([...plan.runs, ...recentPlan.runs], pieces, offsets)
  } finally {
    for (const segment of pinned) await segment.unpin()
  }
}

/** Coalesces pieces into runs. */
class Plan {
  readonly runs: Run[] = []
  readonly #pieces: readonly EntryPiece[]
  /** Each piece's offset in its segment. */
  readonly #offsets: number[]

  constructor(pieces: readonly EntryPiece[], offsets: number[]) {
    this.#pieces = pieces
    this.#offsets = offsets
  }

  /** Adds piece number `at`, whose entry starts at `entryOffset` in the segment. */
  add(at: number, segment: Segment, entryOffset: number, entryLength: number): void {
    const piece = this.#pieces[at] as EntryPiece
    const start = entryOffset + piece.offset
    const end = start + piece.length
    if (end > entryOffset + entryLength)
      throw corruptLogError(segment.fullPath, start, `entry ${piece.index} is too short for the requested range`)
    this.#offsets[at] = start
    const run = this.runs.at(-1)
    if (run?.segment !== segment || start < run.end || start - run.end > GAP_BYTES_MAX || end - run.start > RUN_BYTES_MAX)
      this.runs.push({ segment, start, end, first: at, count: 1 })
    else {
      run.end = end
      run.count++
    }
  }
}

/** Adds the pieces from number `from` on that lie in the range. Returns the number of the next piece. */
async function planRange(plan: Plan, pages: IndexPages, range: SegmentRange, pieces: readonly EntryPiece[], from: number): Promise<number> {
  let at = from
  while (at < pieces.length && (pieces[at] as EntryPiece).index <= range.last) {
    const first = (pieces[at] as EntryPiece).index
    const rows = await pages.rows(range, first)
    const end = Math.min(first + rows.count, range.last + 1)
    for (; at < pieces.length && (pieces[at] as EntryPiece).index < end; at++) {
      const row = rows.at + ((pieces[at] as EntryPiece).index - first) * ROW_BYTES
      plan.add(at, range.segment, rows.bytes.readUInt32BE(row), rows.bytes.readUInt32BE(row + 4))
    }
  }
  return at
}

async function readRuns(runs: readonly Run[], pieces: readonly EntryPiece[], offsets: readonly number[]): Promise<readonly Buffer[]> {
  const found: Buffer[] = []
  for (let at = 0; at < runs.length; at += RUNS_MAX) {
    const some = runs.slice(at, at + RUNS_MAX)
    const read = await Promise.all(some.map(({ segment, start, end }) => segment.file.read(start, end - start)))
    for (const [place, bytes] of read.entries()) {
      const { segment, start, end, first, count } = some[place] as Run
      if (bytes.length !== end - start)
        throw corruptLogError(segment.fullPath, start + bytes.length, 'the file ends before its last entry does')
      for (let piece = first; piece < first + count; piece++) {
        const offset = (offsets[piece] as number) - start
        found.push(bytes.subarray(offset, offset + (pieces[piece] as EntryPiece).length))
      }
    }
  }
  return found
}
