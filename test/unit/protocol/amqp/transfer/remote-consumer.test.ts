// SPDX-License-Identifier: Apache-2.0
// When the consumer of a remote queue starts.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BufferPool } from '#base/binary/buffer-pool'
import { FrameWriter } from '../../../../../src/protocol/amqp/codec/frame-writer.ts'
import { METHODS, type Method } from '../../../../../src/protocol/amqp/codec/methods.ts'
import { RemoteConnection } from '../../../../../src/protocol/amqp/transfer/remote-consumer.ts'
import { HandClock } from '../../../hand-clock.ts'

test('a recovering queue that first reports no consumers is consumed only after its old consumer has left', async () => {
  const consume = Buffer.alloc(4)
  consume.writeUInt32BE(METHODS['basic.consume'].id)
  const sent: Buffer[] = []
  const sources = { socket: () => ({ write: (bytes: Buffer) => sent.push(Buffer.from(bytes)) }) }
  const context = { ports: { clock: new HandClock(), sources } }
  const connection = new RemoteConnection(context as never, { queue: 'q', prefetch: 1 } as never, { onDepth: () => {} } as never)
  const write = (bytes: Buffer): boolean => {
    connection.received(bytes)
    return false
  }
  const server = new FrameWriter(new BufferPool(), { scheduleFlush: () => {}, write })
  const consumesAfter = async (method: Method): Promise<boolean> => {
    server.method(1, method)
    server.flush()
    await Promise.resolve()
    return Buffer.concat(sent).includes(consume)
  }

  await consumesAfter({ name: 'channel.open-ok', channelId: Buffer.alloc(0) })
  const outcomes: boolean[] = []
  for (const consumerCount of [0, 1, 0, 0])
    outcomes.push(await consumesAfter({ name: 'queue.declare-ok', queue: 'q', messageCount: 5, consumerCount }))
  assert.deepEqual(outcomes, [false, false, false, true])
})
