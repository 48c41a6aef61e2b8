// SPDX-License-Identifier: Apache-2.0
// Iterates over an archive's paged listing.
import type { PackStore, StoredObject } from './pack-store.ts'

/** All objects whose names begin with `prefix`, ascending. Throws as `PackStore.list` rejects. */
export async function* listAllObjects(store: Pick<PackStore, 'list'>, prefix: string): AsyncGenerator<StoredObject, void> {
  for (let page = await store.list(prefix); page.length > 0; page = await store.list(prefix, page.at(-1)?.name)) yield* page
}
