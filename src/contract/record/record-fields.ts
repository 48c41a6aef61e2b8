// SPDX-License-Identifier: Apache-2.0
// Record attributes and the encoding of optional fields; `record-batch` defines the format.
import { writeUint64 } from '#base/binary/bytes'

/** Attributes of a record: the low two bits are the QoS. */
export const ATTRIBUTE = {
  qosMask: 0x0003,
  /** Latest value of its topic: enters the retained view. An empty payload removes the value. */
  retain: 0x0004,
  expiry: 0x0008,
  /** Carries a sequence (MQTT: packet id) that its log remembers until it is released (D14). */
  sequence: 0x0010,
  headers: 0x0020,
  /** Has a key, by which the record can be looked up within its topic. */
  key: 0x0040,
  /** Carries the session epoch, so that a late duplicate is not mistaken for a new message. Clusters only. */
  epoch: 0x0080,
  /** Holds many messages (`packed-record`). Has no other optional field but the headers of `shared-record`. */
  packed: 0x0100,
  /** Shares its topic with the will message of connection `epoch`, and must not be stored after it. Clusters only. */
  beforeWill: 0x0200,
  /** Not a message: the payload is a command for the queue table. Queue logs only. */
  command: 0x0400,
  /** Qualifies `key`: the field holds the publisher's identity (`record-author`) and is not indexed. */
  author: 0x0800,
  /** The payload field holds a pointer to the payload (`external-record`). */
  external: 0x1000,
  /** Carries an origin mark (`origin-mark`), by which the log drops a repeated output of a rule or link. */
  mark: 0x2000,
} as const

/** Whether the key field holds a lookup key. No producer mixes keys and authors in one batch. */
export const hasKey = (attributes: number): boolean => (attributes & (ATTRIBUTE.key | ATTRIBUTE.author)) === ATTRIBUTE.key

/** Encoded size of the fields selected by `optional`. */
export const optionalBytes = (optional: number, headers: Buffer, key: Buffer): number =>
  (optional & ATTRIBUTE.expiry ? 8 : 0) +
  (optional & ATTRIBUTE.sequence ? 4 : 0) +
  (optional & ATTRIBUTE.epoch ? 8 : 0) +
  (optional & ATTRIBUTE.headers ? 4 + headers.length : 0) +
  (optional & ATTRIBUTE.key ? 2 + key.length : 0)

/** Returns the end offset. */
export function writeOptional(
  bytes: Buffer,
  from: number,
  optional: number,
  expiryMs: number,
  sequence: number,
  epoch: number,
  headers: Buffer,
  key: Buffer,
): number {
  let at = from
  if (optional & ATTRIBUTE.expiry) {
    writeUint64(bytes, expiryMs, at)
    at += 8
  }
  if (optional & ATTRIBUTE.sequence) {
    bytes.writeUInt32BE(sequence, at)
    at += 4
  }
  if (optional & ATTRIBUTE.epoch) {
    writeUint64(bytes, epoch, at)
    at += 8
  }
  if (optional & ATTRIBUTE.headers) {
    bytes.writeUInt32BE(headers.length, at)
    headers.copy(bytes, at + 4)
    at += 4 + headers.length
  }
  if (optional & ATTRIBUTE.key) {
    bytes.writeUInt16BE(key.length, at)
    key.copy(bytes, at + 2)
    at += 2 + key.length
  }
  return at
}
