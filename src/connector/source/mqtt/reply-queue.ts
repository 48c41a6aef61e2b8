// SPDX-License-Identifier: Apache-2.0
// A connection's unacknowledged messages. Acknowledgements are sent in arrival order, even when storage completes out of order
// [MQTT-4.6.0-2, 4.6.0-3].

/** First byte of the packet that answers a message, by its QoS. */
const REPLIES: readonly number[] = [0, 0x40, 0x50]
/** The arrays are compacted once this many leading entries are consumed. */
const COMPACT_AFTER = 1024

export class ReplyQueue {
  /** Parallel arrays: the reply's first byte (0 for none), its packet id, and whether it may be sent. */
  #kinds: number[] = []
  #packetIds: number[] = []
  #isSettled: boolean[] = []
  #head = 0
  /** The tag at index 0. */
  #first = 0

  get size(): number {
    return this.#kinds.length - this.#head
  }

  /** Messages pushed so far. */
  get total(): number {
    return this.#first + this.#kinds.length
  }

  /** Returns the tag of the message. */
  push(qos: number, packetId: number): number {
    this.#kinds.push(REPLIES[qos] as number)
    this.#packetIds.push(packetId)
    this.#isSettled.push(false)
    return this.#first + this.#kinds.length - 1
  }

  packetId(tag: number): number {
    return this.#packetIds[tag - this.#first] as number
  }

  isOfQos2(tag: number): boolean {
    return this.#kinds[tag - this.#first] === REPLIES[2]
  }

  settle(tag: number): void {
    this.#isSettled[tag - this.#first] = true
  }

  /** The replies that may leave now; undefined when there are none. */
  take(): Buffer | undefined {
    const bytes: number[] = []
    while (this.#isSettled[this.#head] === true) {
      const kind = this.#kinds[this.#head] as number
      const packetId = this.#packetIds[this.#head] as number
      if (kind !== 0) bytes.push(kind, 2, packetId >>> 8, packetId & 0xff)
      this.#head++
    }
    if (this.#head >= COMPACT_AFTER || this.#head === this.#kinds.length) this.#compact()
    return bytes.length === 0 ? undefined : Buffer.from(bytes)
  }

  #compact(): void {
    this.#kinds = this.#kinds.slice(this.#head)
    this.#packetIds = this.#packetIds.slice(this.#head)
    this.#isSettled = this.#isSettled.slice(this.#head)
    this.#first += this.#head
    this.#head = 0
  }
}
