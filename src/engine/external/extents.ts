// SPDX-License-Identifier: Apache-2.0
// The parts of an intake object that are in memory, and the ranges that fetch the missing ones.
import { partitionPoint } from '#base/collection/binary-search'
import type { ByteRange } from '#contract/client/pack-store'

/** A gap of this size costs about as much to transfer as a further request. */
const GAP_BYTES_MAX = 256 * 1024

export interface Extent {
  readonly offset: number
  readonly bytes: Buffer
}

/** Sorted by offset. Extents may overlap, but none contains another. */
export type Extents = readonly Extent[]

const endOf = ({ offset, bytes }: Extent): number => offset + bytes.length

/** Undefined unless one extent has the whole range. */
export function sliceOf(extents: Extents, { offset, length }: ByteRange): Buffer | undefined {
  const extent = extents[partitionPoint(0, extents.length, (at) => (extents[at] as Extent).offset <= offset) - 1]
  if (extent === undefined || offset + length > endOf(extent)) return undefined
  return extent.bytes.subarray(offset - extent.offset, offset - extent.offset + length)
}

export function mergeExtents(a: Extents, b: Extents): Extents {
  const merged: Extent[] = []
  for (const extent of [...a, ...b].sort((x, y) => x.offset - y.offset || endOf(y) - endOf(x))) {
    const last = merged.at(-1)
    if (last === undefined || endOf(extent) > endOf(last)) merged.push(extent)
  }
  return merged
}

/** Joins ranges that overlap or lie close together. */
export function coalesce(ranges: readonly ByteRange[]): readonly ByteRange[] {
  const spans: { offset: number; length: number }[] = []
  for (const { offset, length } of ranges.toSorted((a, b) => a.offset - b.offset)) {
    const last = spans.at(-1)
    if (last === undefined || offset > last.offset + last.length + GAP_BYTES_MAX) spans.push({ offset, length })
    else last.length = Math.max(last.length, offset + length - last.offset)
  }
  return spans
}
