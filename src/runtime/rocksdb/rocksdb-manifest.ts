// SPDX-License-Identifier: Apache-2.0
// Repairs a MANIFEST whose last record was written twice (facebook/rocksdb#9236).
//
// When a full disk cuts a write short, RocksDB keeps the whole record in its buffer and writes it again as it closes the file. If there is
// space by then, the file ends with a part of the record followed by the record, and RocksDB refuses to open it.
//
// Truncating such a tail loses nothing. The write was reported as failed, so RocksDB neither applied the edit nor deleted the files that
// it replaces, and it appends to that MANIFEST no more. No other fault repeats a record's header, with its checksum, inside the record: a
// corrupt record that did take effect never looks like this, and is left alone.
//
//   file   := block*                                                        32 KiB each; zeros fill a rest too short for a header
//   record := masked CRC-32C of type and data u32 LE | length u16 LE | type u8 | data
import { constants, copyFile, open, readFile } from 'node:fs/promises'
import * as path from 'node:path'
import { fileError } from '../file/file-error.ts'
import { fsyncDirectory } from '../file/sync-directory.ts'
import { maskedChecksum } from './table/table-format.ts'

const BLOCK_BYTES = 32 * 1024
const HEADER_BYTES = 7
const LENGTH_AT = 4
const TYPE_AT = 6

/** Resolves with the path of the original, which is kept, or with undefined if the MANIFEST has no such tail. Rejects like `Disk`. */
export async function truncateRepeatedRecord(directory: string): Promise<string | undefined> {
  const name = (await readFile(path.join(directory, 'CURRENT'), 'latin1').catch(() => '')).trim()
  const manifest = path.join(directory, name)
  const end = repeatedRecordAt(await readFile(manifest).catch(() => Buffer.alloc(0)))
  if (end === undefined) return undefined
  // RocksDB deletes obsolete files only if it knows their names.
  const original = path.join(directory, `torn-${name}`)
  try {
    await copyFile(manifest, original, constants.COPYFILE_FICLONE)
    await resize(original, undefined)
    await fsyncDirectory(directory)
    await resize(manifest, end)
  } catch (error) {
    throw fileError('repair', manifest, error as NodeJS.ErrnoException)
  }
  return original
}

/** Syncs the file, after truncating it if `size` is given. */
async function resize(file: string, size: number | undefined): Promise<void> {
  const handle = await open(file, 'r+')
  try {
    if (size !== undefined) await handle.truncate(size)
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** The end of the last valid record, if all that follows is two attempts to write one record. */
export function repeatedRecordAt(bytes: Buffer): number | undefined {
  let end = 0
  for (let length = recordLength(bytes, paddingAt(end)); length !== undefined; length = recordLength(bytes, end + paddingAt(end)))
    end += paddingAt(end) + length
  const tail = bytes.subarray(end)
  const padding = paddingAt(end)
  for (let cut = 1; cut < Math.min(tail.length, BLOCK_BYTES); cut++) {
    const second = tail.subarray(cut)
    const common = Math.min(cut, second.length)
    if (second.length < padding + HEADER_BYTES || tail.compare(second, 0, common, 0, common) !== 0) continue
    const wholeBytes = padding + HEADER_BYTES + second.readUInt16LE(padding + LENGTH_AT)
    if (cut >= wholeBytes || second.length > wholeBytes) continue
    // The second attempt may be incomplete too. Then the repeated header is the proof.
    if (second.length === wholeBytes ? recordLength(second, padding) !== undefined : cut >= padding + HEADER_BYTES) return end
  }
  return undefined
}

function paddingAt(offset: number): number {
  const left = BLOCK_BYTES - (offset % BLOCK_BYTES)
  return left < HEADER_BYTES ? left : 0
}

/** The size of the record at `at` with its header; undefined unless it is complete and matches its checksum. */
function recordLength(bytes: Buffer, at: number): number | undefined {
  if (at + HEADER_BYTES > bytes.length) return undefined
  const length = HEADER_BYTES + bytes.readUInt16LE(at + LENGTH_AT)
  const isValid = at + length <= bytes.length && bytes.readUInt32LE(at) === maskedChecksum(bytes, at + TYPE_AT, at + length)
  return isValid ? length : undefined
}
