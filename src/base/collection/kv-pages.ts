// SPDX-License-Identifier: Apache-2.0
// Reads a key-value iterator page by page.
import type { Kv, KvIterator, KvPair, KvRange } from '../port/kv.ts'

/** Small, since a value may be as large as a message. */
const PAGE_PAIRS = 64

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
