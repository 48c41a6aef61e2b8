// SPDX-License-Identifier: Apache-2.0
// AMQP publishers and consumers on amqplib.
import { once } from 'node:events'
import { type ConfirmChannel, connect } from 'amqplib'
import { type Connection, type Consume, type Produce, sendOnce } from './client.ts'

async function openChannel({ broker, username, password, signal }: Connection): Promise<ConfirmChannel> {
  const socketOptions = { noDelay: true, signal }
  const model = await connect({ hostname: '127.0.0.1', port: broker.amqp, username, password }, socketOptions)
  model.on('error', () => {})
  return (await model.createConfirmChannel()).on('error', () => {})
}

const routingKeyOf = (topic: string): string => topic.replaceAll('/', '.').replaceAll('+', '*')

export function amqpPublisher(exchange: '' | 'amq.topic'): Produce {
  return async (connection, nextBatch) => {
    const channel = await openChannel(connection)
    for (;;) {
      const batch = await nextBatch(connection.signal)
      await sendOnce(batch, () => {
        for (const { topic, payload } of batch) channel.publish(exchange, routingKeyOf(topic), Buffer.from(payload), { persistent: true })
        return channel.waitForConfirms()
      })
    }
  }
}

export interface Queue {
  readonly name: string
  readonly arguments: Readonly<Record<string, unknown>>
  /** The topic filters by which the queue is bound to `amq.topic`. */
  readonly filters?: readonly string[]
}

/** Declares the queue only once, so that its loss shows. */
export function amqpConsumer({ name, arguments: declared, filters = [] }: Queue): Consume {
  return async (connection, ledger, state) => {
    const channel = await openChannel(connection)
    if (!state.isSubscribed) {
      await channel.assertQueue(name, { arguments: declared })
      for (const filter of filters) await channel.bindQueue(name, 'amq.topic', routingKeyOf(filter))
      state.isSubscribed = true
    }
    await channel.prefetch(100)
    const options = declared['x-queue-type'] === 'stream' ? { arguments: { 'x-stream-offset': state.nextOffset } } : {}
    await channel.consume(
      name,
      (message) => {
        if (message === null) return void channel.emit('error', new Error('the consumer was cancelled'))
        const { fields, properties, content } = message
        ledger.receive({ topic: fields.routingKey.replaceAll('.', '/'), payload: String(content), mayRepeat: fields.redelivered })
        state.nextOffset = (properties.headers?.['x-stream-offset'] ?? 0) + 1
        channel.ack(message)
      },
      options,
    )
    await once(channel, 'close', { signal: connection.signal })
  }
}
