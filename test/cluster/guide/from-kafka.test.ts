// SPDX-License-Identifier: Apache-2.0
// Follows the guide's move from Kafka. A second node stands in for the old cluster.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { save } from '../manual-node.ts'
import { GuideReader, without } from './guide-reader.ts'

const SOURCE = '127.0.0.1:19092'
const SOURCE_CONFIG = 'data_path = "source"\nmqtt.tcp_port = 11883\nmqtt.ws_port = 18083\nhttp_port = 18080\nkafka.port = 19092'

test('the move from Kafka', { skip: without('/usr/bin/kcat') }, async (context) => {
  const reader = await GuideReader.atFirstNode(context)
  await reader.run(save('source.toml', SOURCE_CONFIG))
  await reader.type(`robustmq source.toml
    printf 'first order\\nsecond order\\n' | kcat -b ${SOURCE} -P -t orders
    kcat -b ${SOURCE} -G billing -c 1 -X auto.offset.reset=earliest orders   # prints: first order`)

  await reader.follow('from-kafka.md', [['kafka.example.org:9092', SOURCE]])

  assert.equal(await reader.run('cat consumed.txt'), '1 second order\n2 third order')
})
