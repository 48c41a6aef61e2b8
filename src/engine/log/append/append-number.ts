// SPDX-License-Identifier: Apache-2.0
// In a cluster a batch comes to the leader of its log by way of the node that took the messages, and may come again after a change of leader. So the
// entry of the batch says who wrote it, behind the batch:
//
//   entry   := batch trailer?                                         the length in the header of the batch says where it ends
//   trailer := magic u32 | node u32 | boot u64 | number u64           24 bytes
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { AppendOutcome } from '#contract/client/engine-client'
import { batchLengthOf, ENTRY_ROOM_BYTES, type RecordBatch } from '#contract/record/record-batch'

/** A batch of one life of a node: each log gets its batches numbered one after the other. */
export interface AppendNumber {
  readonly node: number
  readonly boot: number
  readonly number: number
  /** First number that the writer still waits for: those before it are answered or given up. */
  readonly lowest: number
}

/** What an entry says of its writer. */
export type EntryNumber = Omit<AppendNumber, 'lowest'>

/** A log that has taken it refuses the batches of that node which have a lower boot. */
export type Fence = Pick<AppendNumber, 'node' | 'boot'>

export type NumberedOutcome =
  | AppendOutcome
  /** Certainly not stored. 'notLeader': another replica takes it. 'outOfOrder': one before it is missing. 'fenced': a later life of the node has written, or the log has taken a fence. */
  | { readonly kind: 'refused'; readonly reason: 'notLeader' | 'outOfOrder' | 'fenced' }

export const NOT_LEADER: NumberedOutcome = { kind: 'refused', reason: 'notLeader' }

const TRAILER_MAGIC = 0x524d514e // 'RMQN'
const TRAILER_BYTES = ENTRY_ROOM_BYTES

/** A batch and the entry that holds it: both are views of the same memory. */
export interface NumberedEntry {
  readonly batch: RecordBatch
  readonly data: Buffer
}

/** Writes the number behind the batch. What may be in a log already is copied, as the leader is going to write into the header, too. */
export function numberedEntry(batch: RecordBatch, { node, boot, number }: EntryNumber): NumberedEntry {
  const isFresh = batch.term === 0 && batch.room >= TRAILER_BYTES
  const free = isFresh ? batch : batch.copy(TRAILER_BYTES)
  const { bytes } = free
  const data = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length + TRAILER_BYTES)
  data.writeUInt32BE(TRAILER_MAGIC, bytes.length)
  data.writeUInt32BE(node, bytes.length + 4)
  writeUint64(data, boot, bytes.length + 8)
  writeUint64(data, number, bytes.length + 16)
  return { batch: free, data }
}

/** The bytes of the batch in an entry that begins like one. Whoever parses them checks them. */
export function batchBytesOf(data: Buffer): Buffer {
  const length = batchLengthOf(data)
  return length < data.length ? data.subarray(0, length) : data
}

/** What follows the batch of `batchBytes` bytes in its entry; undefined for nothing. Throws dataDamaged. */
export function entryNumberOf(data: Buffer, batchBytes: number): EntryNumber | undefined {
  if (data.length === batchBytes) return undefined
  if (data.length !== batchBytes + TRAILER_BYTES || data.readUInt32BE(batchBytes) !== TRAILER_MAGIC)
    throw new PlatformError(ERROR_CODES.dataDamaged, 'log entry: what follows the record batch is no number')
  return { node: data.readUInt32BE(batchBytes + 4), boot: readUint64(data, batchBytes + 8), number: readUint64(data, batchBytes + 16) }
}
