// SPDX-License-Identifier: Apache-2.0
// A running hash of a group's state changes, used to detect diverged replicas. It depends on entries and their writes, but not on
// batch boundaries, which differ between replicas.
import { writeUint64 } from '#base/binary/bytes'
import { crc32c } from '#base/binary/crc32c'

/** Replicas compare hashes at indexes that are multiples of this interval. */
export const HASHED_EVERY = 64
/** Checkpoints to keep. A replica that lags further is compared once it has caught up. */
const CHECKPOINTS_MAX = 64
const DELETED = 0xffffffff

export class ChangeChain {
  /** Undefined for state created before hashing was introduced, which cannot be compared. */
  #hash: number | undefined = 0
  readonly #checkpoints = new Map<number, number>()
  readonly #header = Buffer.alloc(8)

  get hash(): number | undefined {
    return this.#hash
  }

  /** The hash after entry `index`, if that checkpoint is still kept. */
  hashAt(index: number): number | undefined {
    return this.#checkpoints.get(index)
  }

  /** Resumes from the hash stored with the state. */
  restore(hash: number | undefined): void {
    this.#hash = hash
    this.#checkpoints.clear()
  }

  change(key: Buffer, value: Buffer | undefined): void {
    if (this.#hash === undefined) return
    this.#header.writeUInt32BE(key.length, 0)
    this.#header.writeUInt32BE(value === undefined ? DELETED : value.length, 4)
    const hash = crc32c(key, crc32c(this.#header, this.#hash))
    this.#hash = value === undefined ? hash : crc32c(value, hash)
  }

  endEntry(index: number): void {
    if (this.#hash === undefined) return
    writeUint64(this.#header, index, 0)
    this.#hash = crc32c(this.#header, this.#hash)
    if (index % HASHED_EVERY !== 0) return
    this.#checkpoints.set(index, this.#hash)
    this.#checkpoints.delete(index - HASHED_EVERY * CHECKPOINTS_MAX)
  }
}
