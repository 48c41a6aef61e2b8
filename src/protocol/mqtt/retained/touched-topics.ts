// SPDX-License-Identifier: Apache-2.0
// The topics of which a session was sent a retained message live while its feeds ran. All feeds of the session share one list, so that a message costs the same
// however many there are.

/** At least so many of the newest topics are remembered. The stored value of an older one is the message that was sent: at worst the client gets it twice. */
const TOPICS_MIN = 65_536

export class TouchedTopics {
  /** The `count` after the last message of each topic. */
  #newer = new Map<string, number>()
  #older: ReadonlyMap<string, number> | undefined
  #count = 0

  /** Of messages so far. */
  get count(): number {
    return this.#count
  }

  touch(topic: string): void {
    this.#newer.set(topic, ++this.#count)
    if (this.#newer.size < TOPICS_MIN) return
    this.#older = this.#newer
    this.#newer = new Map()
  }

  /** Whether a message of the topic was sent after the first `count` messages. */
  isTouchedAfter(topic: string, count: number): boolean {
    return (this.#newer.get(topic) ?? this.#older?.get(topic) ?? 0) > count
  }
}
