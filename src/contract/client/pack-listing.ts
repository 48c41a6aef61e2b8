// SPDX-License-Identifier: Apache-2.0
// Iterates over an archive's paged listing.
import type { PackStore, StoredObject } from './pack-store.ts'

/** All objects whose names begin with `prefix`, ascending. Throws as `PackStore.list` rejects. */
export async function* listAllObjects(store: Pick<PackStore, 'list'>, prefix: string): AsyncGenerator<StoredObject, void> {
  for (let page = await store.list(prefix); page.length > 0; page = await store.list(prefix, page.at(-1)?.name)) yield* page
}

/** The clusters that have written to an archive. Costs about one listing for each. */
export async function listOwners(store: Pick<PackStore, 'list'>): Promise<readonly string[]> {
  const owners = new Set<string>()
  for (let page = await store.list(''); page.length > 0; ) {
    let after = ''
    for (const { name } of page) {
      const [, owner] = /^([^/]+)\/(?:logs|snapshots)\//.exec(name) ?? []
      if (owner !== undefined) owners.add(owner)
      // Skips the cluster's remaining objects, or all intake objects. Both sort before 'z'.
      const folder = owner ?? /^(intake)\/[\da-f]{12}\//.exec(name)?.[1]
      after = folder === undefined ? name : `${folder}/z`
    }
    page = await store.list('', after)
  }
  return [...owners]
}
