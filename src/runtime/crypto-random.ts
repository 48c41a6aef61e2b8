// SPDX-License-Identifier: Apache-2.0
// Cryptographically secure randomness, so that ids and jitter cannot be guessed.
import { randomBytes, randomFillSync } from 'node:crypto'
import { assert } from '#base/assert'
import type { Random } from '#base/port/random'

const POOL_SIZE = 1024
const UINT32_COUNT = 2 ** 32
const SAFE_COUNT = 2 ** 53

export class CryptoRandom implements Random {
  readonly #pool = new Uint32Array(POOL_SIZE)
  #next = POOL_SIZE

  uint32(): number {
    if (this.#next === POOL_SIZE) {
      randomFillSync(this.#pool)
      this.#next = 0
    }
    const value = this.#pool[this.#next] as number
    this.#pool[this.#next] = 0
    this.#next += 1
    return value
  }

  range(min: number, max: number): number {
    assert(Number.isSafeInteger(min) && Number.isSafeInteger(max) && min <= max, 'a range goes from one safe integer up to another')
    const span = max - min + 1
    assert(span <= SAFE_COUNT, 'a range has at most 2^53 values')
    // Rejection sampling avoids modulo bias.
    const limit = SAFE_COUNT - (SAFE_COUNT % span)
    let value = this.#uint53()
    while (value >= limit) value = this.#uint53()
    return min + (value % span)
  }

  chance(ratio: number): boolean {
    return this.#uint53() < ratio * SAFE_COUNT
  }

  bytes(length: number): Buffer {
    return randomBytes(length)
  }

  /** Named streams only matter for seeded generators. */
  stream(_name: string): Random {
    return this
  }

  #uint53(): number {
    return (this.uint32() >>> 11) * UINT32_COUNT + this.uint32()
  }
}
