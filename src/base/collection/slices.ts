// SPDX-License-Identifier: Apache-2.0
// Splits an iterable into fixed-size chunks.

/** Consumes `items` lazily. Never yields an empty slice. */
export function* slicesOf<T>(items: Iterable<T>, size: number): Generator<readonly T[]> {
  let slice: T[] = []
  for (const item of items) {
    if (slice.push(item) < size) continue
    yield slice
    slice = []
  }
  if (slice.length > 0) yield slice
}
