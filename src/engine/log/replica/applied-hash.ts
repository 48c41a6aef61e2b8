// SPDX-License-Identifier: Apache-2.0
// A running hash of applied entries, which replicas compare to detect divergence. The hash restarts at every comparison index, because
// a replica that installed a snapshot never applied the earlier entries. Only logs with numbered writers compute it.
import { crc32c } from '#base/binary/crc32c'

/** Replicas compare at multiples of this index. */
const HASHED_EVERY = 64
/** The number of hashes kept. A replica that lags further is compared once it has caught up. */
const HISTORY_MAX = 64

export class AppliedHash {
  /** Undefined unless the current interval was hashed from its start. */
  #hash: number | undefined
  readonly #history = new Map<number, number>()

  hashAt(index: number): number | undefined {
    return this.#history.get(index)
  }

  /** Call after entries were skipped. */
  reset(): void {
    this.#hash = undefined
    this.#history.clear()
  }

  /** The bytes must be identical on all replicas. */
  add(bytes: Buffer, start = 0, end = bytes.length): void {
    if (this.#hash !== undefined) this.#hash = crc32c(bytes, this.#hash, start, end)
  }

  /** Completes an entry. `isCompared`: whether to hash the next interval. */
  endEntry(index: number, isCompared: boolean): void {
    if (index % HASHED_EVERY !== 0) return
    if (this.#hash !== undefined) this.#history.set(index, this.#hash)
    this.#history.delete(index - HASHED_EVERY * HISTORY_MAX)
    this.#hash = isCompared ? 0 : undefined
  }
}
