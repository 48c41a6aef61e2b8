// SPDX-License-Identifier: Apache-2.0
// A growable ring buffer of rows of numbers. Unlike a ring of objects, it gives the garbage collector nothing to copy or trace.

/** Capacities are powers of two, in rows. */
const CAPACITY_MIN = 4
/** A larger array is halved when less than a quarter of it is used. */
const CAPACITY_KEPT_MAX = 256
const NO_CELLS = new Float64Array(0)

export class NumberRing {
  readonly #columns: number
  #cells = NO_CELLS
  #capacity = 0
  #head = 0
  #size = 0

  constructor(columns: number) {
    this.#columns = columns
  }

  /** Row 0 is the oldest. The row must exist. */
  get(row: number, column: number): number {
    return this.#cells[this.#startOf(row) + column] as number
  }

  set(row: number, column: number, value: number): void {
    this.#cells[this.#startOf(row) + column] = value
  }

  /** Adds a row with arbitrary content, and returns its index. */
  push(): number {
    if (this.#size === this.#capacity) this.#resize(Math.max(CAPACITY_MIN, 2 * this.#size))
    return this.#size++
  }

  /** Drops the oldest row, which must exist. */
  shift(): void {
    this.#head = (this.#head + 1) & (this.#capacity - 1)
    this.#size--
    if (this.#capacity > CAPACITY_KEPT_MAX && this.#size < this.#capacity / 4) this.#resize(this.#capacity / 2)
  }

  clear(): void {
    this.#cells = NO_CELLS
    this.#capacity = this.#head = this.#size = 0
  }

  #startOf(row: number): number {
    return ((this.#head + row) & (this.#capacity - 1)) * this.#columns
  }

  #resize(capacity: number): void {
    const cells = new Float64Array(capacity * this.#columns)
    const start = this.#head * this.#columns
    const length = this.#size * this.#columns
    const beforeWrap = this.#cells.subarray(start, start + length)
    cells.set(beforeWrap)
    cells.set(this.#cells.subarray(0, length - beforeWrap.length), beforeWrap.length)
    this.#cells = cells
    this.#capacity = capacity
    this.#head = 0
  }
}
