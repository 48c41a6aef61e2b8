// SPDX-License-Identifier: Apache-2.0
// The topics on which a session received a retained message live while its feeds ran. All its feeds share one table, so the cost per
// message is constant.

/** At least this many recent topics are remembered. For an older one, the client may at worst get the same message twice. */
const TOPICS_MIN = 65_536

export class TouchedTopics {
  /** The `count` after the last message of each topic. */
  #newer = new Map<string, number>()
  #older: ReadonlyMap<string, number> | undefined
  #count = 0

  /** The number of messages recorded so far. */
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
