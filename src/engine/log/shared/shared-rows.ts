// SPDX-License-Identifier: Apache-2.0
// The rows of shared partitions. Topics and partitions are also kept in memory; batches and producers are only in the store.
//
//   topic     := 'z' 0 topic id                               -> is deleted u8 | name
//   partition := 'z' 0 topic id | index u32                   -> the fields of `PartitionState`, u64 each
//   batch     := 'z' 1 topic id | index u32 | end offset u64  -> count u32 | size u32 | the other fields of `BatchRow`, u64 each
//   producer  := 'z' 2 topic id | index u32 | producer u64    -> as in producer-table.ts, with offsets for positions
import { prefixEnd, readUint64, writeUint64 } from '#base/binary/bytes'
import type { KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Offset } from '#contract/client/shared-partition-client'
import { corruptLog, keysOfKind, PREFIX_BYTES } from '../store/key-layout.ts'

export const SHARED_KEY_KIND = 'z'
export const ROW = { state: 0, batch: 1, producer: 2 } as const

type RowKind = (typeof ROW)[keyof typeof ROW]

const TOPIC_KEY_BYTES = PREFIX_BYTES + 17
const PARTITION_KEY_BYTES = TOPIC_KEY_BYTES + 4
const STATE_BYTES = 64
const BATCH_BYTES = 48

export interface PartitionId {
  readonly topicId: string
  readonly index: number
}

export interface PartitionState {
  first: Offset
  end: Offset
  /** The total size of the payloads before the batch that holds `first`, and of all payloads, since the partition began. */
  bytesBefore: number
  bytesEnd: number
  /** A lower bound on the append time of the batch that holds `first`. */
  oldestMs: number
  /** The highest producer timestamp so far, including those of deleted batches. */
  newestMs: number
  /** The state is the same at all positions of the log from this one on. */
  changedAt: Position
  /** This replica has removed the records before this offset. */
  cleanedTo: Offset
}

export interface BatchRow {
  readonly end: Offset
  readonly count: number
  /** The size of the payload. */
  readonly size: number
  readonly position: Position
  readonly appendTimeMs: number
  readonly newestMs: number
  /** The partition's `bytesEnd` and `newestMs` after this batch. Neither decreases, so both allow a binary search. */
  readonly bytesEnd: number
  readonly newestSoFarMs: number
}

export type StateRow =
  | { readonly topicId: string; readonly name: string; readonly isDeleted: boolean }
  | (PartitionId & { readonly state: PartitionState })

export class SharedKeys {
  readonly all: KvRange

  constructor(log: LogId) {
    this.all = keysOfKind(log, SHARED_KEY_KIND)
  }

  ofKind(kind: RowKind): KvRange {
    return rangeOf(Buffer.concat([this.all.gte, Buffer.of(kind)]))
  }

  ofTopic(kind: RowKind, topicId: string): KvRange {
    return rangeOf(this.#key(kind, topicId, TOPIC_KEY_BYTES))
  }

  topic(topicId: string): Buffer {
    return this.#key(ROW.state, topicId, TOPIC_KEY_BYTES)
  }

  partition({ topicId, index }: PartitionId): Buffer {
    const key = this.#key(ROW.state, topicId, PARTITION_KEY_BYTES)
    key.writeUInt32BE(index, TOPIC_KEY_BYTES)
    return key
  }

  batch(partition: PartitionId, end: Offset): Buffer {
    return this.#numbered(ROW.batch, partition, end)
  }

  /** The batches that end in (from, to]. */
  batches(partition: PartitionId, from: Offset, to: Offset): KvRange {
    return { gte: this.batch(partition, from + 1), lt: this.batch(partition, to + 1) }
  }

  producer(partition: PartitionId, producer: number): Buffer {
    return this.#numbered(ROW.producer, partition, producer)
  }

  producers(partition: PartitionId): KvRange {
    return rangeOf(this.producer(partition, 0).subarray(0, PARTITION_KEY_BYTES))
  }

  #numbered(kind: RowKind, { topicId, index }: PartitionId, value: number): Buffer {
    const key = this.#key(kind, topicId, PARTITION_KEY_BYTES + 8)
    key.writeUInt32BE(index, TOPIC_KEY_BYTES)
    writeUint64(key, value, PARTITION_KEY_BYTES)
    return key
  }

  #key(kind: RowKind, topicId: string, length: number): Buffer {
    const key = Buffer.allocUnsafe(length)
    key.set(this.all.gte)
    key[PREFIX_BYTES] = kind
    key.write(topicId, PREFIX_BYTES + 1, 'hex')
    return key
  }
}

const rangeOf = (prefix: Buffer): KvRange => ({ gte: prefix, lt: prefixEnd(prefix) })

/** The end offset in the key of a batch, or the id in the key of a producer. */
export const numberOfKey = (key: Buffer): number => readUint64(key, PARTITION_KEY_BYTES)

export const encodeTopicRow = (name: string, isDeleted: boolean): Buffer => Buffer.concat([Buffer.of(Number(isDeleted)), Buffer.from(name)])

export function encodePartitionState(state: PartitionState): Buffer {
  const bytes = Buffer.allocUnsafe(STATE_BYTES)
  writeUint64(bytes, state.first, 0)
  writeUint64(bytes, state.end, 8)
  writeUint64(bytes, state.bytesBefore, 16)
  writeUint64(bytes, state.bytesEnd, 24)
  writeUint64(bytes, state.oldestMs, 32)
  writeUint64(bytes, state.newestMs, 40)
  writeUint64(bytes, state.changedAt, 48)
  writeUint64(bytes, state.cleanedTo, 56)
  return bytes
}

/** Throws dataDamaged. */
export function decodeStateRow({ key, value }: KvPair): StateRow {
  const topicId = key.toString('hex', PREFIX_BYTES + 1, TOPIC_KEY_BYTES)
  if (key.length === TOPIC_KEY_BYTES && value.length > 1) return { topicId, name: value.toString('utf8', 1), isDeleted: value[0] !== 0 }
  if (key.length !== PARTITION_KEY_BYTES || value.length !== STATE_BYTES) throw corruptLog('the state of a shared partition is malformed')
  const state = {
    first: readUint64(value, 0),
    end: readUint64(value, 8),
    bytesBefore: readUint64(value, 16),
    bytesEnd: readUint64(value, 24),
    oldestMs: readUint64(value, 32),
    newestMs: readUint64(value, 40),
    changedAt: readUint64(value, 48),
    cleanedTo: readUint64(value, 56),
  }
  return { topicId, index: key.readUInt32BE(TOPIC_KEY_BYTES), state }
}

export function encodeBatchRow(row: Omit<BatchRow, 'end'>): Buffer {
  const bytes = Buffer.allocUnsafe(BATCH_BYTES)
  bytes.writeUInt32BE(row.count, 0)
  bytes.writeUInt32BE(row.size, 4)
  writeUint64(bytes, row.position, 8)
  writeUint64(bytes, row.appendTimeMs, 16)
  writeUint64(bytes, row.newestMs, 24)
  writeUint64(bytes, row.bytesEnd, 32)
  writeUint64(bytes, row.newestSoFarMs, 40)
  return bytes
}

/** Throws dataDamaged. */
export function decodeBatchRow({ key, value }: KvPair): BatchRow {
  if (value.length !== BATCH_BYTES) throw corruptLog(`the index entry of a shared partition has ${value.length} bytes`)
  return {
    end: numberOfKey(key),
    count: value.readUInt32BE(0),
    size: value.readUInt32BE(4),
    position: readUint64(value, 8),
    appendTimeMs: readUint64(value, 16),
    newestMs: readUint64(value, 24),
    bytesEnd: readUint64(value, 32),
    newestSoFarMs: readUint64(value, 40),
  }
}

/** A position that the batch's record keeps until it is removed, even if its first messages are trimmed. */
export const lastPositionOf = ({ position, count }: BatchRow): Position => position + count - 1
