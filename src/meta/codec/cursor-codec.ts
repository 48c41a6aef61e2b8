// SPDX-License-Identifier: Apache-2.0
// Storage format of session cursors and of the holder record that fences writes to them.
import { readUint64 } from '#base/binary/bytes'
import type { Cursor, InFlight, ReplayPosition } from '#contract/record/session'
import { FieldReader } from './field-reader.ts'
import { FieldWriter } from './field-writer.ts'

const CURSOR_VERSION = 1
/** Adds the shared subscription's uid to each in-flight message flagged SHARED. Written only when needed. */
const CURSOR_SHARED_VERSION = 2
/** Also appends the positions of replaying subscriptions. Written only when needed. */
const CURSOR_REPLAY_VERSION = 3
const HOLDER_VERSION = 1
/** Byte offsets in a holder record. */
const HOLDER_AT = { epoch: 1, count: 9, logs: 13 } as const
const IN_FLIGHT_BYTES = 15
const QOS_MASK = 3
const RELEASED = 4
const SHARED = 8
const RETAINED = 16

/** The current owner of a session's cursors. Writes with a lower epoch come from a previous owner and are rejected. */
export interface CursorHolder {
  readonly epoch: number
  /** The logs that have a cursor, ascending. Used to delete the cursors when the session ends. */
  readonly logs: readonly number[]
}

export function encodeHolder(holder: CursorHolder): Buffer {
  const writer = new FieldWriter(HOLDER_VERSION).uint64(holder.epoch).uint32(holder.logs.length)
  for (const log of holder.logs) writer.uint32(log)
  return writer.take()
}

export function decodeHolder(bytes: Buffer): CursorHolder {
  const reader = new FieldReader(bytes, HOLDER_VERSION, 'a stored cursor holder')
  const epoch = reader.uint64()
  const logs: number[] = []
  for (let left = reader.uint32(); left > 0; left--) logs.push(reader.uint32())
  reader.end()
  return { epoch, logs }
}

/** Reads the epoch without decoding the list of logs, which may be long. */
export const epochOfHolder = (bytes: Buffer): number =>
  bytes[0] === HOLDER_VERSION ? readUint64(bytes, HOLDER_AT.epoch) : decodeHolder(bytes).epoch

/** Binary search for a log in an encoded holder record. */
export function holderHasLog(bytes: Buffer, log: number): boolean {
  let low = 0
  let high = bytes.readUInt32BE(HOLDER_AT.count)
  while (low < high) {
    const middle = (low + high) >> 1
    const listed = bytes.readUInt32BE(HOLDER_AT.logs + middle * 4)
    if (listed === log) return true
    if (listed < log) low = middle + 1
    else high = middle
  }
  return false
}

export function encodeCursor(cursor: Cursor): Buffer {
  const { replays } = cursor
  const shared = cursor.inFlight.some(({ share }) => share !== undefined)
  const version = replays !== undefined ? CURSOR_REPLAY_VERSION : shared ? CURSOR_SHARED_VERSION : CURSOR_VERSION
  const writer = new FieldWriter(version, 40 + cursor.inFlight.length * IN_FLIGHT_BYTES)
  writer.uint32(cursor.log).uint64(cursor.next).uint64(cursor.seen).uint32(cursor.inFlight.length)
  for (const { position, packetId, order, qos, released, retained, share } of cursor.inFlight) {
    const flags = qos | (released ? RELEASED : 0) | (share === undefined ? 0 : SHARED) | (retained ? RETAINED : 0)
    writer.uint64(position).uint16(packetId).uint32(order).uint8(flags)
    if (share !== undefined) writer.uint64(share)
  }
  if (replays !== undefined) {
    writer.uint32(replays.length)
    for (const { filter, next } of replays) writer.text(filter).uint64(next)
  }
  return writer.take()
}

export function decodeCursor(bytes: Buffer): Cursor {
  const version = [CURSOR_SHARED_VERSION, CURSOR_REPLAY_VERSION].find((known) => known === bytes[0]) ?? CURSOR_VERSION
  const reader = new FieldReader(bytes, version, 'a stored cursor')
  const log = reader.uint32()
  const next = reader.uint64()
  const seen = reader.uint64()
  const inFlight: InFlight[] = []
  for (let left = reader.uint32(); left > 0; left--) {
    const position = reader.uint64()
    const packetId = reader.uint16()
    const order = reader.uint32()
    const flags = reader.uint8()
    const retained = (flags & RETAINED) === 0 ? undefined : { retained: true }
    const entry = {
      position,
      packetId,
      order,
      qos: (flags & QOS_MASK) === 2 ? 2 : 1,
      released: (flags & RELEASED) !== 0,
      ...retained,
    } as const
    inFlight.push((flags & SHARED) === 0 ? entry : { ...entry, share: reader.uint64() })
  }
  const cursor = { log, next, seen, inFlight }
  if (version !== CURSOR_REPLAY_VERSION) {
    reader.end()
    return cursor
  }
  const replays: ReplayPosition[] = []
  for (let left = reader.uint32(); left > 0; left--) replays.push({ filter: reader.text(), next: reader.uint64() })
  reader.end()
  return { ...cursor, replays }
}
