// SPDX-License-Identifier: Apache-2.0
// Clients validate their position when a partition's leader changes. An end offset that is too low would make them see a truncation.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OFFSET_FOR_LEADER_EPOCH } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { PRODUCE } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../../src/protocol/kafka/topic/request/reassignments.ts'
import { sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { eventually, until } from '../../eventually.ts'
import { startKafkaCluster } from '../kafka-nodes.ts'
import { WireClient } from '../wire-client.ts'

const name = 'orders'

test('while a partition moves, no node reports an epoch end before an acknowledged offset', async (context) => {
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { settings: ['engine.stripes=1', 'kafka.cluster_admins=ANONYMOUS'] })
  const connect = (node: number): Promise<WireClient> => WireClient.connect(context, kafkaPortOf(node))
  const [admin, producer] = [await connect(1), await connect(2)]
  await admin.call(CREATE_TOPICS, { topics: [{ name, partitionCount: 1, replicationFactor: 1 }] })
  let acknowledged = 0
  let checks = 0
  let isDone = false
  const produce = async (): Promise<boolean> => {
    const request = { acks: -1, timeoutMs: 60_000, topics: [{ name, partitions: [{ index: 0, records: sentBatch(['v']) }] }] }
    const result = (await producer.call(PRODUCE, request)).topics[0]?.partitions[0]
    if (result?.error === 0) acknowledged = result.baseOffset + 1
    return isDone
  }
  const validate = async (wire: WireClient): Promise<boolean> => {
    const position = acknowledged
    const request = { topics: [{ name, partitions: [{ index: 0, currentEpoch: 0, leaderEpoch: 0 }] }] }
    const result = (await wire.call(OFFSET_FOR_LEADER_EPOCH, request)).topics[0]?.partitions[0]
    if (result?.error !== 0) return isDone
    checks++
    assert.ok(
      result.leaderEpoch === 0 && result.endOffset >= position,
      `epoch ${result.leaderEpoch} ends at ${result.endOffset}, before ${position}`,
    )
    return isDone
  }
  const move = async (): Promise<void> => {
    await until(() => acknowledged > 0)
    for (const node of [2, 3, 1, 3, 2, 1]) {
      await admin.call(ALTER_PARTITION_REASSIGNMENTS, { topics: [{ name, partitions: [{ index: 0, replicas: [node] }] }] })
      await eventually(async () => {
        const found = (await admin.call(METADATA, { topics: [{ name }] })).topics[0]?.partitions[0]
        assert.deepEqual([found?.replicas, found?.leaderEpoch], [[node], 0])
      })
      const before = checks
      await until(() => checks > before + 100)
    }
  }
  const often = { intervalMs: 2, timeoutMs: 600_000 }
  const wires = await Promise.all(cluster.nodes.map(connect))
  const moved = move().finally(() => {
    isDone = true
  })
  await Promise.all([moved, until(produce, often), ...wires.map((wire) => until(() => validate(wire), often))])
})
