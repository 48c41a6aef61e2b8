// SPDX-License-Identifier: Apache-2.0
// The envelope of Raft entries that carry a command instead of a record batch. The table that owns the kind defines the items.
//
//   control := magic u32 | version u8 | kind u8 | count u32 | item *
//
// A record batch starts with a different magic number, so batches need no envelope.
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import { BATCH_MAGIC } from '#contract/record/record-batch'

const CONTROL_MAGIC = 0x524d5143 // 'RMQC'
const CONTROL_VERSION = 1
const HEADER_BYTES = 10

export interface ControlRecord {
  readonly kind: number
  readonly count: number
  readonly items: Buffer
}

export const isBatch = (data: Buffer): boolean => data.length >= 4 && data.readUInt32BE(0) === BATCH_MAGIC

export function encodeControl(kind: number, items: Buffer, count = 1): Buffer {
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + items.length)
  bytes.writeUInt32BE(CONTROL_MAGIC, 0)
  bytes[4] = CONTROL_VERSION
  bytes[5] = kind
  bytes.writeUInt32BE(count, 6)
  items.copy(bytes, HEADER_BYTES)
  return bytes
}

/** Throws dataDamaged or dataVersion. */
export function decodeControl(bytes: Buffer): ControlRecord {
  if (bytes.length < HEADER_BYTES || bytes.readUInt32BE(0) !== CONTROL_MAGIC)
    throw corruptEntry('neither a record batch nor a control record')
  if (bytes[4] !== CONTROL_VERSION)
    throw new PlatformError(
      ERROR_CODES.dataVersion,
      `log entry: control record of format ${bytes[4]}; this version reads ${CONTROL_VERSION}`,
    )
  return { kind: bytes.readUInt8(5), count: bytes.readUInt32BE(6), items: bytes.subarray(HEADER_BYTES) }
}

export const encodePositionCommand = (kind: number, position: Position): Buffer => encodeControl(kind, uint64Bytes(position))

export function decodePositionCommand({ items }: ControlRecord): Position {
  requireLength(items, 8)
  return readSafeInteger(items, 0)
}

export function readSafeInteger(items: Buffer, at: number): number {
  const value = readUint64(items, at)
  if (Number.isNaN(value)) throw corruptEntry('control record has an integer beyond 2^53')
  return value
}

export function requireLength(items: Buffer, length: number): void {
  if (items.length !== length) throw corruptEntry(`control record has ${items.length} bytes of items, expected ${length}`)
}

export const corruptEntry = (what: string): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, `log entry: ${what}`)
