// SPDX-License-Identifier: Apache-2.0
// Converts between RocketMQ messages and stored records. System properties are stored as user properties named 'rocketmq.*', so clients
// of other protocols can read and set them.
import type { Hashing } from '#base/port/hashing'
import type { Message, SystemProperties } from '#contract/proto/generated/rocketmq'
import type { MessageInit } from '#contract/proto/message-codec'
import { ORIGIN_PROPERTY } from '#contract/record/copy-origin'
import { decodeMessageProperties } from '#contract/record/message-properties'
import { PROPERTY_HEADER } from '#contract/record/property-headers'
import { DIGEST_MD5, ENCODING, MESSAGE_TYPE, msOf, timeOf } from './wire.ts'

export const PROPERTY = Object.freeze({
  id: 'rocketmq.id',
  tag: 'rocketmq.tag',
  /** Repeated for each key. */
  key: 'rocketmq.key',
  messageGroup: 'rocketmq.group',
  bornMs: 'rocketmq.born_ms',
  bornHost: 'rocketmq.born_host',
  deliveryMs: 'rocketmq.delivery_ms',
  traceContext: 'rocketmq.trace_context',
  /** The original topic of a dead letter. */
  deadLetterTopic: ORIGIN_PROPERTY.rocketmqTopic,
})

export const SYSTEM_PROPERTIES: ReadonlySet<string> = new Set(Object.values(PROPERTY))

/** Added when the stored topic differs from the RocketMQ topic. */
export const STORED_TOPIC = ORIGIN_PROPERTY.storedTopic

/** The size of a message's body and of the properties that its producer chooses, as a tenant's rates count it. */
export function messageBytesOf({ body, userProperties = [], systemProperties: system }: MessageInit<Message>): number {
  let bytes = body?.length ?? 0
  for (const entry of userProperties) bytes += Buffer.byteLength(entry?.key ?? '') + Buffer.byteLength(entry?.value ?? '')
  for (const text of [system?.tag, system?.messageGroup, system?.traceContext, ...(system?.keys ?? [])])
    bytes += Buffer.byteLength(text ?? '')
  return bytes
}

export function storedPropertiesOf({ userProperties, systemProperties: system }: Message): readonly (readonly [string, string])[] {
  const stored = userProperties.map(({ key, value }) => [key, value] as const)
  const add = (name: string, value: string | undefined): void => {
    if (value) stored.push([name, value])
  }
  add(PROPERTY.id, system.messageId)
  add(PROPERTY.tag, system.tag)
  for (const key of system.keys) add(PROPERTY.key, key)
  add(PROPERTY.messageGroup, system.messageGroup)
  add(PROPERTY.bornMs, system.bornTimestamp && String(msOf(system.bornTimestamp)))
  add(PROPERTY.bornHost, system.bornHost)
  add(PROPERTY.deliveryMs, system.deliveryTimestamp && String(msOf(system.deliveryTimestamp)))
  add(PROPERTY.traceContext, system.traceContext)
  return stored
}

export interface StoredRecord {
  readonly topic: string
  readonly log: number
  readonly position: number
  readonly storedMs: number
  readonly headers: Buffer
  readonly payload: Buffer
}

/** The id of a message that another protocol has published. */
export const derivedMessageId = ({ log, position }: Pick<StoredRecord, 'log' | 'position'>): string =>
  (log.toString(16).padStart(16, '0') + position.toString(16).padStart(16, '0')).toUpperCase()

/** `delivery` adds the properties of one delivery, such as its receipt handle. Of a repeated property, the first value counts. */
export function toMessage(
  hashing: Pick<Hashing, 'hash'>,
  topicName: string,
  record: StoredRecord,
  delivery: MessageInit<SystemProperties>,
): MessageInit<Message> {
  const { userProperties = [], contentType, responseTopic } = decodeMessageProperties(record.headers)
  const system = new Map<string, string>()
  const user = new Map<string, string>()
  const keys: string[] = []
  for (const [name, value] of userProperties) {
    const properties = SYSTEM_PROPERTIES.has(name) ? system : user
    if (name === PROPERTY.key) keys.push(value)
    else if (!properties.has(name)) properties.set(name, value)
  }
  if (record.topic !== topicName) user.set(STORED_TOPIC, record.topic)
  if (contentType !== undefined) user.set(PROPERTY_HEADER.contentType, contentType)
  if (responseTopic !== undefined) user.set(PROPERTY_HEADER.responseTopic, responseTopic)
  const messageId = system.get(PROPERTY.id) || derivedMessageId(record)
  const messageGroup = system.get(PROPERTY.messageGroup)
  const deliveryTimestamp = parseTime(system.get(PROPERTY.deliveryMs))
  const deadLetterTopic = system.get(PROPERTY.deadLetterTopic)
  const storeTimestamp = timeOf(record.storedMs)
  const unorderedType = deliveryTimestamp === undefined ? MESSAGE_TYPE.normal : MESSAGE_TYPE.delay
  return {
    topic: { name: topicName },
    userProperties: Array.from(user, ([key, value]) => ({ key, value })),
    systemProperties: {
      tag: system.get(PROPERTY.tag),
      keys,
      messageId,
      // The official clients disagree on how a CRC32 is written.
      bodyDigest: { type: DIGEST_MD5, checksum: hashing.hash('md5', record.payload).toString('hex').toUpperCase() },
      bodyEncoding: ENCODING.identity,
      messageType: messageGroup === undefined ? unorderedType : MESSAGE_TYPE.fifo,
      bornTimestamp: parseTime(system.get(PROPERTY.bornMs)) ?? storeTimestamp,
      bornHost: system.get(PROPERTY.bornHost),
      storeTimestamp,
      deliveryTimestamp,
      queueOffset: record.position,
      messageGroup,
      traceContext: system.get(PROPERTY.traceContext),
      deadLetterQueue: deadLetterTopic === undefined ? undefined : { topic: deadLetterTopic, messageId },
      ...delivery,
    },
    body: record.payload,
  }
}

const parseTime = (ms: string | undefined): SystemProperties['bornTimestamp'] =>
  ms !== undefined && /^\d{1,14}$/.test(ms) ? timeOf(Number(ms)) : undefined
