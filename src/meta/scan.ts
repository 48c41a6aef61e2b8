// SPDX-License-Identifier: Apache-2.0
// Paged range scans, which neither block the event loop nor load a whole range into memory.
import type { Kv, KvPair } from '#base/port/kv'
import { type KeyRange, keyAfter } from './codec/key.ts'

const PAGE_PAIRS = 500

/** Visits the pairs in order until `visit` returns false. Not a consistent view: writes may occur between pages. */
export async function scanRange(kv: Pick<Kv, 'scan'>, range: KeyRange, visit: (pair: KvPair) => boolean): Promise<void> {
  let gte = range.gte
  for (;;) {
    const page = await kv.scan({ gte, lt: range.lt, limit: PAGE_PAIRS })
    for (const pair of page) if (!visit(pair)) return
    const last = page.at(-1)
    if (last === undefined || page.length < PAGE_PAIRS) return
    gte = keyAfter(last.key)
  }
}
