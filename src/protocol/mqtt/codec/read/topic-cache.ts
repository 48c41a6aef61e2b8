// SPDX-License-Identifier: Apache-2.0
// Caches the topic of a connection's last PUBLISH, so a repeated topic is neither validated nor decoded again.
import { CachedView } from '#base/binary/byte-copier'
import { type TopicLimits, topicViolation } from '../text.ts'
import { type ProtocolViolation, VIOLATION } from '../violation.ts'

/** Longer topics are checked and decoded each time. Bounds what an idle connection keeps. */
const CACHED_SIZE_MAX = 256

const EMPTY = Buffer.alloc(0)

export class TopicCache {
  readonly #limits: TopicLimits
  #bytes: Buffer = EMPTY
  /** Bytes of the cached topic; 0 for none. */
  #size = 0
  /** Decoded lazily. */
  #text: string | undefined
  readonly #cached = new CachedView()
  readonly #chunk = new CachedView()

  constructor(limits: TopicLimits) {
    this.#limits = limits
  }

  /** Validates the topic name `bytes[start, end)`, and caches it if it is valid. */
  check(bytes: Buffer, start: number, end: number): ProtocolViolation | undefined {
    const size = end - start
    if (size === this.#size && this.#matches(bytes, start)) return undefined
    if (size === 0) return VIOLATION.topicEmpty
    const violation = topicViolation(bytes, start, end, this.#limits)
    if (violation !== undefined) return violation
    this.#text = undefined
    this.#size = size > CACHED_SIZE_MAX ? 0 : size
    if (this.#size > this.#bytes.length) this.#bytes = Buffer.allocUnsafeSlow(Math.min(CACHED_SIZE_MAX, Math.max(64, size * 2)))
    bytes.copy(this.#bytes, 0, start, start + this.#size)
    return undefined
  }

  /** The string of the topic that was checked last, which is `bytes[start, end)`. */
  text(bytes: Buffer, start: number, end: number): string {
    if (this.#size === 0) return bytes.toString('utf8', start, end)
    this.#text ??= bytes.toString('utf8', start, end)
    return this.#text
  }

  #matches(bytes: Buffer, start: number): boolean {
    const cached = this.#bytes
    const chunkView = this.#chunk.of(bytes)
    const cachedView = chunkView && this.#cached.of(cached)
    // Compare from the end, where one client's topics usually differ.
    let left = this.#size
    if (chunkView !== undefined && cachedView !== undefined)
      for (; left >= 4; left -= 4) if (cachedView.getInt32(left - 4, true) !== chunkView.getInt32(start + left - 4, true)) return false
    for (; left > 0; left--) if (cached[left - 1] !== bytes[start + left - 1]) return false
    return this.#size > 0
  }
}
