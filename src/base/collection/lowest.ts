// SPDX-License-Identifier: Apache-2.0
// One page of entries that are kept in no order.

/** The `count` entries with the lowest keys, ascending by code unit; no two have the same. Goes through all of them once, and sorts few. */
export function lowest<T>(entries: Iterable<T>, count: number, keyOf: (entry: T) => string): readonly T[] {
  if (count === 0) return []
  const byKey = (a: T, b: T): number => (keyOf(a) < keyOf(b) ? -1 : 1)
  const kept: T[] = []
  /** No entry from this key on is among them. */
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
