// SPDX-License-Identifier: Apache-2.0
// Rebuilds corrupt pages of a closed segment's index from the segment's frames.
import { must } from '#base/assert'
import { readUint64 } from '#base/binary/bytes'
import { bufferedFrame, type Frame, inspectFrame, isFlaw, ReadWindow } from '../check/inspect.ts'
import { entryKindOf, FRAME_HEADER_BYTES, RECORD_AT, RECORD_BYTES, SEGMENT_HEADER_BYTES } from '../frame.ts'
import type { Segment } from '../segment.ts'
import { encodePages, ROW_BYTES, type StoredGroup, writeRow } from './segment-index.ts'

/**
 * Overwrites the pages of a group, and resolves with whether it could: a corrupt frame hides the entries after it. The caller pins the
 * segment. Nothing is synced, since pages that a crash leaves corrupt are rebuilt again.
 */
export async function repairPages(segment: Segment, stored: StoredGroup): Promise<boolean> {
  const rows = Buffer.alloc(stored.count * ROW_BYTES)
  const window = new ReadWindow(segment.file, segment.size)
  let previous = segment.headerCrc
  for (let offset = SEGMENT_HEADER_BYTES; offset < segment.size; ) {
    const expected = { base: segment.base, previous }
    const found = bufferedFrame(window, offset, expected) ?? (await inspectFrame(window, offset, expected))
    const frame = isFlaw(found) ? found.frame : found
    if (frame === undefined) return false
    addRows(rows, stored, frame, offset)
    previous = frame.header.crc
    offset += frame.header.length
  }
  await must(segment.index, 'a closed segment has an index').write(stored.pagesAt, [encodePages(segment.base, stored, rows)])
  return true
}

/** A later entry with the same index has replaced the earlier one. */
function addRows(rows: Buffer, { group, first, count }: StoredGroup, { header, head }: Frame, frameOffset: number): void {
  const tableEnd = FRAME_HEADER_BYTES + header.records * RECORD_BYTES
  for (let at = FRAME_HEADER_BYTES, dataAt = frameOffset + tableEnd; at < tableEnd; at += RECORD_BYTES) {
    const kind = head.readUInt8(at + RECORD_AT.kind)
    const length = head.readUInt32BE(at + RECORD_AT.length)
    const row = readUint64(head, at + RECORD_AT.index) - first
    const isOwn = entryKindOf(kind) !== undefined && head.readUInt32BE(at + RECORD_AT.group) === group
    if (isOwn && row >= 0 && row < count) writeRow(rows, row * ROW_BYTES, dataAt, length, head.readUInt32BE(at + RECORD_AT.crc), kind)
    dataAt += length
  }
}
