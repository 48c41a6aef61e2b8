// SPDX-License-Identifier: Apache-2.0
// Diverts an invalid message to a dead-letter topic for inspection.
import type { MessageAuthor, PayloadGuard, Shard } from '../directory/shard.ts'
import type { OutgoingMessage } from './outgoing-message.ts'

/** User properties that carry the reason and the original topic. */
export const DEAD_LETTER = Object.freeze({ reason: 'dlq-reason', topic: 'dlq-topic' })

/** A dead letter has at least QoS 1, so that it is stored, and no expiry of its own. */
export function deadLetterOf(
  guard: PayloadGuard,
  message: OutgoingMessage,
  problem: string,
  author: MessageAuthor,
): { readonly shard: Shard; readonly message: OutgoingMessage } {
  const { shard, headers } = guard.deadLetter(message.topic, message.headers, problem, author)
  return { shard, message: { ...message, topic: shard.topic, qos: Math.max(1, message.qos), retain: false, expiryMs: 0, headers, author } }
}
