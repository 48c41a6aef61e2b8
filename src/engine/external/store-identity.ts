// SPDX-License-Identifier: Apache-2.0
// Proves that an [[archive]] table leads every node to the same store. The first node to use it writes a marker with a random name, and
// records the name in the metadata; the others must find the marker. A node with another bucket would otherwise acknowledge messages
// that nobody else can read (D-2003).
//
//   'external-store/' owner '/' archive   -> the marker's name
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Random } from '#base/port/random'
import type { KvClient } from '#contract/client/kv-client'
import type { Archive } from '#contract/client/pack-store'
import type { ArchiveOwner } from '../archive/archive-owner.ts'

const NAME_BYTES = 10

export const newMarkerName = (random: Random): string => `identity/${random.bytes(NAME_BYTES).toString('hex')}`

export interface IdentityDeps {
  readonly kv: Pick<KvClient, 'get' | 'compareAndSet'>
  /** A restored cluster has a new owner, and may use a copy of the store. */
  readonly owner: Pick<ArchiveOwner, 'get'>
  readonly random: Random
}

/** Rejects with configInvalid if the store is not the one that the cluster uses under this name. `own` is this node's candidate marker. */
export async function verifyIdentity({ kv, owner }: IdentityDeps, { name: archive, store }: Archive, own: string): Promise<void> {
  const cluster = await owner.get()
  const key = Buffer.from(`external-store/${cluster}/${archive}`)
  // The value never changes, so only its absence needs a quorum.
  let item = (await kv.get(key, { consistency: 'stale' })).item ?? (await kv.get(key)).item
  if (item === undefined) {
    await store.put(own, [Buffer.from(`The cluster ${cluster} keeps external topics here. Do not delete this object.\n`)])
    const reply = await kv.compareAndSet(key, 0, Buffer.from(own))
    item = reply.kind === 'conflict' ? reply.item : undefined
    if (item === undefined || item.value.toString() === own) return
    await store.remove([own])
  }
  const marker = item.value.toString()
  await store.read(marker, [{ offset: 0, length: 1 }]).catch((error: unknown) => {
    if (!isPlatformError(error, ERROR_CODES.notFound)) throw error
    const problem = `archive '${archive}' of this node is not the store that the cluster uses under that name, or was emptied`
    throw new PlatformError(ERROR_CODES.configInvalid, `${problem}: it lacks the object ${marker}`)
  })
}
