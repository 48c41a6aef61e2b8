// SPDX-License-Identifier: Apache-2.0
// One copy of a large payload for all connections that wait to send it (D-578). A firmware image goes to thousands of slow devices: live, as a retained message, or
// from the log. In the last two cases sessions read it each for itself, so equal payloads are told by their bytes.
import { crc32c } from '#base/binary/crc32c'

/** Smaller payloads are copied for each connection, into buffers that are used again. */
export const LARGE_PAYLOAD_BYTES_MIN = 128 * 1024
/** A payload that stays where it is keeps all memory around it, such as its batch. That may be so many times larger. */
const KEPT_TIMES_MAX = 4
/** Of each end of a payload, for its key. */
const SAMPLE_BYTES = 256

interface Shared {
  readonly key: number
  readonly bytes: Buffer
  /** Queues that it is in. */
  holders: number
}

/** Those that wait in the queue of any connection of a node. */
export class LargePayloads {
  /** Of two with one key, the later. */
  readonly #byKey = new Map<number, Shared>()

  take(payload: Buffer): Shared {
    const { length } = payload
    const key = crc32c(payload, crc32c(payload, length, 0, SAMPLE_BYTES), length - SAMPLE_BYTES, length)
    let shared = this.#byKey.get(key)
    if (shared === undefined || !isEqual(shared.bytes, payload)) {
      shared = { key, bytes: length * KEPT_TIMES_MAX >= payload.buffer.byteLength ? payload : Buffer.from(payload), holders: 0 }
      this.#byKey.set(key, shared)
    }
    shared.holders++
    return shared
  }

  release(shared: Shared): void {
    if (--shared.holders === 0 && this.#byKey.get(shared.key) === shared) this.#byKey.delete(shared.key)
  }
}

const isEqual = (one: Buffer, other: Buffer): boolean =>
  (one.buffer === other.buffer && one.byteOffset === other.byteOffset && one.length === other.length) || one.equals(other)

/** Those that wait in the queue of one connection. */
export class QueuedPayloads {
  readonly #all: LargePayloads
  /** In the order of the queue. */
  readonly #queued: { readonly shared: Shared; readonly end: number }[] = []

  constructor(all: LargePayloads) {
    this.#all = all
  }

  /** Returns equal bytes, to be queued in place of `payload`. Neither may be changed. `end`: all that the connection has been given to send, up to the end of these. */
  add(payload: Buffer, end: number): Buffer {
    const shared = this.#all.take(payload)
    this.#queued.push({ shared, end })
    return shared.bytes
  }

  /** So much of all that the connection has been given has left its queue. */
  left(bytes: number): void {
    for (let first = this.#queued[0]; first !== undefined && first.end <= bytes; first = this.#queued[0]) {
      this.#all.release(first.shared)
      this.#queued.shift()
    }
  }
}
