// SPDX-License-Identifier: Apache-2.0
// Iterates over an archive's paged listing.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { PackStore, StoredObject } from './pack-store.ts'

/** All objects whose names begin with `prefix`, ascending. Throws as `PackStore.list` rejects. */
export async function* listAllObjects(store: Pick<PackStore, 'list'>, prefix: string): AsyncGenerator<StoredObject, void> {
  for (let page = await store.list(prefix); page.length > 0; page = await store.list(prefix, page.at(-1)?.name)) yield* page
}

/** `listAllObjects` by name. */
export async function mapObjects(store: Pick<PackStore, 'list'>, prefix: string): Promise<ReadonlyMap<string, StoredObject>> {
  const objects = new Map<string, StoredObject>()
  for await (const object of listAllObjects(store, prefix)) objects.set(object.name, object)
  return objects
}

/** Reads the object, because a listing may lag. */
export async function hasObject(store: Pick<PackStore, 'read'>, name: string): Promise<boolean> {
  try {
    await store.read(name, [{ offset: 0, length: 1 }])
    return true
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.notFound)) throw error
    return false
  }
}

/** The clusters that have written packs or snapshots to an archive, or with 'backups' those. Costs about two listings for each. */
export async function listOwners(
  store: Pick<PackStore, 'list'>,
  content: 'logs|snapshots|tenants' | 'backups' = 'logs|snapshots|tenants',
): Promise<readonly string[]> {
  const owners = new Set<string>()
  for (let page = await store.list(''); page.length > 0; ) {
    let after = ''
    for (const { name } of page) {
      const [, owner, kind = ''] = /^([^/]+)\/(backups|logs|snapshots|tenants)\//.exec(name) ?? []
      if (owner !== undefined && content.includes(kind)) owners.add(owner)
      // Skips the cluster's backups, its remaining objects, or all intake objects. All sort before 'z'.
      const folder = kind === 'backups' ? `${owner}/backups` : (owner ?? /^(intake)\/[\da-f]{12}\//.exec(name)?.[1])
      after = folder === undefined ? name : `${folder}/z`
    }
    page = await store.list('', after)
  }
  return [...owners]
}
