// SPDX-License-Identifier: Apache-2.0
// Paged range scans, which neither block the event loop nor load a whole range into memory.
import { scanPages } from '#base/collection/kv-pages'
import type { Kv, KvPair } from '#base/port/kv'
import { compareSuffix, type KeyRange } from './codec/key.ts'

/** Visits the pairs of `scanPages` until `visit` returns false. */
export async function scanRange(kv: Pick<Kv, 'scan'>, range: KeyRange, visit: (pair: KvPair) => boolean): Promise<void> {
  for await (const page of scanPages(kv, range)) for (const pair of page) if (!visit(pair)) return
}

/** Merges sorted pages of one table from several groups. A row that a split is moving can be in two, and the later page's copy wins. */
export function mergePages<Row extends { readonly key: Buffer }>(pages: readonly (readonly Row[])[]): Row[] {
  const rows = pages.flat()
  if (pages.length === 1) return rows
  rows.sort((a, b) => compareSuffix(a.key, b.key))
  return rows.filter(({ key }, at) => at === rows.length - 1 || compareSuffix(key, (rows[at + 1] as Row).key) !== 0)
}
