// SPDX-License-Identifier: Apache-2.0
// A view of the store, page by page.
import type { KvIterator, KvPair } from '../port/kv.ts'

/** Few, since a value may be as large as a message. */
const PAGE_PAIRS = 64

/** The view stays open: it is for the caller to close. */
export async function* pagesOf(view: KvIterator): AsyncGenerator<readonly KvPair[], void> {
  for (let page = await view.next(PAGE_PAIRS); page.length > 0; page = await view.next(PAGE_PAIRS)) yield page
}
