// SPDX-License-Identifier: Apache-2.0
// A slice keeps its whole buffer alive. Node cuts small buffers from shared slabs of 8 KiB, or 64 KiB in recent versions, so a cache that
// is charged for a slice's length can hold hundreds of times its limit.

/** Whether the bytes keep more than twice their size alive. */
export const pinsMore = (bytes: Buffer): boolean => bytes.buffer.byteLength > 2 * bytes.length

/** For bytes that are kept for long: a copy in memory of its own, unless they pin little else. */
export function unpinned(bytes: Buffer): Buffer {
  if (!pinsMore(bytes)) return bytes
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  copy.set(bytes)
  return copy
}
