// SPDX-License-Identifier: Apache-2.0
// Verifies a closed segment and its index, so that bit rot is found while other replicas are still intact. Read-only.
import type { Throttle } from '../../../log-store.ts'
import { SEGMENT_HEADER_BYTES } from '../frame.ts'
import { decodeIndex } from '../index/segment-index.ts'
import type { Segment } from '../segment.ts'
import { inspectFrame, inspectSegmentHeader, isFlaw, ReadWindow } from './inspect.ts'

export interface FileFlaw {
  /** The full path, for the operator. */
  readonly path: string
  /** The file offset; 0 for an index file. */
  readonly offset: number
  readonly text: string
}

/** Returns the first flaw of the segment and that of its index, if any. The caller pins the segment. */
export async function scrubSegment(segment: Segment, indexFullPath: string, throttle: Throttle): Promise<readonly FileFlaw[]> {
  const found: FileFlaw[] = []
  const window = new ReadWindow(segment.file, segment.size)
  const header = await inspectSegmentHeader(window)
  const report = (offset: number, text: string): void => void found.push({ path: segment.fullPath, offset, text })
  let chain = isFlaw(header) ? 0 : header.crc
  if (isFlaw(header)) report(0, header.text)
  else if (chain !== segment.headerCrc) report(0, 'the header is not the one that was written')
  for (let offset = SEGMENT_HEADER_BYTES; offset < segment.size && found.length === 0; ) {
    const frame = await inspectFrame(window, offset, { base: segment.base, previous: chain })
    if (isFlaw(frame)) report(offset, frame.text)
    else {
      chain = frame.header.crc
      offset += frame.header.length
      await throttle(frame.header.length)
    }
  }
  const { index, base, size, headerCrc } = segment
  const bytes = await index?.read(0, await index.size())
  await throttle(bytes?.length ?? 0)
  const isIntact = bytes !== undefined && decodeIndex(bytes, { base, size, headerCrc, chain: segment.endCrc }) !== undefined
  if (!isIntact) found.push({ path: indexFullPath, offset: 0, text: 'the index is corrupt; it is rebuilt at the next start' })
  return found
}
