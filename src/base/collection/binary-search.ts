// SPDX-License-Identifier: Apache-2.0
// Binary search over anything that can be indexed.

/** The first index in [from, to) for which `isBefore` is false, or `to`. `isBefore` must be true for a prefix of the range only. */
export function partitionPoint(from: number, to: number, isBefore: (index: number) => boolean): number {
  let low = from
  let high = to
  while (low < high) {
    // No bit shift: log indexes can exceed 32 bits.
    const middle = low + Math.floor((high - low) / 2)
    if (isBefore(middle)) low = middle + 1
    else high = middle
  }
  return low
}
