// SPDX-License-Identifier: Apache-2.0
// Counts writes from their start until a measurement includes them. Finished writes are kept in two generations, so that continuous
// writing cannot keep the old ones counted.

const emptyGeneration = () => ({ bytes: 0, lastMs: Number.NEGATIVE_INFINITY })

export class UnmeasuredBytes {
  total = 0
  #newer = emptyGeneration()
  #older = emptyGeneration()

  begin(bytes: number): void {
    this.total += bytes
  }

  finish(bytes: number, nowMs: number): void {
    this.#newer.bytes += bytes
    this.#newer.lastMs = nowMs
  }

  measured(atMs: number): void {
    while (this.#older.lastMs < atMs && this.#older.bytes + this.#newer.bytes > 0) {
      this.total -= this.#older.bytes
      this.#older = this.#newer
      this.#newer = emptyGeneration()
    }
  }
}
