// SPDX-License-Identifier: Apache-2.0
// Tells what is wrong with one object of an archive, as opposed to a failure of the whole store.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { PackStore, StoredObject } from './pack-store.ts'

export type ObjectFlaw = 'missing' | 'corrupt' | 'cold' | 'unreadable'

export const describeFlaw = (name: string, flaw: ObjectFlaw): string =>
  `${name} is ${flaw === 'cold' ? 'in a storage class that cannot be read, such as Glacier' : flaw}`

export const isCold = (error: unknown): boolean => isPlatformError(error) && error.detail['condition'] === 'cold'

/** Undefined if `reading` succeeds. Rejects if the store fails. */
export async function flawOf(reading: Promise<unknown>): Promise<ObjectFlaw | undefined> {
  try {
    await reading
    return undefined
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.notFound)) return 'missing'
    if (isPlatformError(error, ERROR_CODES.dataDamaged)) return isPlatformError(error.cause, ERROR_CODES.notFound) ? 'missing' : 'corrupt'
    if (isCold(error)) return 'cold'
    throw error
  }
}

/** Checks that an object has at least `bytes`. Reads one byte unless `listed` proves that, because a listing may lag. */
export async function flawByListing(
  store: Pick<PackStore, 'read'>,
  { name, bytes }: StoredObject,
  listed: StoredObject | undefined,
): Promise<ObjectFlaw | undefined> {
  if (listed !== undefined && listed.isCold !== true && listed.bytes >= bytes) return undefined
  return await flawOf(store.read(name, [{ offset: Math.max(0, bytes - 1), length: 1 }]))
}
