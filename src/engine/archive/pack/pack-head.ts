// SPDX-License-Identifier: Apache-2.0
// The metadata embedded in a pack, which lets a restore work from an archive listing alone.
import { crc32c } from '#base/binary/crc32c'
import type { LogId, Position } from '#contract/client/engine-client'
import type { ByteRange, PackStore, StoredObject } from '#contract/client/pack-store'
import type { PackMetadata } from '../../log/archived/pack.ts'
import { CRC_BYTES, corruptPack, PackDirectory, readTrailer, TRAILER_BYTES } from './format/pack-directory.ts'

export interface PackHead {
  readonly log: LogId
  readonly series: number
  /** JSON, kept for a restore. */
  readonly selection: unknown
  /** `to` of the pack before it in its series; -1 for the first. */
  readonly after: Position
  readonly from: Position
  readonly to: Position
}

/** The piece `head`, as JSON. */
export interface StoredHead {
  readonly head: PackHead
  readonly facts: Omit<PackMetadata, 'bytes' | 'directoryBytes' | 'directoryCrc'>
}

/** A suffix of this size holds the head and directory of most packs, so one request is enough. */
const END_BYTES = 96 * 1024

/** Rejects like `PackStore.read`, with dataDamaged for an invalid or truncated pack, or with dataVersion. */
export async function readPackHead(store: PackStore, { name, bytes }: StoredObject): Promise<{ head: PackHead; facts: PackMetadata }> {
  if (bytes < TRAILER_BYTES) throw corruptPack(name, `${bytes} bytes are too few for a pack`)
  const read = async (range: ByteRange): Promise<Buffer> => (await store.read(name, [range]))[0] as Buffer
  const endAt = Math.max(0, bytes - END_BYTES)
  const end = await read({ offset: endAt, length: bytes - endAt })
  const checked = async (what: string, { offset, length }: ByteRange, crc: number): Promise<Buffer> => {
    const found = offset >= endAt ? end.subarray(offset - endAt, offset - endAt + length) : await read({ offset, length })
    if (crc32c(found) !== crc) throw corruptPack(name, `the CRC of its ${what} does not match`)
    return found
  }
  const { directoryBytes, directoryCrc } = readTrailer(name, end)
  const offset = bytes - directoryBytes
  if (offset < 0 || directoryBytes < TRAILER_BYTES) throw corruptPack(name, 'its directory length is invalid')
  const directory = PackDirectory.decode(name, await checked('directory', { offset, length: directoryBytes - CRC_BYTES }, directoryCrc))
  const piece = directory.piece(directory.numbers.head)
  if (piece.offset + piece.length !== offset) throw corruptPack(name, 'it is not as long as its directory says')
  const { head, facts }: StoredHead = JSON.parse((await checked('head', piece, piece.crc)).toString())
  return { head, facts: { ...facts, bytes, directoryBytes, directoryCrc } }
}
