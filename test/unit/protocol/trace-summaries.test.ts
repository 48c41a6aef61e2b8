// SPDX-License-Identifier: Apache-2.0
// The packet summaries of Kafka and AMQP, which read input before the protocol has validated it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { PacketSummary } from '#broker'
import { FRAME_METHOD } from '../../../src/protocol/amqp/codec/frame.ts'
import { encodeMethod, type Method } from '../../../src/protocol/amqp/codec/methods.ts'
import { FrameTracer } from '../../../src/protocol/amqp/connection/frame-tracer.ts'
import { summarize } from '../../../src/protocol/kafka/admin/request-summary.ts'
import { encodeHeaders, KafkaBatchWriter } from '../../../src/protocol/kafka/record/kafka-batch-writer.ts'

const SECRET = Buffer.from('secret')

const kafka = (type: string, body: object): readonly PacketSummary[] => [
  ...summarize({ byId: () => undefined }, type, { key: 0, version: 1, correlationId: 7, clientId: '' }, body),
]

function amqp(payload: Buffer): readonly PacketSummary[] {
  const seen: PacketSummary[] = []
  new FrameTracer(new Map()).onFrame((_, packet) => seen.push(packet), 'in', FRAME_METHOD, 0, payload)
  return seen
}

test('requests that carry credentials show none', () => {
  const methods: readonly Method[] = [
    { name: 'connection.start-ok', clientProperties: new Map(), mechanism: 'PLAIN', response: SECRET, locale: '' },
    { name: 'connection.update-secret', newSecret: SECRET, reason: 'refresh' },
  ]
  const packets = [
    ...methods.flatMap((method) => amqp(encodeMethod(method))),
    ...kafka('SaslAuthenticate', { message: SECRET }),
    ...kafka('CreateTopics', { topics: [{ name: 'a', configs: [{ name: 'password', value: 'secret' }] }] }),
  ]
  assert.deepEqual(
    packets.map(({ detail, payload }) => payload ?? detail),
    ['mechanism=PLAIN', 'reason=refresh', 'v1', 'v1 topics=[{name=a}]'],
  )
})

test('a corrupt batch or method is still summarized', () => {
  const writer = new KafkaBatchWriter()
  writer.add(0, 0, null, Buffer.from('value'), encodeHeaders([]))
  const batch = writer.finish(false)
  const produce = (records: Buffer) => kafka('Produce', { topics: [{ name: 'a', partitions: [{ index: 0, records }] }] })[1]
  assert.equal(String(produce(batch)?.payload), 'value')
  const declare = encodeMethod({
    name: 'queue.bind',
    ticket: 0,
    queue: 'q',
    exchange: 'e',
    routingKey: 'k',
    nowait: false,
    arguments: new Map(),
  })
  fc.assert(
    fc.property(fc.nat(), fc.nat(255), (at, byte) => {
      const corrupted = (bytes: Buffer): Buffer => Buffer.from(bytes.with(at % bytes.length, byte))
      assert.equal(produce(corrupted(batch))?.topic, 'a')
      assert.equal(amqp(corrupted(declare)).length, 1)
    }),
    { seed: 1, numRuns: 500 },
  )
})
