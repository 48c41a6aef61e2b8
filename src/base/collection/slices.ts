// SPDX-License-Identifier: Apache-2.0
// A long list in pieces, for work that must not take all of it in one go.

/** Takes items from `items` only as slices are asked for. No slice is empty. */
export function* slicesOf<T>(items: Iterable<T>, size: number): Generator<readonly T[]> {
  let slice: T[] = []
  for (const item of items) {
    if (slice.push(item) < size) continue
    yield slice
    slice = []
  }
  if (slice.length > 0) yield slice
}
