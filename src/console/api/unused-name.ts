// SPDX-License-Identifier: Apache-2.0
// Keeps a form that adds an item from replacing one, where the API's route does both. The page's own list may be outdated or incomplete,
// so the node is asked.
import type { AdminApi } from './admin-api.ts'

interface Place<Item> {
  /** The item's own path, or with `matches` that of an unpaged list. */
  readonly path: string
  readonly matches?: (item: Item) => boolean
}

/** Rejects if the item exists. `item` begins the message, as in "The rule 'plant'". */
export async function requireUnusedName<Item>(api: AdminApi, item: string, { path, matches }: Place<Item>): Promise<void> {
  const exists =
    matches === undefined
      ? (await api.find(path)) !== undefined
      : (await api.get<{ readonly data: readonly Item[] }>(path)).data.some(matches)
  if (exists) throw new Error(`${item} exists already.`)
}
