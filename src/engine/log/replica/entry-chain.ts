// SPDX-License-Identifier: Apache-2.0
// A hash of what a log has applied lately, for the comparison of replicas (R51). It begins anew at each index where they compare: a replica that began with a snapshot
// has not applied what was before. Only logs that several nodes write to pay for it.
import { crc32c } from '#base/binary/crc32c'

/** Replicas compare at multiples of this index. */
const HASHED_EVERY = 64
/** How many hashes are remembered: a replica this far behind is compared later. */
const REMEMBERED_MAX = 64

export class EntryChain {
  /** Undefined while it is not known from its beginning. */
  #hash: number | undefined
  readonly #remembered = new Map<number, number>()

  /** Undefined when it is not remembered. */
  hashAt(index: number): number | undefined {
    return this.#remembered.get(index)
  }

  /** Entries were left out. */
  breakOff(): void {
    this.#hash = undefined
    this.#remembered.clear()
  }

  /** Something that all replicas do in the same way. */
  add(bytes: Buffer, start = 0, end = bytes.length): void {
    if (this.#hash !== undefined) this.#hash = crc32c(bytes, this.#hash, start, end)
  }

  /** All of the entry was added. `isShared`: others compare theirs. */
  endEntry(index: number, isShared: boolean): void {
    if (index % HASHED_EVERY !== 0) return
    if (this.#hash !== undefined) this.#remembered.set(index, this.#hash)
    this.#remembered.delete(index - HASHED_EVERY * REMEMBERED_MAX)
    this.#hash = isShared ? 0 : undefined
  }
}
