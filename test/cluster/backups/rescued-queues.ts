// SPDX-License-Identifier: Apache-2.0
// Fills and reads the queues that the tests of rescues delete.
import type { ConfirmChannel, Message, Options } from 'amqplib'
import { slicesOf } from '#base/collection/slices'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'

export const channelAt = async (port: number): Promise<ConfirmChannel> => await openChannel(await connectAmqp(endpointAt(port)))

export async function enqueue(channel: ConfirmChannel, queue: string, texts: readonly string[], options?: Options.Publish): Promise<void> {
  for (const some of slicesOf(texts, 5_000)) {
    for (const text of some) channel.sendToQueue(queue, Buffer.from(text), { persistent: true, ...options })
    await channel.waitForConfirms()
  }
}

/** Consumes what the queue or stream has now. */
export async function drain(channel: ConfirmChannel, queue: string, options?: Options.Consume): Promise<readonly Message[]> {
  const { messageCount } = await channel.checkQueue(queue)
  const received: Message[] = []
  if (messageCount === 0) return received
  await channel.prefetch(1_000)
  const { promise, resolve } = resolvers()
  const onMessage = (message: Message | null): void => {
    if (message === null) return
    channel.ack(message)
    if (received.push(message) === messageCount) resolve()
  }
  const { consumerTag } = await channel.consume(queue, onMessage, options)
  await promise
  await channel.cancel(consumerTag)
  return received
}

export const textsOf = (messages: readonly Message[]): readonly string[] => messages.map(({ content }) => String(content))

function resolvers() {
  let resolve = (): void => {}
  const promise = new Promise<void>((settle) => (resolve = settle))
  return { promise, resolve }
}
