// SPDX-License-Identifier: Apache-2.0
// Caches the topic of a connection's last PUBLISH, so a repeated topic is neither validated nor decoded again.
import { type TopicLimits, topicViolation } from '../text.ts'
import { type ProtocolViolation, VIOLATION } from '../violation.ts'

/** Longer topics are checked and decoded each time. Bounds what an idle connection keeps. */
const CACHED_SIZE_MAX = 256

export class TopicCache {
  readonly #limits: TopicLimits
  /** The topic's bytes, four per element. A Buffer would be three more objects to fetch for each message. */
  #words: number[] = []
  /** Bytes of the cached topic; 0 for none. */
  #size = 0
  /** Decoded lazily. */
  #text: string | undefined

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
    if (this.#size > 4 * this.#words.length) this.#words = new Array<number>(Math.ceil(size / 4))
    for (let at = 0; at < this.#size; at += 4) this.#words[at >> 2] = wordAt(bytes, start + at, end)
    return undefined
  }

  /** The string of the topic that was checked last, which is `bytes[start, end)`. */
  text(bytes: Buffer, start: number, end: number): string {
    if (this.#size === 0) return bytes.toString('utf8', start, end)
    this.#text ??= bytes.toString('utf8', start, end)
    return this.#text
  }

  #matches(bytes: Buffer, start: number): boolean {
    const words = this.#words
    const size = this.#size
    // Compare from the end, where one client's topics usually differ.
    for (let at = (size - 1) >> 2; at >= 0; at--) if (words[at] !== wordAt(bytes, start + 4 * at, start + size)) return false
    return size > 0
  }
}

/** Up to four bytes before `end`, as one integer. */
function wordAt(bytes: Buffer, at: number, end: number): number {
  if (at + 4 <= end) return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!
  let word = 0
  for (let next = at; next < end; next++) word = (word << 8) | bytes[next]!
  return word
}
