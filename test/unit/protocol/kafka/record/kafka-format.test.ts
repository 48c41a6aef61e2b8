// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { runSync } from '#base/async/slicer'
import type { Logger } from '#base/port/logger'
import { decodeMessageProperties } from '#contract/record/message-properties'
import { RecordCursor } from '#contract/record/record-batch'
import { NodeCompression } from '#runtime'
import { CODEC } from '../../../../../src/protocol/kafka/record/compression/decompress.ts'
import { KafkaFormat } from '../../../../../src/protocol/kafka/record/kafka-format.ts'
import { SimMetrics } from '../../../../sim/port/metrics.ts'
import { HandClock } from '../../../hand-clock.ts'
import { storedBatch } from './fake-logs.ts'
import { changed, compressed, type SentMessage, sentBatch } from './sent-batch.ts'

function unpacked(batch: Buffer) {
  const metrics = new SimMetrics()
  const warnings: string[] = []
  const logger: Logger = { log: (_level, message) => void warnings.push(message), scope: () => logger }
  const describe = () =>
    ({ id: 7, storage: 'segment', model: 'independent', partition: { topic: 'orders', topicId: '', index: 3 } }) as const
  const format = new KafkaFormat({ clock: new HandClock(), compression: new NodeCompression(), logger, metrics }, { describe })
  const [plain] = runSync(format.unpack(7, storedBatch('orders', batch, 100), 100)).batches
  const messages = []
  const cursor = new RecordCursor()
  if (plain !== undefined) cursor.reset(plain)
  while (plain !== undefined && cursor.next()) {
    const { position, qos, retain, payloadStart, end, headersStart, headersEnd } = cursor
    const properties = decodeMessageProperties(plain.bytes.subarray(headersStart, headersEnd))
    messages.push({ position, qos, retain, payload: plain.bytes.toString('utf8', payloadStart, end), ...properties })
  }
  return { messages, warnings, unreadable: metrics.value('robustmq_kafka_unreadable_batches_total') }
}

const placeOf = (offset: number): string[][] => [
  ['kafka.partition', '3'],
  ['kafka.offset', String(offset)],
]
const one = (message: SentMessage) => unpacked(sentBatch([message])).messages[0]

test('each Kafka record is a message at its offset, with key, position and headers as user properties', () => {
  const batch = sentBatch([
    {
      key: 'k',
      value: 'größe',
      headers: [
        ['trace', 'ä1'],
        ['flag', null],
      ],
    },
    { value: null },
  ])
  assert.deepEqual(unpacked(compressed(batch, CODEC.gzip, gzipSync)).messages, [
    {
      position: 100,
      qos: 1,
      retain: false,
      payload: 'größe',
      userProperties: [['trace', 'ä1'], ['flag', ''], ['kafka.key', 'k'], ...placeOf(100)],
    },
    { position: 101, qos: 1, retain: false, payload: '', userProperties: placeOf(101) },
  ])
})

test('headers named mqtt.* become the properties of MQTT', () => {
  const correlationData = Buffer.of(0, 255)
  const message = one({
    value: 'text',
    headers: [
      ['mqtt.content_type', 'text/plain'],
      ['mqtt.response_topic', 'replies/1'],
      ['mqtt.correlation_data', correlationData],
      ['mqtt.payload_format', '1'],
    ],
  })
  const expected = { contentType: 'text/plain', responseTopic: 'replies/1', correlationData, isText: true, userProperties: placeOf(100) }
  assert.deepEqual(message, { position: 100, qos: 1, retain: false, payload: 'text', ...expected })
})

test('values that an MQTT client could treat as malformed are omitted', () => {
  const unfit = ['a\0b', 'line\n', '\u0085', '\uffff', 'x'.repeat(65_536), Buffer.of(0xff), Buffer.of(0xed, 0xa0, 0x80)]
  const message = one({
    key: Buffer.of(0, 0, 0, 1),
    value: Buffer.of(0xc3),
    headers: [
      ...unfit.flatMap((value) => [['name', value] as const, ['mqtt.content_type', value] as const]),
      ['na\0me', 'value'],
      ['mqtt.correlation_data', Buffer.alloc(65_536)],
      ['mqtt.response_topic', 'replies/#'],
      ['mqtt.payload_format', '1'],
      ['kept', '\ufffd'],
    ],
  })
  const userProperties = [['mqtt.response_topic', 'replies/#'], ['kept', '\ufffd'], ['kafka.key_base64', 'AAAAAQ=='], ...placeOf(100)]
  assert.deepEqual(message, { position: 100, qos: 1, retain: false, payload: '\ufffd', userProperties })
  assert.deepEqual(one({ key: Buffer.alloc(50_000), value: '' })?.userProperties, placeOf(100))
  assert.equal(one({ value: '', headers: new Array(5000).fill(['a', 'b']) })?.userProperties?.length, 1002)
})

test('an undecodable batch is skipped from the point of failure, counted and logged', () => {
  const garbage = unpacked(compressed(sentBatch(['a']), CODEC.lz4, (records) => records))
  assert.deepEqual([garbage.messages, garbage.unreadable, garbage.warnings.length], [[], 1, 1])
  const cut = unpacked(changed(sentBatch(['a', 'b']).subarray(0, -1), () => {}))
  assert.deepEqual([cut.messages.map(({ payload }) => payload), cut.unreadable], [['a'], 1])
})
