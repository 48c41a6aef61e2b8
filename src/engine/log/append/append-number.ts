// SPDX-License-Identifier: Apache-2.0
// Batch numbers for deduplication in a cluster. The node that received the messages forwards their batch to the log's leader, and may
// resend it after a leader change. A trailer in the Raft entry therefore identifies the writer and the batch.
//
//   entry   := batch trailer?                                         the length in the header of the batch says where it ends
//   trailer := magic u32 | node u32 | boot u64 | number u64           24 bytes
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { AppendOutcome } from '#contract/client/engine-client'
import { batchLengthOf, ENTRY_SPARE_BYTES, type RecordBatch } from '#contract/record/record-batch'

/** Identifies a batch. Each incarnation (`boot`) of a node numbers its batches consecutively per log. */
export interface AppendNumber {
  readonly node: number
  readonly boot: number
  readonly number: number
  /** The lowest number that the writer still waits for. Earlier batches were answered or abandoned. */
  readonly lowest: number
}

/** The part of an `AppendNumber` that is stored in the entry's trailer. */
export type EntryNumber = Omit<AppendNumber, 'lowest'>

/** Makes a log refuse the node's batches from incarnations before `boot`. */
export type Fence = Pick<AppendNumber, 'node' | 'boot'>

export type NumberedOutcome =
  | AppendOutcome
  /**
   * The batch was definitely not stored. 'notLeader': retry at the leader. 'outOfOrder': an earlier batch is missing. 'fenced': the
   * writer's incarnation was superseded or fenced.
   */
  | { readonly kind: 'refused'; readonly reason: 'notLeader' | 'outOfOrder' | 'fenced' }

export const NOT_LEADER: NumberedOutcome = { kind: 'refused', reason: 'notLeader' }

const TRAILER_MAGIC = 0x524d514e // 'RMQN'
const TRAILER_BYTES = ENTRY_SPARE_BYTES

/** A batch and the entry that holds it: both are views of the same memory. */
export interface NumberedEntry {
  readonly batch: RecordBatch
  readonly data: Buffer
}

/** Appends the trailer. A batch that may already be in a log is copied first, because the leader rewrites its header. */
export function numberedEntry(batch: RecordBatch, { node, boot, number }: EntryNumber): NumberedEntry {
  const isFresh = batch.term === 0 && batch.spareBytes >= TRAILER_BYTES
  const writable = isFresh ? batch : batch.copy(TRAILER_BYTES)
  const { bytes } = writable
  const data = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length + TRAILER_BYTES)
  data.writeUInt32BE(TRAILER_MAGIC, bytes.length)
  data.writeUInt32BE(node, bytes.length + 4)
  writeUint64(data, boot, bytes.length + 8)
  writeUint64(data, number, bytes.length + 16)
  return { batch: writable, data }
}

/** Strips the trailer from an entry. Does not validate the batch. */
export function batchBytesOf(data: Buffer): Buffer {
  const length = batchLengthOf(data)
  return length < data.length ? data.subarray(0, length) : data
}

/** Decodes the trailer after a batch of `batchBytes` bytes; undefined without a trailer. Throws dataDamaged. */
export function entryNumberOf(data: Buffer, batchBytes: number): EntryNumber | undefined {
  if (data.length === batchBytes) return undefined
  if (data.length !== batchBytes + TRAILER_BYTES || data.readUInt32BE(batchBytes) !== TRAILER_MAGIC)
    throw new PlatformError(ERROR_CODES.dataDamaged, 'log entry: malformed trailer after the record batch')
  return { node: data.readUInt32BE(batchBytes + 4), boot: readUint64(data, batchBytes + 8), number: readUint64(data, batchBytes + 16) }
}
