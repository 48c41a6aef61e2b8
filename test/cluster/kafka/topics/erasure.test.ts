// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { PRODUCE } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { type SentMessage, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { until } from '../../eventually.ts'
import { untilMetric } from '../../process-figures.ts'
import { startKafkaNode } from '../kafka-nodes.ts'
import { WireClient } from '../wire-client.ts'

/** Incompressible, so that it can be found in the store's tables. */
const VALUE = 'q7ZpX2mK9vTb4LwR8yNc'

test('a tombstone erases a value of a small partition from disk, also one that survived an earlier pass', async (context) => {
  const node = await startKafkaNode(context, { settings: ['engine.retention.check_interval=1s'] })
  const wire = await WireClient.connect(context, node.kafkaPort)
  const settings = [
    { name: 'cleanup.policy', value: 'compact' },
    { name: 'max.compaction.lag.ms', value: '100' },
  ]
  await wire.call(CREATE_TOPICS, { topics: [{ name: 'accounts', settings }] })
  const produce = (...messages: SentMessage[]) =>
    wire.call(PRODUCE, {
      acks: -1,
      timeoutMs: 60_000,
      topics: [{ name: 'accounts', partitions: [{ index: 0, records: sentBatch(messages) }] }],
    })
  const isErased = (): boolean => spawnSync('grep', ['-rqF', VALUE, node.directory]).status === 1
  await produce({ key: 'k', value: 'old'.repeat(100) }, { key: 'k', value: VALUE })
  await untilMetric(node.process, 'robustmq_engine_compaction_bytes_total', (bytes) => bytes > 0)
  assert.equal(isErased(), false)

  await produce({ key: 'k', value: null })

  await until(async () => isErased(), { what: 'the value is still on disk' })
})
