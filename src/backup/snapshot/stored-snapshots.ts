// SPDX-License-Identifier: Apache-2.0
// Stores snapshots as archive objects. A snapshot is a backup without files (backup-format.ts), split into parts.
//
//   name := owner '/snapshots/' number '-' time '-' stamp '/' (part ('.part' | '.end') | time '.current')
//
// `number` exceeds that of every snapshot the writer saw, so ordering does not depend on clocks. `time` is in epoch milliseconds.
// `stamp` is random, so two writers never share a name. Parts count from 0; the '.end' part is written last. A '.current' object
// is a renewal: it says that nothing had changed by its time.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { listAllObjects } from '#contract/client/pack-listing'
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
  /** The final part and all earlier parts exist. */
  readonly isComplete: boolean
  /** The names of its renewals. */
  readonly renewals: readonly string[]
  /** When it was last known to have the current state. */
  readonly currentAtMs: number
}

/** Target size of a part, exceeded by at most one record. */
export const PART_BYTES = 4 * 1024 * 1024
const PART_HALVINGS_MAX = 4
const PART_ATTEMPTS_MAX = 3
const NAME = /^(.+\/snapshots\/(\d{10})-(\d{13})-([0-9a-f]+))\/(?:\d{6}\.(?:part|end)|(\d{13})\.current)$/
const RENEWAL = Buffer.from('The snapshot in this folder was still current at the time in this name.\n')

const digits = (value: number, count: number): string => String(value).padStart(count, '0')

export const formatSnapshotName = ({ owner, number, createdAtMs, stamp }: SnapshotName): string =>
  `${owner}/snapshots/${digits(number, 10)}-${digits(createdAtMs, 13)}-${stamp}`

const partName = (snapshot: SnapshotName, part: number, isLast: boolean): string =>
  `${formatSnapshotName(snapshot)}/${digits(part, 6)}.${isLast ? 'end' : 'part'}`

export const bytesOf = ({ parts }: StoredSnapshot): number => parts.reduce((sum, { bytes }) => sum + bytes, 0)

/** The snapshots of one cluster, the newest first. Objects with other names are left out. */
export async function listSnapshots(store: PackStore, owner: string): Promise<readonly StoredSnapshot[]> {
  const found = new Map<string, SnapshotName & { readonly parts: StoredObject[]; readonly renewals: string[]; currentAtMs: number }>()
  for await (const object of listAllObjects(store, `${owner}/snapshots/`)) {
    const [, folder, number, time, stamp, renewedAt] = NAME.exec(object.name) ?? []
    if (folder === undefined || stamp === undefined) continue
    const name = { owner, number: Number(number), createdAtMs: Number(time), stamp }
    const snapshot = found.get(folder) ?? { ...name, parts: [], renewals: [], currentAtMs: name.createdAtMs }
    found.set(folder, snapshot)
    if (renewedAt === undefined) snapshot.parts.push(object)
    else {
      snapshot.renewals.push(object.name)
      snapshot.currentAtMs = Number(renewedAt)
    }
  }
  return [...found.values()].reverse().map((snapshot) => ({
    ...snapshot,
    isComplete:
      snapshot.parts.length > 0 && snapshot.parts.every(({ name }, at, all) => name === partName(snapshot, at, at === all.length - 1)),
  }))
}

/** A failure of `chunks` or the store may leave some parts behind. Each of the `failures` before this attempt halves the parts. */
export async function putSnapshot(
  store: PackStore,
  name: SnapshotName,
  chunks: AsyncIterable<Buffer>,
  failures = 0,
): Promise<StoredSnapshot> {
  const parts: StoredObject[] = []
  const partBytes = PART_BYTES >> Math.min(failures, PART_HALVINGS_MAX)
  let buffered: Buffer[] = []
  let bytes = 0
  const put = async (isLast: boolean): Promise<void> => {
    const part = { name: partName(name, parts.length, isLast), bytes }
    await putPart(store, part.name, buffered)
    parts.push(part)
    buffered = []
    bytes = 0
  }
  for await (const chunk of chunks) {
    if (bytes >= partBytes) await put(false)
    buffered.push(chunk)
    bytes += chunk.length
  }
  await put(true)
  return { ...name, parts, isComplete: true, renewals: [], currentAtMs: name.createdAtMs }
}

/** Notes in the archive that the snapshot still has the current state, in place of its earlier renewals. */
export async function renewSnapshot(store: PackStore, snapshot: StoredSnapshot, nowMs: number): Promise<StoredSnapshot> {
  const name = `${formatSnapshotName(snapshot)}/${digits(nowMs, 13)}.current`
  const earlier = snapshot.renewals.filter((other) => other !== name)
  if (!snapshot.renewals.includes(name)) await store.put(name, [RENEWAL])
  if (earlier.length > 0) await store.remove(earlier)
  return { ...snapshot, renewals: [name], currentAtMs: nowMs }
}

/** An upload that breaks off is repeated, so that the parts before it are not written in vain. */
async function putPart(store: PackStore, name: string, buffers: readonly Buffer[]): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    let steps = 0
    try {
      return await store.put(name, buffers, { onProgress: () => steps++ })
    } catch (error) {
      if (steps === 0 || attempt === PART_ATTEMPTS_MAX || !isPlatformError(error, ERROR_CODES.unreachable)) throw error
    }
  }
}

/** Yields unverified bytes. Throws dataDamaged for a missing part, or the store's error. */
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

/** Deletes the final part first, so that a partly deleted snapshot never appears complete. */
export async function removeSnapshot(store: PackStore, { parts, renewals }: StoredSnapshot): Promise<void> {
  const names = [...renewals, ...parts.map(({ name }) => name)]
  await store.remove(names.slice(-1))
  if (names.length > 1) await store.remove(names.slice(0, -1))
}
