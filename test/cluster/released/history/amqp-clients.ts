// SPDX-License-Identifier: Apache-2.0
// An AMQP publisher, and consumers of queues and streams, that report to a ledger.
import type { ConfirmChannel, ConsumeMessage } from 'amqplib'
import { connectAmqp, openChannel } from '../../amqp/amqp-nodes.ts'
import type { Backlog, Endpoint } from './endpoint.ts'
import { backlogOf, type Ledger, type Message } from './ledger.ts'
import { matching } from './mqtt-clients.ts'

/** Converts a topic to a routing key, and back. */
const swapSeparators = (name: string): string => name.replace(/[./]/g, (separator) => (separator === '.' ? '/' : '.'))

async function withChannel({ amqp, login }: Endpoint, work: (channel: ConfirmChannel) => Promise<void>): Promise<void> {
  const credentials = login === undefined ? '' : `${encodeURIComponent(login.userName)}:${encodeURIComponent(login.password)}@`
  const connection = await connectAmqp({ url: `amqp://${credentials}127.0.0.1:${amqp}` })
  const channel = await openChannel(connection)
  await work(channel)
  await channel.close()
  await connection.close()
}

export const publishAmqp = (at: Endpoint, messages: readonly Message[]): Promise<void> =>
  withChannel(at, async (channel) => {
    for (const { source, topic, payload } of messages)
      channel.publish(source === 'queue' ? 'amq.fanout' : 'amq.topic', swapSeparators(topic), payload, { persistent: true })
    await channel.waitForConfirms()
  })

/** Is bound to `amq.fanout`, and to `amq.topic` for the MQTT filters. */
export function boundQueue(ledger: Ledger, name: string, type: 'classic' | 'stream', filters: readonly string[]): Backlog {
  const isBound = matching(filters)
  const inbox = ledger.inbox(
    `${type} queue ${name}`,
    backlogOf((message) => message.source === 'queue' || isBound(message)),
  )
  let streamOffset = 0
  return {
    create: (at) =>
      withChannel(at, async (channel) => {
        await channel.assertQueue(name, { arguments: { 'x-queue-type': type } })
        await channel.bindQueue(name, 'amq.fanout', '')
        for (const filter of filters) await channel.bindQueue(name, 'amq.topic', swapSeparators(filter).replaceAll('+', '*'))
      }),
    read: (at) =>
      withChannel(at, async (channel) => {
        const onMessage = (message: ConsumeMessage | null): void => {
          if (message === null) return
          inbox.receive(message.content, swapSeparators(message.fields.routingKey))
          if (type === 'stream') streamOffset = Number(message.properties.headers?.['x-stream-offset']) + 1
          channel.ack(message)
        }
        await channel.prefetch(200)
        const { consumerTag } = await channel.consume(
          name,
          onMessage,
          type === 'stream' ? { arguments: { 'x-stream-offset': streamOffset } } : {},
        )
        await inbox.catchUp()
        await channel.cancel(consumerTag)
      }),
  }
}
