// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError } from '#base/error'
import { NodeCompression } from '#runtime'
import { BatchBuilder, decodeBatch, type LinkMessage } from '../../../../src/connector/link/batch-codec.ts'
import { BatchCompression } from '../../../../src/connector/link/batch-compression.ts'
import { encodeControl, encodePart, FrameParser } from '../../../../src/connector/link/frames.ts'
import { RecordError } from '../../../../src/connector/sink/record-error.ts'
import { World } from '../../../sim/world/world.ts'

const compression = new NodeCompression()
const { random } = new World({ seed: 1, recording: false })

const messageOf = (): LinkMessage => ({
  input: random.chance(0.3) ? undefined : { source: random.pick(['a', 'b']), floor: 7, index: 0, position: random.range(0, 2 ** 30) },
  topic: random.pick(['t', 'größe/温度', 'quote"/\\']),
  payload: random.bytes(random.range(0, 600)),
  properties: random.pick([
    {},
    { isText: true, userProperties: [['k', 'v'] as const] },
    { correlationData: random.bytes(3), contentType: '' },
  ]),
  qos: random.range(0, 2),
  retain: random.chance(0.5),
  isInitial: random.chance(0.5),
  timeMs: 1.7e12 + random.range(0, 1e6),
  lifetimeMs: random.pick([0, 4_294_967_295_000]),
})

function batchOf(messages: readonly LinkMessage[]): Buffer {
  const builder = new BatchBuilder()
  for (const message of messages) builder.add(message)
  return builder.build()
}

test('messages survive a series of small and large batches unchanged', async () => {
  const [sender, receiver] = [new BatchCompression(compression), new BatchCompression(compression)]
  for (const length of [1, 1, 5, 300, 1, 30, 30, 2]) {
    const messages = Array.from({ length }, messageOf)
    assert.deepEqual(decodeBatch(await receiver.inflate(await sender.deflate(batchOf(messages)))), messages)
  }
})

test('a property that MQTT forbids refuses only its message', () => {
  const good = messageOf()
  const [bad, kept] = decodeBatch(batchOf([{ ...good, properties: { responseTopic: 'a/#' } }, good]))
  assert.ok(bad instanceof RecordError)
  assert.deepEqual(kept, good)
})

test('a batch with any changed byte is decoded or refused, and never crashes the receiver', () => {
  const content = batchOf(Array.from({ length: 3 }, () => ({ ...messageOf(), payload: Buffer.of(1) })))
  let refused = 0
  for (let at = 0; at < content.length; at++)
    for (const byte of Buffer.from('-9,"')) {
      try {
        decodeBatch(Buffer.from(content).fill(byte, at, at + 1))
      } catch (error) {
        assert.ok(isPlatformError(error), String(error))
        refused++
      }
    }
  assert.ok(refused > content.length)
})

test('frames are the same however the stream is cut', () => {
  const bytes = random.bytes(5000)
  const stream = Buffer.concat([encodeControl({ type: 'ping' }), encodePart(3, true, bytes), encodeControl({ type: 'ack', route: 3 })])
  for (const size of [1, 4, 7, 1000, stream.length]) {
    const parser = new FrameParser()
    const frames = []
    for (let at = 0; at < stream.length; at += size) frames.push(...parser.push(stream.subarray(at, at + size)))
    assert.deepEqual(frames, [{ type: 'ping' }, { type: 'part', route: 3, isLast: true, bytes }, { type: 'ack', route: 3 }])
  }
})
