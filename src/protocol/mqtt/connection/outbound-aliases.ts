// SPDX-License-Identifier: Apache-2.0
// Topic aliases towards a client (MQTT 5 section 3.3.2.3.4): the first topics that are sent get one, until the client's maximum is reached.
import type { OutgoingPublish } from '../codec/index.ts'

/** Bounds the memory per connection, however many aliases the client allows. */
const ALIASES_MAX = 256

export class OutboundAliases {
  readonly #limit: number
  readonly #aliases = new Map<string, number>()
  /** The topic that the packet being written introduces. */
  #fresh: string | undefined

  /** `maximum`: the client's Topic Alias Maximum [MQTT-3.1.2-26]. */
  constructor(maximum: number) {
    this.#limit = Math.min(maximum, ALIASES_MAX)
  }

  /** Replaces the packet's topic with its alias, or assigns one. The packet must be written before the next call. */
  apply(publish: OutgoingPublish, topic: string): void {
    this.#fresh = undefined
    const known = this.#aliases.get(topic)
    if (known !== undefined) {
      publish.topicAlias = known
      publish.topicEnd = publish.topicStart
    } else if (this.#aliases.size < this.#limit) {
      publish.topicAlias = this.#aliases.size + 1
      this.#fresh = topic
    }
  }

  /** The packet has been written: the client knows the alias from now on. */
  sent(): void {
    if (this.#fresh !== undefined) this.#aliases.set(this.#fresh, this.#aliases.size + 1)
  }

  topicOf(alias: number): string | undefined {
    for (const [topic, known] of this.#aliases) if (known === alias) return topic
    return undefined
  }
}
