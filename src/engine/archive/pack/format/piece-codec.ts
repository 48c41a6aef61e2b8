// SPDX-License-Identifier: Apache-2.0
// Encodes and decodes pieces; `pack-directory.ts` has the grammar. Callers verify the CRC before decoding.
import { assert } from '#base/assert'
import { viewOf } from '#base/binary/byte-copier'
import { ByteReader } from '#base/binary/byte-reader'
import { ByteWriter } from '#base/binary/byte-writer'
import { unzigzag, zigzag } from '#base/binary/varint'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { RECORD_HEADER_BYTES } from '#contract/record/record-batch'
import { STEP_ITEMS, type Steps } from '../steps.ts'

/** Field offsets in a record. */
export const RECORD_AT = { topic: 4, attributes: 6, positionDelta: 8 } as const

export interface Decoded {
  /** Approximate memory use. */
  readonly weightBytes: number
}

export interface Cell extends Decoded {
  readonly bytes: Buffer
  readonly view: DataView
  /** For each record: where it begins, its position delta, and its append time minus that of the band. */
  readonly starts: Uint32Array
  readonly deltas: Uint32Array
  readonly timesMs: Float64Array
}

/** Each value holds from its position up to the next position. */
export interface Marks extends Decoded {
  readonly positions: readonly number[]
  readonly values: readonly number[]
}

/** Memory overhead per decoded piece. */
export const PIECE_BYTES = 1024
/** Small items that one step decodes. */
const STEP_NUMBERS = 16 * STEP_ITEMS

export const pieceReader = (piece: Buffer): ByteReader =>
  new ByteReader(piece, (reason) => new PlatformError(ERROR_CODES.dataDamaged, `a piece of an archive pack ${reason}`))

/** The result retains `bytes`. */
export function* decodeCell(bytes: Buffer): Steps<Cell> {
  let from = pieceReader(bytes)
  const view = viewOf(bytes)
  let count = 0
  for (; from.remaining > 0; count++) {
    from.varint()
    const length = view.getUint32(from.offset)
    assert(length >= RECORD_HEADER_BYTES, 'a record is at least as long as its header')
    from.skip(length)
  }
  if (count > STEP_NUMBERS) yield
  const tables = new ArrayBuffer(16 * count)
  const timesMs = new Float64Array(tables, 0, count)
  const starts = new Uint32Array(tables, 8 * count, count)
  const deltas = new Uint32Array(tables, 12 * count, count)
  from = pieceReader(bytes)
  for (let index = 0; index < count; index++) {
    timesMs[index] = unzigzag(from.varint())
    starts[index] = from.offset
    deltas[index] = view.getUint32(from.offset + RECORD_AT.positionDelta)
    from.skip(view.getUint32(from.offset))
  }
  return { bytes, view, starts, deltas, timesMs, weightBytes: PIECE_BYTES + bytes.length + tables.byteLength }
}

export class MarksWriter {
  readonly #out = new ByteWriter()
  #position = 0
  #value = 0

  get written(): Buffer {
    return this.#out.take()
  }

  add(position: number, value: number): void {
    this.#out.varint(zigzag(position - this.#position))
    this.#out.varint(zigzag(value - this.#value))
    this.#position = position
    this.#value = value
  }
}

export function* decodeMarks(bytes: Buffer): Steps<Marks> {
  const from = pieceReader(bytes)
  const positions: number[] = []
  const values: number[] = []
  while (from.remaining > 0) {
    positions.push((positions.at(-1) ?? 0) + unzigzag(from.varint()))
    if (values.push((values.at(-1) ?? 0) + unzigzag(from.varint())) % STEP_NUMBERS === 0) yield
  }
  return { positions, values, weightBytes: PIECE_BYTES + 16 * values.length }
}

/** Index of the last of the ascending numbers that is not above `value`; -1 when all are. */
export function lastUpTo(ascending: ArrayLike<number>, value: number): number {
  let low = 0
  let high = ascending.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((ascending[middle] as number) <= value) low = middle + 1
    else high = middle
  }
  return low - 1
}
