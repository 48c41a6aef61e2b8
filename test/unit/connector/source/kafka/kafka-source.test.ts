// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KAFKA_SOURCE } from '../../../../../src/connector/source/kafka/kafka-source.ts'

/** The warnings for a source of the topic 'orders', at a cluster that has a Kafka topic of that name. */
function noticesOf(topic: string | undefined): readonly string[] {
  const settings = KAFKA_SOURCE.schema.parse({ brokers: 'broker.test:9092', filter: 'orders', topic })
  return KAFKA_SOURCE.notices?.(settings, ['orders'], (local) => (local === 'orders' ? ['use a view'] : [])) ?? []
}

test('a source whose local topic names a Kafka topic points to the mirror', () => {
  for (const topic of [undefined, 'orders']) assert.match(noticesOf(topic).join('\n'), /type=kafka-mirror\.\nuse a view$/)
})

test('a source of other local topics gives no warning', () => {
  for (const topic of ['in/${topic}', 'orders/${properties.kafka.key}', '${payload.site}']) assert.deepEqual(noticesOf(topic), [])
})
