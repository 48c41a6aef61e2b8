// SPDX-License-Identifier: Apache-2.0
// An origin mark names the input from which a rule or link derived a record, so that a log stores each output once (D-2200).
//
//   mark := origin u64 | position u48 | index u16 | floor u48          22 bytes, between a record's key and its payload
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { ATTRIBUTE } from './record-fields.ts'

export const MARK_BYTES = 22
export const MARK_POSITION_MAX = 2 ** 48 - 1

export interface OriginMark {
  /** Identifies one sequence of inputs among those of the record's publisher. At most 53 bits. */
  readonly origin: number
  /** The input's position in that sequence. */
  readonly position: number
  /** Numbers the outputs of one input. */
  readonly index: number
  /** The writer's promise that all outputs of the inputs before this position are stored, in whichever logs. */
  readonly floor: number
}

/** Returns the end offset. */
export function writeMark(bytes: Buffer, at: number, { origin, position, index, floor }: OriginMark): number {
  writeUint64(bytes, origin, at)
  bytes.writeUIntBE(position, at + 8, 6)
  bytes.writeUInt16BE(index, at + 14)
  return bytes.writeUIntBE(floor, at + 16, 6)
}

/** The mark of a cursor's record, if it has one. */
export function markOf(bytes: Buffer, { attributes, keyEnd: at }: { attributes: number; keyEnd: number }): OriginMark | undefined {
  if ((attributes & ATTRIBUTE.mark) === 0) return undefined
  const position = bytes.readUIntBE(at + 8, 6)
  return { origin: readUint64(bytes, at), position, index: bytes.readUInt16BE(at + 14), floor: bytes.readUIntBE(at + 16, 6) }
}
