// SPDX-License-Identifier: Apache-2.0
// A backup or snapshot may list a pack that has been rewritten and deleted since. The rewrite has all its records that are still kept.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { listAllObjects } from '#contract/client/pack-listing'
import type { PackStore, StoredObject } from '#contract/client/pack-store'
import type { Pack } from '../../log/archived/pack.ts'
import { readPackHead } from '../pack/pack-head.ts'
import { parsePackName, rangePrefixOf, revisionOf } from '../pack-name.ts'

/** The newest intact rewrite of a pack, if there is one. Rejects if the store fails. */
export async function findRewrite(store: PackStore, { name, from, to }: Pack): Promise<Pack | undefined> {
  const original = parsePackName(name)
  if (original === undefined) return undefined
  const rewrites: (StoredObject & { readonly revision: number })[] = []
  for await (const object of listAllObjects(store, rangePrefixOf(original))) {
    const revision = revisionOf(parsePackName(object.name) ?? original)
    if (revision > revisionOf(original)) rewrites.push({ ...object, revision })
  }
  for (const object of rewrites.sort((a, b) => b.revision - a.revision)) {
    try {
      return { name: object.name, from, to, ...(await readPackHead(store, object)).facts }
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.notFound) && !isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
    }
  }
  return undefined
}
