// SPDX-License-Identifier: Apache-2.0
// Reads packs and intake objects past all caches, and compares them with their checksums.
import { crc32c } from '#base/binary/crc32c'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { PackStore } from '#contract/client/pack-store'
import type { Pointer } from '#contract/record/external-record'
import type { Pack } from '../../log/archived/pack.ts'
import { CRC_BYTES, corruptPack, PackDirectory } from '../pack/format/pack-directory.ts'

const READ_BYTES = 4 * 1024 * 1024

export type PayloadRange = Pick<Pointer, 'offset' | 'length' | 'crc'>

/** Rejects like `PackStore.read`, with dataDamaged, or with dataVersion. */
export async function verifyPack(store: PackStore, { name, bytes, directoryBytes, directoryCrc }: Pack): Promise<void> {
  const [end] = (await store.read(name, [{ offset: bytes - directoryBytes, length: directoryBytes }])) as [Buffer]
  const encoded = end.subarray(0, -CRC_BYTES)
  if (crc32c(encoded) !== directoryCrc || end.readUInt32BE(encoded.length) !== directoryCrc)
    throw corruptPack(name, 'the CRC of its directory does not match')
  const directory = PackDirectory.decode(name, encoded)
  await verifyRanges(store, name, directory.piecesBetween(directory.piece(0), directory.piece(directory.numbers.head)))
}

/** Reads neighbouring ranges together. Rejects like `PackStore.read`, or with dataDamaged. */
export async function verifyRanges(store: PackStore, name: string, ranges: readonly PayloadRange[]): Promise<void> {
  const reads: { readonly offset: number; length: number; readonly ranges: PayloadRange[] }[] = []
  for (const range of ranges.toSorted((a, b) => a.offset - b.offset)) {
    const last = reads.at(-1)
    if (last === undefined || range.offset - last.offset >= READ_BYTES) reads.push({ ...range, ranges: [range] })
    else {
      last.length = Math.max(last.length, range.offset + range.length - last.offset)
      last.ranges.push(range)
    }
  }
  for (const read of reads) {
    const [bytes] = (await store.read(name, [{ offset: read.offset, length: read.length }])) as [Buffer]
    for (const { offset, length, crc } of read.ranges)
      if (crc32c(bytes, 0, offset - read.offset, offset - read.offset + length) !== crc)
        throw new PlatformError(ERROR_CODES.dataDamaged, `${name} is corrupt at byte ${offset}`)
  }
}
