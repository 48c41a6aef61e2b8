// SPDX-License-Identifier: Apache-2.0
// Tables of finite state entropy (RFC 8878 section 4.1): a state stands for a symbol, and says how the next state is read.
import { requireBytes, undecodable } from '#base/compression/output'
import { type BackwardBits, bitsAt, highestBit } from './zstd-bits.ts'

/** The RFC's "less than 1" probability, which gets one state. */
const RARE = -1
const ACCURACY_MIN = 5

export class FseTable {
  /** There are 2^accuracy states. */
  readonly accuracy: number
  /** Per state: symbol << 24 | bit count << 16 | baseline. */
  readonly #states: Uint32Array

  /** `counts`: how many states each symbol has, or RARE; together 2^accuracy. */
  constructor(accuracy: number, counts: readonly number[]) {
    const size = 1 << accuracy
    const states = new Uint32Array(size)
    let commonEnd = size
    counts.forEach((count, symbol) => {
      if (count === RARE) states[--commonEnd] = symbol
    })
    const step = (size >>> 1) + (size >>> 3) + 3
    let place = 0
    counts.forEach((count, symbol) => {
      for (let left = count; left > 0; left--) {
        states[place] = symbol
        do place = (place + step) & (size - 1)
        while (place >= commonEnd)
      }
    })
    const numbers = counts.map(Math.abs)
    for (let state = 0; state < size; state++) {
      const symbol = states[state] as number
      const number = numbers[symbol] as number
      numbers[symbol] = number + 1
      const bits = accuracy - highestBit(number)
      states[state] = (symbol << 24) | (bits << 16) | ((number << bits) - size)
    }
    this.accuracy = accuracy
    this.#states = states
  }

  symbolOf(state: number): number {
    return (this.#states[state] as number) >>> 24
  }

  next(state: number, bits: BackwardBits): number {
    const entry = this.#states[state] as number
    return (entry & 0xffff) + bits.read((entry >>> 16) & 0xff)
  }
}

/** The table of a stream that has one symbol only. */
export const tableOfOne = (symbol: number): FseTable => new FseTable(0, [...new Array<number>(symbol).fill(0), 1])

export interface FseLimits {
  readonly accuracyMax: number
  readonly symbolMax: number
}

/** Reads the description of a table that begins at `start` and may reach to `limit`. Throws invalid. */
export function readFseTable(input: Buffer, start: number, limit: number, limits: FseLimits): { table: FseTable; end: number } {
  let at = 8 * start
  const accuracy = bitsAt(input, at, 4) + ACCURACY_MIN
  at += 4
  if (accuracy > limits.accuracyMax) throw undecodable('a Zstandard table has too many states')
  const counts: number[] = []
  for (let left = 1 << accuracy; left > 0; ) {
    // Values up to left + 1 can come. The lowest of them are written with one bit less.
    const width = highestBit(left + 1) + 1
    const shortValues = (1 << width) - 2 - left
    const wide = bitsAt(input, at, width)
    const short = wide & ((1 << (width - 1)) - 1)
    const count = (short < shortValues || wide === short ? short : wide - shortValues) - 1
    at += short < shortValues ? width - 1 : width
    counts.push(count)
    left -= Math.abs(count)
    for (let zeros = count === 0 ? 3 : 0; zeros === 3 && counts.length <= limits.symbolMax; at += 2) {
      zeros = bitsAt(input, at, 2)
      for (let added = 0; added < zeros; added++) counts.push(0)
    }
    if (counts.length > limits.symbolMax + 1) throw undecodable('a Zstandard table has too many symbols')
  }
  const end = Math.ceil(at / 8)
  requireBytes(end, 0, limit)
  return { table: new FseTable(accuracy, counts), end }
}
