// SPDX-License-Identifier: Apache-2.0
// Finds the retained messages that cross after a reconnect. The subscriptions bring the remote broker's value of a topic while a newer one
// is still in the outgoing backlog, so each side would keep the other's.
import type { IPublishPacket } from 'mqtt-packet'
import { BoundedMap } from '#base/collection/bounded-map'

const TOPICS_MAX = 100_000

export class CrossedRetained {
  /** By remote topic. `sent` describes the last retained message that the remote broker has accepted. */
  readonly #topics = new BoundedMap<string, { isReceived?: true; sent?: 'value' | 'deletion' }>(TOPICS_MAX)

  onReceived(topic: string): void {
    this.#topics.set(topic, { ...this.#topics.get(topic), isReceived: true })
  }

  onSent({ topic, payload }: Pick<IPublishPacket, 'topic' | 'payload'>): void {
    this.#topics.set(topic, { ...this.#topics.get(topic), sent: payload.length === 0 ? 'deletion' : 'value' })
  }

  /** The topics on which retained messages went both ways. */
  list(): readonly { readonly topic: string; readonly isDeleted: boolean }[] {
    return [...this.#topics].flatMap(([topic, { isReceived, sent }]) =>
      isReceived && sent ? { topic, isDeleted: sent === 'deletion' } : [],
    )
  }
}
