// SPDX-License-Identifier: Apache-2.0
// Reads key ranges page by page.
import { keyAfter } from '../binary/bytes.ts'
import type { Kv, KvIterator, KvOperation, KvPair, KvRange } from '../port/kv.ts'

/** Small, since a value may be as large as a message. */
const PAGE_PAIRS = 64
const SCAN_PAIRS = 500

/** The caller closes the iterator. */
export async function* pagesOf(view: KvIterator): AsyncGenerator<readonly KvPair[], void> {
  for (let page = await view.next(PAGE_PAIRS); page.length > 0; page = await view.next(PAGE_PAIRS)) yield page
}

/** The pages of one consistent view. */
export async function* pagesIn(kv: Kv, range: KvRange): AsyncGenerator<readonly KvPair[], void> {
  const view = kv.iterate(range)
  try {
    yield* pagesOf(view)
  } finally {
    await view.close()
  }
}

/**
 * Yields non-empty pages in key order. Not a consistent view: writes may occur between pages. Each scan resumes after the last key, so a
 * caller that deletes what it reads does not cross its own tombstones.
 */
export async function* scanPages(kv: Pick<Kv, 'scan'>, range: KvRange): AsyncGenerator<readonly KvPair[], void> {
  let gte = range.gte
  for (;;) {
    const page = await kv.scan({ gte, lt: range.lt, limit: SCAN_PAIRS })
    const last = page.at(-1)
    if (last === undefined) return
    yield page
    if (page.length < SCAN_PAIRS) return
    gte = keyAfter(last.key)
  }
}

/** Deletes the keys of a range, without a sync. */
export async function deleteRange(kv: Pick<Kv, 'scan' | 'write'>, range: KvRange): Promise<void> {
  for await (const page of scanPages(kv, range)) await kv.write(deletionsOf(page), { sync: false })
}

/** A compaction flushes the whole store, which a smaller range is not worth. */
const RECLAIMED_BYTES_MIN = 1 << 20

/** Deletes a range, and frees its disk space at once. Otherwise that takes later writes, which a full disk prevents. */
export async function reclaimRange(kv: Pick<Kv, 'scan' | 'write' | 'rangeBytes' | 'compact'>, range: KvRange): Promise<void> {
  await deleteRange(kv, range)
  if (((await kv.rangeBytes?.(range)) ?? 0) >= RECLAIMED_BYTES_MIN) await kv.compact?.(range)
}

export const deletionsOf = (pairs: readonly Pick<KvPair, 'key'>[]): KvOperation[] => pairs.map(({ key }) => ({ key, value: undefined }))
