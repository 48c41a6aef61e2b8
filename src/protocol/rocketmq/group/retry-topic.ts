// SPDX-License-Identifier: Apache-2.0
// Dead letters that were sent back wait, unchanged, in an internal topic of their group and RocketMQ topic. The group subscribes to it under
// the name of that topic, so no other group sees them, and lag, retention and deletion treat them like any subscription (D-1943).
import { INTERNAL_TOPIC_PREFIX } from '#base/topic-filter'
import { beforeRescue, isCopyTopic, ORIGIN_PROPERTY, ROCKETMQ_DLQ_PREFIX } from '#contract/record/copy-origin'
import { decodeMessageProperties, encodeMessageProperties } from '#contract/record/message-properties'
import type { Subscription } from './group.ts'

const PREFIX = `${INTERNAL_TOPIC_PREFIX}rocketmq-retry/`

export const isRetryTopic = (storedTopic: string): boolean => storedTopic.startsWith(PREFIX)

export const retrySubscriptionOf = ({ group, topic: { name } }: Subscription): Subscription => ({
  group,
  topic: { name, filter: `${PREFIX}${group}/${name}` },
})

/** The internal subscription that records which dead letters were redriven. No client can name its group. */
export function redriveSubscriptionOf(group: string): Subscription {
  const name = ROCKETMQ_DLQ_PREFIX + group
  return { group: '$redrive', topic: { name, filter: name } }
}

export interface Original {
  /** The RocketMQ topic of the message's first death. */
  readonly topicName: string
  /** The stored topic from which it last became a dead letter. */
  readonly topic: string
  readonly headers: Buffer
}

/** Removes what the last move to a dead-letter topic has added, except the message id. Undefined if the record is no dead letter. */
export function originalOf(headers: Buffer): Original | undefined {
  const { userProperties = [], ...others } = decodeMessageProperties(headers)
  const lastOf = (wanted: string) => userProperties.findLast(([name]) => name === wanted)
  const [first, stored, latest] = [ORIGIN_PROPERTY.rocketmqTopic, ORIGIN_PROPERTY.storedTopic, ORIGIN_PROPERTY.topic].map(lastOf)
  if (first === undefined) return undefined
  const [, topic] = latest ?? stored ?? first
  // A dead letter of a dead letter becomes the latter again.
  const added = latest === undefined ? [first, stored] : [latest, ...(isCopyTopic(beforeRescue(topic)) ? [] : [first])]
  const kept = userProperties.filter((property) => !added.includes(property))
  return { topicName: first[1], topic, headers: encodeMessageProperties({ ...others, userProperties: kept }) }
}
