// SPDX-License-Identifier: Apache-2.0
// Verifies the frames and the index of a segment, so that bit rot is found while other replicas are still intact.
import type { ScrubCursor } from '#base/port/scrub'
import { type LogPosition, SEGMENT_HEADER_BYTES } from '../frame.ts'
import type { IndexPages } from '../index/index-pages.ts'
import { arePagesValid, decodeIndexHead } from '../index/segment-index.ts'
import type { Segment } from '../segment.ts'
import { bufferedFrame, inspectFrame, inspectSegmentHeader, isFlaw, ReadWindow } from './inspect.ts'

/** The cursor advances after this many frames or bytes. */
const STEP = { frames: 128, bytes: 128 * 1024 } as const
/** Opening and reading a closed segment and its index takes about as much CPU time as this many frames. */
const FILE_ITEMS = 64

export interface FileFlaw {
  /** The full path, for the operator. */
  readonly path: string
  /** The file offset; 0 for an index file. */
  readonly offset: number
  readonly text: string
}

/** Verifies a segment from the cursor up to `end`, and returns the first flaw, before which the cursor stays. The caller pins the segment. */
export async function scrubFrames(segment: Segment, end: LogPosition, cursor: ScrubCursor): Promise<FileFlaw | undefined> {
  const { base, fullPath: path } = segment
  const window = new ReadWindow(segment.file, end - base)
  const isResumed = cursor.position > base
  let previous: number | undefined
  if (!isResumed) {
    const header = await inspectSegmentHeader(window)
    if (isFlaw(header)) return { path, offset: 0, text: header.text }
    if (header.crc !== segment.headerCrc) return { path, offset: 0, text: 'the header is not the one that was written' }
    previous = header.crc
  }
  let frames = 0
  for (let offset = isResumed ? cursor.position - base : SEGMENT_HEADER_BYTES; offset < window.size; ) {
    const frame = bufferedFrame(window, offset, { base, previous }) ?? (await inspectFrame(window, offset, { base, previous }))
    if (isFlaw(frame)) {
      if (previous !== undefined) return { path, offset, text: frame.text }
      // The cursor may be that of an earlier log in this directory, and point into a frame.
      cursor.position = base
      return await scrubFrames(segment, end, cursor)
    }
    previous = frame.header.crc
    offset += frame.header.length
    const bytes = base + offset - Math.max(base, cursor.position)
    if (++frames < STEP.frames && bytes < STEP.bytes && offset < window.size) continue
    cursor.position = base + offset
    await cursor.pace(bytes, frames)
    frames = 0
  }
  return undefined
}

/** Verifies the index of a closed segment, and rebuilds corrupt pages. The caller pins the segment. */
export async function scrubIndex(segment: Segment, path: string, pages: IndexPages, { pace }: ScrubCursor): Promise<FileFlaw | undefined> {
  const { index, base, size, headerCrc } = segment
  if (index === undefined) return undefined
  const bytes = await index.read(0, await index.size())
  await pace(bytes.length, FILE_ITEMS)
  const groups = decodeIndexHead(bytes, { base, size, headerCrc, chain: segment.endCrc })
  if (groups === undefined) return { path, offset: 0, text: 'the index is corrupt; it is rebuilt at the next start' }
  for (const group of groups)
    if (!arePagesValid(bytes, base, group) && !(await pages.repair(segment, group)))
      return { path, offset: 0, text: 'the index is corrupt, and cannot be rebuilt from its file' }
  return undefined
}
