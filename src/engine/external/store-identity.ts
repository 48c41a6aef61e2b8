// SPDX-License-Identifier: Apache-2.0
// Proves that an [[archive]] table leads every node to the same store. The first node to use it writes a marker with a random name, and
// records the name in the metadata; the others must find the marker. A node with another bucket would otherwise acknowledge messages
// that nobody else can read.
//
//   'external-store/' owner '/' archive   -> the marker's name

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Random } from '#base/port/random'
import type { KvClient } from '#contract/client/kv-client'
import { hasObject } from '#contract/client/pack-listing'
import type { Archive, PackStore } from '#contract/client/pack-store'
import type { Restoration } from '#contract/client/restoration'
import type { ArchiveOwner } from '../archive/archive-owner.ts'

const NAME_BYTES = 10

export const newMarkerName = (random: Random): string => `identity/${random.bytes(NAME_BYTES).toString('hex')}`

export interface IdentityDeps {
  readonly kv: Pick<KvClient, 'get' | 'compareAndSet'>
  /** A restored cluster has a new owner, and may use a copy of the store. */
  readonly owner: Pick<ArchiveOwner, 'get'>
  readonly random: Random
  readonly restoration: Pick<Restoration, 'isReadOnly'>
}

/** Names some objects that the logs refer to, and that were written to the archive by a node which had found its marker. */
export type Witnesses = (archive: string) => Promise<readonly string[]>

export interface Marker {
  readonly name: string
  readonly cluster: string
}

const keyOf = (cluster: string, archive: string): Buffer => Buffer.from(`external-store/${cluster}/${archive}`)

export const putMarker = (store: PackStore, { name, cluster }: Marker): Promise<void> =>
  store.put(name, [Buffer.from(`The cluster ${cluster} keeps external topics here. Do not delete this object.\n`)])

/** Reads the local replica. The value never changes, so only its absence needs a quorum. */
export async function knownMarker({ kv, owner }: IdentityDeps, archive: string): Promise<Marker | undefined> {
  const cluster = await owner.get()
  const { item } = await kv.get(keyOf(cluster, archive), { consistency: 'stale' })
  return item && { name: item.value.toString(), cluster }
}

/** Proposes this node's candidate `own`, unless the archive has a marker. Undefined if the candidate has become the marker. */
export async function proposeMarker(
  { kv, owner }: IdentityDeps,
  { name: archive, store }: Archive,
  own: string,
): Promise<Marker | undefined> {
  const cluster = await owner.get()
  const key = keyOf(cluster, archive)
  let { item } = await kv.get(key)
  if (item === undefined) {
    await putMarker(store, { name: own, cluster })
    const reply = await kv.compareAndSet(key, 0, Buffer.from(own))
    item = reply.kind === 'conflict' ? reply.item : undefined
    if (item === undefined || item.value.toString() === own) return undefined
    await store.remove([own])
  }
  return { name: item.value.toString(), cluster }
}

/** Rejects with configInvalid if the store has neither the marker nor a witness. Resolves with whether the marker is there. */
export async function requireSameStore({ name: archive, store }: Archive, marker: Marker, witnesses: Witnesses): Promise<boolean> {
  if (await hasObject(store, marker.name)) return true
  for (const name of await witnesses(archive)) if (await hasObject(store, name)) return false
  const problem = `archive '${archive}' of this node is not the store that the cluster uses under that name, or was emptied`
  throw new PlatformError(ERROR_CODES.configInvalid, `${problem}: it lacks the object ${marker.name}`)
}
