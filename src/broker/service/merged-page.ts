// SPDX-License-Identifier: Apache-2.0
// Merges the pages that several nodes returned for one cursor into a single exact page.

/** One node's entries after a cursor. */
export interface NodePage<E, P> {
  /** In cursor order. */
  readonly entries: readonly E[]
  /** The node has scanned up to this cursor. Undefined at the end of its list. */
  readonly next: P | undefined
}

export interface PageOrder<E, P> {
  /** The cursor of a page that ends with this entry. */
  cursorOf(entry: E): P
  compare(a: P, b: P): number
  /** Picks one of two entries with the same cursor, as when a client moves between nodes. */
  newer(a: E, b: E): E
}

/** Entries beyond the lowest `next` are left for the following page, since that node may have earlier ones. */
export function mergePages<E, P>(pages: readonly NodePage<E, P>[], limit: number, order: PageOrder<E, P>): NodePage<E, P> {
  let horizon: P | undefined
  for (const { next } of pages) if (next !== undefined && (horizon === undefined || order.compare(next, horizon) < 0)) horizon = next
  const found: { place: P; entry: E }[] = []
  for (const { entries } of pages) for (const entry of entries) found.push({ place: order.cursorOf(entry), entry })
  found.sort((a, b) => order.compare(a.place, b.place))
  const merged: { place: P; entry: E }[] = []
  for (const { place, entry } of found) {
    if (horizon !== undefined && order.compare(place, horizon) > 0) break
    const last = merged.at(-1)
    if (last !== undefined && order.compare(last.place, place) === 0) last.entry = order.newer(last.entry, entry)
    else if (merged.length < limit) merged.push({ place, entry })
    else return { entries: merged.map((one) => one.entry), next: last?.place }
  }
  return { entries: merged.map((one) => one.entry), next: horizon }
}

/** Compares by UTF-16 code unit. */
export const compareKeys = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)
