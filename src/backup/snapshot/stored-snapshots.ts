// SPDX-License-Identifier: Apache-2.0
// Snapshots as objects of an archive. The bytes of one are those of a backup without files (backup-format.ts), cut into parts.
//
//   name := owner '/snapshots/' number '-' time '-' stamp '/' part ('.part' | '.end')
//
// `number` is above that of all snapshots which its writer saw, so the order does not rest on clocks. `time` is ms since 1970. `stamp` is drawn, so two writers never share a
// name. Parts count from 0; the last one is called '.end' and is written last.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { objectsBelow } from '#contract/client/pack-listing'
import type { PackStore, StoredObject } from '#contract/client/pack-store'

export interface SnapshotName {
  readonly owner: string
  readonly number: number
  readonly createdAtMs: number
  /** Hexadecimal digits. */
  readonly stamp: string
}

export interface StoredSnapshot extends SnapshotName {
  /** In order. */
  readonly parts: readonly StoredObject[]
  /** Its end is there, and all parts before it. */
  readonly isComplete: boolean
}

/** A part is put when it has so many bytes; it may have a record more. */
export const PART_BYTES = 4 * 1024 * 1024
const NAME = /^(.+\/snapshots\/(\d{10})-(\d{13})-([0-9a-f]+))\/\d{6}\.(?:part|end)$/

const digits = (value: number, count: number): string => String(value).padStart(count, '0')

export const formatSnapshotName = ({ owner, number, createdAtMs, stamp }: SnapshotName): string =>
  `${owner}/snapshots/${digits(number, 10)}-${digits(createdAtMs, 13)}-${stamp}`

const partName = (snapshot: SnapshotName, part: number, isLast: boolean): string =>
  `${formatSnapshotName(snapshot)}/${digits(part, 6)}.${isLast ? 'end' : 'part'}`

export const bytesOf = ({ parts }: StoredSnapshot): number => parts.reduce((sum, { bytes }) => sum + bytes, 0)

/** The snapshots of one cluster, the newest first. Objects with other names are left out. */
export async function listSnapshots(store: PackStore, owner: string): Promise<readonly StoredSnapshot[]> {
  const found = new Map<string, SnapshotName & { readonly parts: StoredObject[] }>()
  for await (const object of objectsBelow(store, `${owner}/snapshots/`)) {
    const [, folder, number, time, stamp] = NAME.exec(object.name) ?? []
    if (folder === undefined || stamp === undefined) continue
    const snapshot = found.get(folder) ?? { owner, number: Number(number), createdAtMs: Number(time), stamp, parts: [] }
    found.set(folder, snapshot)
    snapshot.parts.push(object)
  }
  return [...found.values()].reverse().map((snapshot) => ({
    ...snapshot,
    isComplete: snapshot.parts.every(({ name }, at, all) => name === partName(snapshot, at, at === all.length - 1)),
  }))
}

/** The clusters that have written to an archive. Costs about one listing for each. */
export async function listOwners(store: PackStore): Promise<readonly string[]> {
  const owners = new Set<string>()
  for (let page = await store.list(''); page.length > 0; ) {
    let after = ''
    for (const { name } of page) {
      const [, owner] = /^([^/]+)\/(?:logs|snapshots)\//.exec(name) ?? []
      if (owner !== undefined) owners.add(owner)
      // 'z' comes after all that a cluster writes.
      after = owner === undefined ? name : `${owner}/z`
    }
    page = await store.list('', after)
  }
  return [...owners]
}

/** Rejects as `chunks` and the store do; then some parts may be there. */
export async function putSnapshot(store: PackStore, name: SnapshotName, chunks: AsyncIterable<Buffer>): Promise<StoredSnapshot> {
  const parts: StoredObject[] = []
  let held: Buffer[] = []
  let bytes = 0
  const put = async (isLast: boolean): Promise<void> => {
    const part = { name: partName(name, parts.length, isLast), bytes }
    await store.put(part.name, held)
    parts.push(part)
    held = []
    bytes = 0
  }
  for await (const chunk of chunks) {
    if (bytes >= PART_BYTES) await put(false)
    held.push(chunk)
    bytes += chunk.length
  }
  await put(true)
  return { ...name, parts, isComplete: true }
}

/** The bytes of a snapshot, not verified. Throws dataDamaged for a part that is gone, and as the store does. */
export async function* snapshotChunks(store: PackStore, { parts }: StoredSnapshot): AsyncGenerator<Buffer, void> {
  for (const { name, bytes } of parts) {
    try {
      if (bytes > 0) yield* await store.read(name, [{ offset: 0, length: bytes }])
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.notFound)) throw error
      throw new PlatformError(ERROR_CODES.dataDamaged, `${name} is gone`, { cause: error })
    }
  }
}

/** The end goes first, so that what a failure leaves is never taken for complete. */
export async function removeSnapshot(store: PackStore, { parts }: StoredSnapshot): Promise<void> {
  const names = parts.map(({ name }) => name)
  await store.remove(names.slice(-1))
  if (names.length > 1) await store.remove(names.slice(0, -1))
}
