// SPDX-License-Identifier: Apache-2.0
// Publishes and reads messages as the bytes of their frames, since client libraries decode field tables with loss.
import { FRAME_BODY, FRAME_CONTENT_HEADER, PROPERTIES_OFFSET } from '../../../src/protocol/amqp/codec/frame.ts'
import { FrameDecoder } from '../../../src/protocol/amqp/codec/frame-decoder.ts'
import { until } from '../eventually.ts'
import type { TestScope } from '../server-process.ts'
import { FrameClient, frame, headerFrame, methodFrame, publishFrame } from './frame-client.ts'

export interface RawMessage {
  readonly exchange: string
  readonly routingKey: string
  /** In hexadecimal. */
  readonly properties: string
  readonly body: string
}

/** Resolves when the server has confirmed the messages. Each body must fit one frame. */
export async function publishRaw(scope: TestScope, port: number, messages: readonly RawMessage[]): Promise<void> {
  const client = await FrameClient.open(scope, port)
  client.send(methodFrame(1, { name: 'confirm.select', nowait: false }))
  await client.expect('confirm.select-ok')
  for (const { exchange, routingKey, properties, body } of messages) {
    const content = body === '' ? [] : [frame(FRAME_BODY, 1, Buffer.from(body))]
    client.send(publishFrame(routingKey, exchange), headerFrame(Buffer.byteLength(body), Buffer.from(properties, 'hex')), ...content)
    await client.expect('basic.ack')
  }
  client.socket.destroy()
}

/** Removes `count` messages from the queue, waiting for them if necessary. */
export async function takeRaw(scope: TestScope, port: number, queue: string, count: number): Promise<readonly RawMessage[]> {
  const client = await FrameClient.open(scope, port)
  const contents: { properties: string; body: string }[] = []
  const decoder = new FrameDecoder({
    onFrame(type, _channel, bytes, start, end) {
      const last = contents.at(-1)
      if (type === FRAME_CONTENT_HEADER) contents.push({ properties: bytes.toString('hex', start + PROPERTIES_OFFSET, end), body: '' })
      else if (type === FRAME_BODY && last !== undefined) last.body += bytes.toString('utf8', start, end)
    },
  })
  client.socket.on('data', (chunk: Buffer) => decoder.push(chunk))
  const addresses: Pick<RawMessage, 'exchange' | 'routingKey'>[] = []
  await until(async () => {
    client.send(methodFrame(1, { name: 'basic.get', ticket: 0, queue, noAck: true }))
    const answer = await until(() => client.methods.shift())
    if (answer.name === 'basic.get-ok') addresses.push({ exchange: answer.exchange, routingKey: answer.routingKey })
    return addresses.length === count
  })
  client.send(methodFrame(1, { name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 }))
  await client.expect('channel.close-ok')
  client.socket.destroy()
  return addresses.map((address, at) => ({ ...address, ...(contents[at] as (typeof contents)[number]) }))
}
