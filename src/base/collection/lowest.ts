// SPDX-License-Identifier: Apache-2.0
// Top-k selection, for paging through unordered collections.

/** The `count` entries with the lowest keys, in code unit order. Keys must be unique. Takes one pass and O(count) memory. */
export function lowest<T>(entries: Iterable<T>, count: number, keyOf: (entry: T) => string): readonly T[] {
  if (count === 0) return []
  const byKey = (a: T, b: T): number => (keyOf(a) < keyOf(b) ? -1 : 1)
  const kept: T[] = []
  /** Keys at or above this bound cannot be in the result. */
  let end: string | undefined
  for (const entry of entries) {
    if (end !== undefined && keyOf(entry) >= end) continue
    kept.push(entry)
    if (kept.length <= 2 * count) continue
    kept.sort(byKey).splice(count)
    end = keyOf(kept.at(-1) as T)
  }
  return kept.sort(byKey).slice(0, count)
}
