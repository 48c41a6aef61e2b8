// SPDX-License-Identifier: Apache-2.0
// A packed record holds many messages in the format of the protocol that brought them, often compressed, and takes a position for each. Logs store, copy and read it whole, and know
// of its content only what its fields say (D-801). `record-batch` has the grammar.
import { readUint64, writeUint64 } from '#base/binary/bytes'

export interface PackedFields {
  /** Positions that the record takes, at least one. Compaction may leave fewer messages in it. */
  readonly count: number
  /** The latest time that a publisher gave to one of the messages, in ms since 1970; 0 for none. */
  readonly newestMs: number
  /** Numbers its messages, so that the log stores none twice. NO_PRODUCER for one that does not. */
  readonly producer: number
  /** Raised when the producer begins to count anew. */
  readonly producerEpoch: number
  /** Number of the first message. The others follow it, and 0 follows SEQUENCE_MAX. */
  readonly firstSequence: number
}

export const NO_PRODUCER = 0
export const SEQUENCE_MAX = 0x7fff_ffff
export const PACKED_FIELDS_BYTES = 28

/** The sequence that is so far after another one. */
export const sequenceAfter = (sequence: number, distance: number): number => (sequence + distance) & SEQUENCE_MAX

/** The last two bytes are zero: they are kept for the marks of transactions. */
export function writePackedFields(bytes: Buffer, at: number, fields: PackedFields): void {
  bytes.writeUInt32BE(fields.count, at)
  writeUint64(bytes, fields.newestMs, at + 4)
  writeUint64(bytes, fields.producer, at + 12)
  bytes.writeUInt32BE(fields.firstSequence, at + 20)
  bytes.writeUInt16BE(fields.producerEpoch, at + 24)
  bytes.writeUInt16BE(0, at + 26)
}

export const readPackedFields = (bytes: Buffer, at: number): PackedFields => ({
  count: bytes.readUInt32BE(at),
  newestMs: readUint64(bytes, at + 4),
  producer: readUint64(bytes, at + 12),
  firstSequence: bytes.readUInt32BE(at + 20),
  producerEpoch: bytes.readUInt16BE(at + 24),
})
