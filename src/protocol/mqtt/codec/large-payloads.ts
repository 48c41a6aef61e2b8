// SPDX-License-Identifier: Apache-2.0
// Shares one copy of a large payload among all connections that have it queued, as when a firmware image goes to thousands of slow
// devices (D-578). Sessions read retained and stored messages separately, so equal payloads are recognized by content.
import { crc32c } from '#base/binary/crc32c'

/** Smaller payloads are copied into each connection's pooled buffer. */
export const LARGE_PAYLOAD_BYTES_MIN = 128 * 1024
/** An uncopied payload pins its whole backing buffer, which may be at most this many times larger. */
const KEPT_TIMES_MAX = 4
/** Bytes hashed at each end of a payload. */
const SAMPLE_BYTES = 256

interface SharedPayload {
  readonly key: number
  readonly bytes: Buffer
  /** Reference count. */
  references: number
}

/** The large payloads queued on any connection of the node. */
export class LargePayloads {
  /** On a hash collision, the later payload replaces the earlier. */
  readonly #byKey = new Map<number, SharedPayload>()

  take(payload: Buffer): SharedPayload {
    const { length } = payload
    const key = crc32c(payload, crc32c(payload, length, 0, SAMPLE_BYTES), length - SAMPLE_BYTES, length)
    let shared = this.#byKey.get(key)
    if (shared === undefined || !isEqual(shared.bytes, payload)) {
      shared = { key, bytes: length * KEPT_TIMES_MAX >= payload.buffer.byteLength ? payload : Buffer.from(payload), references: 0 }
      this.#byKey.set(key, shared)
    }
    shared.references++
    return shared
  }

  release(shared: SharedPayload): void {
    if (--shared.references === 0 && this.#byKey.get(shared.key) === shared) this.#byKey.delete(shared.key)
  }
}

const isEqual = (one: Buffer, other: Buffer): boolean =>
  (one.buffer === other.buffer && one.byteOffset === other.byteOffset && one.length === other.length) || one.equals(other)

/** The large payloads queued on one connection. */
export class QueuedPayloads {
  readonly #all: LargePayloads
  /** In the order of the queue. */
  readonly #queued: { readonly shared: SharedPayload; readonly end: number }[] = []

  constructor(all: LargePayloads) {
    this.#all = all
  }

  /**
   * Returns the shared copy to queue instead of `payload`; neither may be modified. `end` is its end offset in the connection's output
   * stream.
   */
  add(payload: Buffer, end: number): Buffer {
    const shared = this.#all.take(payload)
    this.#queued.push({ shared, end })
    return shared.bytes
  }

  /** Releases the payloads within the first `bytes` of the output stream, which have been sent. */
  releaseUpTo(bytes: number): void {
    for (let first = this.#queued[0]; first !== undefined && first.end <= bytes; first = this.#queued[0]) {
      this.#all.release(first.shared)
      this.#queued.shift()
    }
  }
}
