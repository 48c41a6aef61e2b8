// SPDX-License-Identifier: Apache-2.0
// Writes and reads generated messages with independent MQTT, Kafka and AMQP clients.
import assert from 'node:assert/strict'
import type { Message as AmqpMessage, ConfirmChannel } from 'amqplib'
import kafkajs from 'kafkajs'
import { groupBy } from '#base/collection/group-by'
import { Client } from '../../../conformance/harness/client.ts'
import type { Publish } from '../../../conformance/harness/decode.ts'
import type { Properties, PropertyName } from '../../../conformance/harness/wire.ts'
import { until } from '../../eventually.ts'
import type { TestScope } from '../../server-process.ts'
import { type Arrived, type Header, type Message, ownHeaders } from './messages.ts'

/** QoS 2 and Retain As Published. */
const AS_PUBLISHED = 0x0a

const byName = (headers: readonly Header[]) =>
  Object.fromEntries([...groupBy(headers, ([name]) => name)].map(([name, group]) => [name, group.map(([, value]) => value)]))
const defined = <T extends object>(members: T) => Object.fromEntries(Object.entries(members).filter(([, value]) => value !== undefined))
export const swapSeparators = (text: string): string => text.replaceAll(/[/.]/g, (sign) => (sign === '/' ? '.' : '/'))

// ---- MQTT

async function connectMqtt(scope: TestScope, port: number): Promise<Client> {
  const client = await Client.open(port)
  scope.after(() => client.destroy())
  await client.connect({ clientId: '' })
  return client
}

export async function writeMqtt(scope: TestScope, port: number, messages: readonly Message[]): Promise<void> {
  const client = await connectMqtt(scope, port)
  for (const { key, payload, qos, retain, headers, contentType, reply, lifetimeMs } of messages) {
    const messageExpiry = lifetimeMs && lifetimeMs / 1000
    const single = Object.entries(defined({ contentType, responseTopic: reply.topic, correlationData: reply.data, messageExpiry }))
    const properties = [...single, ...headers.map((pair) => ['userProperty', pair])] as unknown as Properties
    assert.ok((await client.publish(key, payload.bytes, { qos, retain, properties })) < 0x80)
  }
}

/** Returns a function that waits for a number of messages, and resolves with all that have arrived so far. */
export async function subscribeMqtt(
  scope: TestScope,
  port: number,
  filter: string,
): Promise<(count: number) => Promise<readonly Arrived[]>> {
  const client = await connectMqtt(scope, port)
  await client.subscribe(filter, AS_PUBLISHED)
  const arrived: Arrived[] = []
  return async (count) => {
    while (arrived.length < count) arrived.push(fromMqtt(await client.receive()))
    for (const packet of await client.drain()) if (packet.type === 'publish') arrived.push(fromMqtt(packet))
    return arrived
  }
}

function fromMqtt({ topic, payload, qos, retain, properties }: Publish): Arrived {
  const one = <T>(wanted: PropertyName): T | undefined => properties.find(([name]) => name === wanted)?.[1] as T | undefined
  const pairs = properties.flatMap(([name, pair]) => (name === 'userProperty' ? [pair as Header] : []))
  const added = new Map(pairs)
  const seconds = one<number>('messageExpiry')
  return {
    payload: Buffer.from(payload, 'latin1'),
    key: added.get('kafka.key') ?? topic,
    timeMs: Number(added.get('kafka.timestamp') ?? Date.parse(added.get('robustmq-time') ?? '')),
    headers: ownHeaders(pairs),
    contentType: one('contentType'),
    reply: { topic: one('responseTopic'), data: one('correlationData') },
    qos,
    retain,
    lifetimeMs: seconds && seconds * 1000,
  }
}

// ---- Kafka

const kafkaAt = (broker: string): kafkajs.Kafka => new kafkajs.Kafka({ brokers: [broker], logLevel: kafkajs.logLevel.NOTHING })

export async function writeKafka(broker: string, topic: string, messages: readonly Message[]): Promise<void> {
  const producer = kafkaAt(broker).producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  const records = messages.map(({ key, payload, timeMs, headers, contentType, reply, qos, retain }) => {
    const mapped = {
      'mqtt.content_type': contentType,
      'mqtt.response_topic': reply.topic,
      'mqtt.correlation_data': reply.data,
      'mqtt.qos': String(qos),
      'mqtt.retain': retain ? '1' : undefined,
    }
    return { key, value: payload.bytes, timestamp: String(timeMs), headers: { ...byName(headers), ...defined(mapped) } }
  })
  await producer.connect()
  await producer.send({ topic, messages: records }).finally(() => producer.disconnect())
}

let groups = 0

/** Reads the topic from its start to its current end. */
export async function readKafka(broker: string, topic: string): Promise<readonly Arrived[]> {
  const kafka = kafkaAt(broker)
  const admin = kafka.admin()
  const ends = await admin.fetchTopicOffsets(topic).finally(() => admin.disconnect())
  const consumer = kafka.consumer({ groupId: `reader-${groups++}`, maxWaitTimeInMs: 20 })
  const arrived: Arrived[] = []
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void arrived.push(fromKafka(message)) })
  await until(() => arrived.length >= ends.reduce((sum, { high }) => sum + Number(high), 0)).finally(() => consumer.disconnect())
  return arrived
}

const fromKafka = ({ key, value, timestamp, headers = {} }: kafkajs.KafkaMessage): Arrived => ({
  payload: value ?? Buffer.alloc(0),
  key: String(key),
  timeMs: Number(timestamp),
  headers: ownHeaders(Object.entries(headers)),
  contentType: headers['mqtt.content_type']?.toString(),
  reply: { topic: headers['mqtt.response_topic']?.toString(), data: headers['mqtt.correlation_data'] as Buffer | undefined },
  qos: Number(headers['mqtt.qos']),
  retain: headers['mqtt.retain'] !== undefined,
})

// ---- AMQP

/** Declares the queue, and fills it through an exchange of the same name, so that each message has a routing key of its own. */
export async function writeAmqp(channel: ConfirmChannel, queue: string, messages: readonly Message[], table = {}): Promise<void> {
  await channel.assertQueue(queue, { durable: true, arguments: table })
  await channel.assertExchange(queue, 'fanout')
  await channel.bindQueue(queue, queue, '')
  for (const { key, payload, timeMs, headers, contentType, reply, lifetimeMs } of messages) {
    const isText = reply.data?.[0] !== 0xff
    const mapped = { 'x-reply-to-topic': reply.topic && swapSeparators(reply.topic), 'x-correlation-id': isText ? undefined : reply.data }
    const options = {
      headers: { ...byName(headers), ...defined(mapped) },
      timestamp: Math.floor(timeMs / 1000),
      ...defined({ contentType, correlationId: isText ? reply.data?.toString() : undefined, expiration: lifetimeMs?.toString() }),
    }
    channel.publish(queue, swapSeparators(key), payload.bytes, options)
  }
  await channel.waitForConfirms()
}

/** Consumes a queue, or a stream from its start. Returns a function as `subscribeMqtt` does. */
export async function consumeAmqp(
  channel: ConfirmChannel,
  queue: string,
  table = {},
): Promise<(count: number) => Promise<readonly Arrived[]>> {
  const arrived: Arrived[] = []
  await channel.prefetch(1000)
  await channel.consume(queue, (message) => message && arrived.push(fromAmqp(message)), { arguments: table })
  return (count) => until(() => arrived.length >= count && arrived)
}

function fromAmqp({ content, fields, properties }: AmqpMessage): Arrived {
  const { headers = {}, timestamp, contentType, correlationId, expiration } = properties
  const replyKey = headers['x-reply-to-topic'] as string | undefined
  return {
    payload: content,
    key: (headers['topic'] as string | undefined) ?? swapSeparators(fields.routingKey),
    timeMs: Number(timestamp) * 1000,
    headers: ownHeaders(Object.entries(headers)),
    contentType: contentType as string | undefined,
    reply: {
      topic: replyKey && swapSeparators(replyKey),
      data: correlationId === undefined ? (headers['x-correlation-id'] as Buffer | undefined) : Buffer.from(String(correlationId)),
    },
    lifetimeMs: expiration === undefined ? undefined : Number(expiration),
  }
}
