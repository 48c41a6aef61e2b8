// SPDX-License-Identifier: Apache-2.0
// Both sides of RabbitMQ's RPC pattern: a request queue that is acknowledged, and an exclusive reply queue that is not.
import type { Channel } from 'amqplib'

export interface RpcClient {
  /** One call at a time. Resolves with the reply. */
  call(queue: string, body: Buffer): Promise<Buffer>
  /** Deletes the reply queue. */
  close(): Promise<void>
}

/** Declares a non-durable auto-delete queue, and answers each request with its body. */
export async function serveRpc(channel: Channel, queue: string, table: object = {}): Promise<void> {
  await channel.assertQueue(queue, { durable: false, autoDelete: true, arguments: table })
  await channel.consume(queue, (request) => {
    if (request === null) return
    channel.sendToQueue(request.properties.replyTo, request.content)
    channel.ack(request)
  })
}

export async function openRpcClient(channel: Channel, table: object = {}): Promise<RpcClient> {
  const { queue: replyTo } = await channel.assertQueue('', { exclusive: true, arguments: table })
  let onReply: (body: Buffer) => void = () => {}
  await channel.consume(replyTo, (reply) => reply && onReply(reply.content), { noAck: true })
  return {
    call: (queue, body) =>
      new Promise((resolve) => {
        onReply = resolve
        channel.sendToQueue(queue, body, { replyTo })
      }),
    close: async () => void (await channel.deleteQueue(replyTo)),
  }
}
