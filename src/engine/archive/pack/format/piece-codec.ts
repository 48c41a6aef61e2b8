// SPDX-License-Identifier: Apache-2.0
// The pieces of a pack as bytes and in memory. `pack-directory.ts` has the grammar. What is decoded here has passed its CRC.
import { assert } from '#base/assert'
import { viewOf } from '#base/binary/byte-copier'
import { RECORD_HEADER_BYTES } from '#contract/record/record-batch'
import { STEP_ITEMS, type Steps } from '../steps.ts'
import { unzigzag, VarintReader, VarintWriter, zigzag } from './varint.ts'

/** Where the fields are in a record. */
export const RECORD_AT = { topic: 4, attributes: 6, positionDelta: 8 } as const

export interface Decoded {
  /** About what it takes of memory. */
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

/** What a decoded piece takes beside its content. */
export const PIECE_BYTES = 1024
/** Small items that one step decodes. */
const STEP_NUMBERS = 16 * STEP_ITEMS

/** Keeps `bytes`. */
export function* decodeCell(bytes: Buffer): Steps<Cell> {
  const from = new VarintReader(bytes)
  const view = viewOf(bytes)
  let count = 0
  for (; !from.isAtEnd; count++) {
    from.number()
    const length = view.getUint32(from.at)
    assert(length >= RECORD_HEADER_BYTES && from.at + length <= bytes.length, 'a record ends within its cell')
    from.at += length
  }
  if (count > STEP_NUMBERS) yield
  const tables = new ArrayBuffer(16 * count)
  const timesMs = new Float64Array(tables, 0, count)
  const starts = new Uint32Array(tables, 8 * count, count)
  const deltas = new Uint32Array(tables, 12 * count, count)
  from.at = 0
  for (let index = 0; index < count; index++) {
    timesMs[index] = unzigzag(from.number())
    starts[index] = from.at
    deltas[index] = view.getUint32(from.at + RECORD_AT.positionDelta)
    from.at += view.getUint32(from.at)
  }
  return { bytes, view, starts, deltas, timesMs, weightBytes: PIECE_BYTES + bytes.length + tables.byteLength }
}

export class MarksWriter {
  readonly #out = new VarintWriter()
  #position = 0
  #value = 0

  get written(): Buffer {
    return this.#out.written
  }

  add(position: number, value: number): void {
    this.#out.number(zigzag(position - this.#position))
    this.#out.number(zigzag(value - this.#value))
    this.#position = position
    this.#value = value
  }
}

export function* decodeMarks(bytes: Buffer): Steps<Marks> {
  const from = new VarintReader(bytes)
  const positions: number[] = []
  const values: number[] = []
  while (!from.isAtEnd) {
    positions.push((positions.at(-1) ?? 0) + unzigzag(from.number()))
    if (values.push((values.at(-1) ?? 0) + unzigzag(from.number())) % STEP_NUMBERS === 0) yield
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
