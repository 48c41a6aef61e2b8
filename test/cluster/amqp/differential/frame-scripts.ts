// SPDX-License-Identifier: Apache-2.0
// Exact frames that RabbitMQ and RobustMQ answer alike: closes that cross or repeat, and the limits on channels and frames.
import { EMPTY_TABLE } from '../../../../src/protocol/amqp/codec/field-table.ts'
import { FRAME_BODY, FRAME_BYTES_MAX } from '../../../../src/protocol/amqp/codec/frame.ts'
import type { Method } from '../../../../src/protocol/amqp/codec/methods.ts'
import { until } from '../../eventually.ts'
import type { TestScope } from '../../server-process.ts'
import { FrameClient, frame, headerFrame, methodFrame, openFrame, publishFrame } from '../frame-client.ts'

/** Frames for one write, and the number of methods that answer them. */
type Exchange = readonly [replies: number, ...frames: Buffer[]]

const CHANNELS_MAX = 3
const CLOSE = { replyCode: 200, replyText: '', classId: 0, methodId: 0 }
const closeConnection = methodFrame(0, { name: 'connection.close', ...CLOSE })
const closeChannel = methodFrame(1, { name: 'channel.close', ...CLOSE })
const confirmClose = methodFrame(1, { name: 'channel.close-ok' })
const barrier = methodFrame(1, { name: 'channel.flow', active: true })
const connectionError = methodFrame(1, { name: 'channel.flow', active: false })
const FLAGS = { durable: false, exclusive: false, autoDelete: false, nowait: false }
const channelError = methodFrame(1, { name: 'queue.declare', ticket: 0, queue: 'missing', passive: true, ...FLAGS, arguments: EMPTY_TABLE })
const publish = (bytes: number): Buffer[] => [publishFrame('missing'), headerFrame(bytes), frame(FRAME_BODY, 1, Buffer.alloc(bytes))]

export const FRAME_SCRIPTS: Readonly<Record<string, readonly Exchange[]>> = {
  'two threads close the connection at once': [[2, closeConnection, closeConnection]],
  'a thread closes the connection after another': [
    [1, closeConnection],
    [1, closeChannel, closeConnection],
  ],
  'both sides close the connection': [
    [1, connectionError],
    [1, closeConnection],
  ],
  'both sides close the channel': [
    [1, channelError],
    [1, barrier, closeChannel],
    [2, confirmClose, openFrame(1), barrier],
  ],
  'a channel is reopened before its close is confirmed': [
    [1, channelError],
    [1, openFrame(1)],
  ],
  'a closed channel is closed again': [
    [1, closeChannel],
    [1, closeChannel],
  ],
  'channel_max limits the count of channels, not their numbers': [
    [1, openFrame(CHANNELS_MAX + 1)],
    [1, openFrame(65_535)],
    [1, openFrame(2)],
  ],
  'a frame may exceed frame_max only by its framing': [
    [1, ...publish(FRAME_BYTES_MAX), barrier],
    [1, ...publish(FRAME_BYTES_MAX + 1)],
  ],
}

/** Resolves with the methods that the server has sent. */
export async function runFrames(context: TestScope, port: number, exchanges: readonly Exchange[]): Promise<readonly Method[]> {
  const client = await FrameClient.open(context, port, { channelMax: CHANNELS_MAX })
  let expected = 0
  for (const [replies, ...frames] of exchanges) {
    client.send(...frames)
    expected += replies
    await until(() => client.methods.length >= expected || client.socket.destroyed)
  }
  return client.methods
}
