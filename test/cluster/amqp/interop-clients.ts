// SPDX-License-Identifier: Apache-2.0
// Clients for the tests of amq.topic, streams, delayed exchanges and direct reply-to.
import type { ConfirmChannel, Message, Options } from 'amqplib'
import { connectAsync, type MqttClient } from 'mqtt'
import { until } from '../eventually.ts'
import type { TestScope } from '../server-process.ts'
import type { AmqpNode } from './amqp-nodes.ts'

export const STREAM = { 'x-queue-type': 'stream' }
export const REPLY_TO = 'amq.rabbitmq.reply-to'

export const numbers = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, at) => String(from + at))
export const bodiesOf = (messages: readonly Message[]): string[] => messages.map(({ content }) => String(content))
export const offsetsOf = (messages: readonly Message[]): string[] =>
  messages.map(({ properties }) => String(properties.headers?.['x-stream-offset']))

export async function connectMqtt(scope: TestScope, { process }: AmqpNode): Promise<MqttClient> {
  const client = await connectAsync(`mqtt://127.0.0.1:${process.port}`, { protocolVersion: 5, reconnectPeriod: 0 })
  scope.after(() => void client.end(true))
  return client.on('error', () => {})
}

/** Resolves with the confirm, and rejects with a nack. */
export const publish = (
  channel: ConfirmChannel,
  exchange: string,
  key: string,
  body: string,
  options: Options.Publish = {},
): Promise<void> =>
  new Promise((resolve, reject) =>
    channel.publish(exchange, key, Buffer.from(body), options, (error) => (error ? reject(error) : resolve())),
  )

export async function declareBound(channel: ConfirmChannel, queue: string, key: string, table = {}, exchange = 'amq.topic'): Promise<void> {
  await channel.assertQueue(queue, { arguments: table })
  await channel.bindQueue(queue, exchange, key)
}

export interface Inbox {
  readonly messages: readonly Message[]
  /** Resolves with all messages once there are at least `count`. */
  atLeast(count: number): Promise<readonly Message[]>
}

/** Consumes and acknowledges. */
export async function consume(channel: ConfirmChannel, queue: string, table = {}): Promise<Inbox> {
  const messages: Message[] = []
  const noAck = queue === REPLY_TO
  const onMessage = (message: Message | null): void => {
    if (message === null) return
    messages.push(message)
    if (!noAck) channel.ack(message)
  }
  await channel.prefetch(100)
  await channel.consume(queue, onMessage, { noAck, arguments: table })
  return {
    messages,
    atLeast: (count) =>
      until(() => messages.length >= count && messages, { what: () => `${queue} has ${messages.length} of ${count}`, timeoutMs: 60_000 }),
  }
}
