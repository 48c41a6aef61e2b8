// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { generate, type Packet, parser } from 'mqtt-packet'
import { StreamMultiplexer } from '../../../../src/runtime/quic/stream-multiplexer.ts'

const MIB = 1024 * 1024
const CONNECT = generate({ cmd: 'connect', clientId: 'c' })
const CONNACK = generate({ cmd: 'connack', returnCode: 0, sessionPresent: false })
const publish = (messageId: number, bytes: number): Buffer =>
  generate({ cmd: 'publish', topic: 't', payload: Buffer.alloc(bytes, messageId), qos: 1, messageId, dup: false, retain: false })
const puback = (messageId: number): Buffer => generate({ cmd: 'puback', messageId })

function open() {
  const seen = { packets: [] as Packet[], replies: new Map<number, Buffer>(), ended: [] as number[], overflows: 0 }
  const broker = parser().on('packet', (packet) => seen.packets.push(packet))
  const multiplexer = new StreamMultiplexer(
    {
      toBroker: (bytes) => broker.parse(bytes),
      toClient: (stream, bytes) => {
        assert.ok(!seen.ended.includes(stream))
        seen.replies.set(stream, Buffer.concat([seen.replies.get(stream) ?? Buffer.alloc(0), bytes]))
      },
      endStream: (stream) => seen.ended.push(stream),
      onOverflow: () => seen.overflows++,
    },
    MIB,
  )
  return { multiplexer, seen }
}

test('packets stay whole and acknowledgements find their stream, however the bytes are split and interleaved', () => {
  const step = fc.integer({ min: 1, max: 200 })
  const stream = fc.record({ sizes: fc.array(fc.nat(300), { minLength: 1, maxLength: 9 }), step })
  const property = fc.property(fc.array(stream, { minLength: 1, maxLength: 4 }), step, (plans, replyStep) => {
    const { multiplexer, seen } = open()
    const streams = plans.map((plan, at) => {
      const packets = plan.sizes.map((size, index) => publish(10 * at + index + 1, size))
      return { ...plan, id: 4 * at, packets, bytes: Buffer.concat(at === 0 ? [CONNECT, ...packets] : packets) }
    })
    while (streams.some(({ bytes }) => bytes.length > 0)) {
      for (const each of streams) {
        multiplexer.fromClient(each.id, each.bytes.subarray(0, each.step))
        each.bytes = each.bytes.subarray(each.step)
      }
    }
    for (const { id } of streams.slice(1)) multiplexer.onStreamEnd(id)
    assert.equal(seen.packets.shift()?.cmd, 'connect')
    const replies = Buffer.concat([CONNACK, ...seen.packets.map(({ messageId = 0 }) => puback(messageId))])
    for (let at = 0; at < replies.length; at += replyStep) multiplexer.fromBroker(replies.subarray(at, at + replyStep))

    for (const [at, { id, packets }] of streams.entries()) {
      const own = seen.packets.filter(({ messageId = 0 }) => Math.floor(messageId / 10) === at)
      assert.deepEqual(
        own.map((packet) => generate(packet)),
        packets,
      )
      const acknowledgements = own.map(({ messageId = 0 }) => puback(messageId))
      assert.deepEqual(seen.replies.get(id), Buffer.concat(at === 0 ? [CONNACK, ...acknowledgements] : acknowledgements))
      assert.equal(seen.ended.includes(id), at > 0)
    }
  })
  fc.assert(property, { seed: 1, numRuns: 200 })
})

test('incomplete packets on data streams are limited, more tightly before CONNACK, and dropped with their stream', () => {
  for (const [reply, allowed] of [
    [Buffer.alloc(0), 1],
    [CONNACK, 3],
  ] as const) {
    const { multiplexer, seen } = open()
    const begin = (stream: number): void => multiplexer.fromClient(4 * stream, publish(stream, MIB).subarray(0, MIB))
    multiplexer.fromClient(0, CONNECT)
    multiplexer.fromBroker(reply)
    for (let stream = 1; stream <= allowed; stream++) begin(stream)
    multiplexer.onStreamEnd(4)
    begin(8)
    assert.deepEqual([seen.overflows, seen.packets.length], [0, 1])
    begin(9)
    assert.equal(seen.overflows, 1)
  }
})
