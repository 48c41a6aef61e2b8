// SPDX-License-Identifier: Apache-2.0
// Recognizes the copies that the broker makes of messages, and finds the topics that they came from. Reading a copy needs the permission to
// read those topics (D-1862).
import { decodeMessageProperties } from './message-properties.ts'

export const ROCKETMQ_DLQ_PREFIX = '%DLQ%'
/** Followed by the topic that the message had in a backup. */
export const RESCUED_PREFIX = '$rescued/'

/** The user properties that name the origin. The broker appends them, so the last one counts, whatever the publisher has set. */
export const ORIGIN_PROPERTY = Object.freeze({
  topic: 'dlq-topic',
  /** Added if `topic` is a name in another system: a filter for the local topics that the message was meant for. */
  destination: 'dlq-destination',
  /** These two are set only by a message's first move to a RocketMQ dead-letter topic. */
  rocketmqTopic: 'rocketmq.dlq_topic',
  storedTopic: 'mqtt.topic',
})

const [DOLLAR, PERCENT] = [0x24, 0x25]

/** Runs for every topic of every batch. */
export function isCopyTopic(topic: string): boolean {
  const first = topic.charCodeAt(0)
  if (first === DOLLAR) return topic.startsWith('$dlq/') || topic.startsWith(RESCUED_PREFIX)
  return first === PERCENT && topic.startsWith(ROCKETMQ_DLQ_PREFIX)
}

/** The topic or filter that a rescued one stands for. Returns any other as it is. */
export const beforeRescue = (name: string): string => name.replace(/^(?:\$rescued\/)+/, '')

/** The topic that a copy was made from and, for a copy of a copy, that of the first message. Empty if the record names none. */
export function originsOf(topic: string, headers: Buffer): readonly string[] {
  const original = beforeRescue(topic)
  return [...(original === topic ? [] : [original]), ...(isCopyTopic(original) ? deadLetterOrigins(headers).map(beforeRescue) : [])]
}

function deadLetterOrigins(headers: Buffer): readonly string[] {
  const { userProperties = [] } = decodeMessageProperties(headers)
  const valuesOf = (wanted: string): string[] => userProperties.filter(([name]) => name === wanted).map(([, value]) => value)
  const { topic, destination, rocketmqTopic, storedTopic } = ORIGIN_PROPERTY
  const moved = valuesOf(rocketmqTopic).at(-1)
  const trail = [...(moved === undefined ? [] : [valuesOf(storedTopic).at(-1) ?? moved]), ...valuesOf(topic)]
  // AMQP headers keep the order only among the values of one name.
  const origins = [trail.at(-1), trail.findLast((origin) => !isCopyTopic(beforeRescue(origin))), valuesOf(destination).at(-1)]
  return [...new Set(origins)].filter((origin) => origin !== undefined)
}
