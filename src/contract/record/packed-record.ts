// SPDX-License-Identifier: Apache-2.0
// A packed record holds many messages in their protocol's own format, often compressed, and takes one position per message. Logs treat
// it as opaque apart from these fields (D-801).

import { readUint64, writeUint64 } from '#base/binary/bytes'
import type { Mutable } from '#base/mutable'

export interface PackedFields {
  /** Positions that the record takes, at least one. Compaction may leave fewer messages in it. */
  readonly count: number
  /** The highest producer timestamp, in ms since 1970; 0 for none. */
  readonly newestMs: number
  /** Id of an idempotent producer, or NO_PRODUCER. */
  readonly producer: number
  /** Incremented when the producer restarts its sequence. */
  readonly producerEpoch: number
  /** Sequence number of the first message. Sequences wrap to 0 after SEQUENCE_MAX. */
  readonly firstSequence: number
  /** Set for the messages of a transaction, and for the marker that ends it. A marker has no messages and no sequence. */
  readonly transaction?: 'data' | 'commit' | 'abort' | undefined
}

/** The index is the stored code. */
const TRANSACTION_CODES = [undefined, 'data', 'commit', 'abort'] as const

export const isMarker = (fields: PackedFields | undefined): boolean => fields?.transaction === 'commit' || fields?.transaction === 'abort'

export const NO_PRODUCER = 0
/** A restore skips this many producer ids: more than the lost cluster can have assigned since its metadata was copied. */
export const PRODUCER_IDS_SKIPPED = 2 ** 32
export const SEQUENCE_MAX = 0x7fff_ffff
export const PACKED_FIELDS_BYTES = 28

/**
 * A *copied* record comes from another log and keeps its position (D-4140). It has no producer, so its epoch holds these flags, and the
 * rest of the epoch and the sequence hold the low 46 bits of that position. No producer's epoch has the highest bit.
 */
const COPY = { isCopied: 0x8000, isHistory: 0x4000, highBits: 0x3fff } as const
/** The most positions of a copied record. Chunks and packs store 32-bit distances between their records. */
export const COPIED_COUNT_MAX = 2 ** 29

/** `isHistory`: only reads that are `asStored` or `withHistory` return the messages. */
export const copiedAt = (position: number, isHistory: boolean): Pick<PackedFields, 'producer' | 'producerEpoch' | 'firstSequence'> => ({
  producer: NO_PRODUCER,
  producerEpoch: COPY.isCopied | (isHistory ? COPY.isHistory : 0) | (Math.floor(position / 2 ** 32) & COPY.highBits),
  firstSequence: position % 2 ** 32,
})

export const isHistory = (fields: PackedFields | undefined): boolean => (fields?.producerEpoch ?? 0) >= (COPY.isCopied | COPY.isHistory)

/** Whether the fields at `at` are those of a copied record that belongs at another position. */
export function isMisplacedAt(bytes: Buffer, at: number, position: number): boolean {
  const epoch = bytes.readUInt16BE(at + 24)
  if (epoch < COPY.isCopied) return false
  const { producerEpoch, firstSequence } = copiedAt(position, (epoch & COPY.isHistory) !== 0)
  return epoch !== producerEpoch || bytes.readUInt32BE(at + 20) !== firstSequence
}

export const sequenceAfter = (sequence: number, distance: number): number => (sequence + distance) & SEQUENCE_MAX

export function writePackedFields(bytes: Buffer, at: number, fields: PackedFields): void {
  bytes.writeUInt32BE(fields.count, at)
  writeUint64(bytes, fields.newestMs, at + 4)
  writeUint64(bytes, fields.producer, at + 12)
  bytes.writeUInt32BE(fields.firstSequence, at + 20)
  bytes.writeUInt16BE(fields.producerEpoch, at + 24)
  bytes.writeUInt16BE(TRANSACTION_CODES.indexOf(fields.transaction), at + 26)
}

export const hasTransactionAt = (bytes: Buffer, at: number): boolean => bytes[at + 27] !== 0

export function readPackedFields(bytes: Buffer, at: number): PackedFields {
  const fields: Mutable<PackedFields> = {
    count: bytes.readUInt32BE(at),
    newestMs: readUint64(bytes, at + 4),
    producer: readUint64(bytes, at + 12),
    firstSequence: bytes.readUInt32BE(at + 20),
    producerEpoch: bytes.readUInt16BE(at + 24),
  }
  // A spread would give each result a hidden class of its own in V8, which slows down every reader.
  if (hasTransactionAt(bytes, at)) fields.transaction = TRANSACTION_CODES[bytes.readUInt16BE(at + 26)]
  return fields
}
