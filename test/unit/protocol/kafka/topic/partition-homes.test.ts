// SPDX-License-Identifier: Apache-2.0
// The homes and reserved offsets of memory partitions, on several brokers with one metadata.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { KvTables } from '../../../../../src/meta/service/kv/kv-table.ts'
import { PartitionHomes } from '../../../../../src/protocol/kafka/topic/memory/partition-homes.ts'
import type { KafkaTopic } from '../../../../../src/protocol/kafka/topic/topic.ts'
import { until } from '../../../../cluster/eventually.ts'
import { createMetaNode } from '../../../meta/meta-node.ts'
import { RULES } from '../record/fake-logs.ts'
import { SILENT } from './topic-nodes.ts'

const TOPIC: KafkaTopic = { name: 'ticks', id: '1'.repeat(32), partitionCount: 200, filter: undefined, isInMemory: true, rules: RULES }
const INDEXES = [...new Array(TOPIC.partitionCount).keys()]
const FIRST_RESERVATION = 2 ** 20

async function rig() {
  const { service, clock } = await createMetaNode()
  const cluster = { hasTopic: true, isReachable: true }
  const topics = {
    isComplete: true,
    byId: () => (cluster.hasTopic ? TOPIC : undefined),
    upToDate: async () => {
      if (!cluster.isReachable) throw new PlatformError(ERROR_CODES.notReady, 'no quorum')
    },
  }
  const broker = async (self: number): Promise<PartitionHomes> => {
    const homes = new PartitionHomes({
      ...{ self, topics, mayHost: true, liveness: undefined, epochs: { current: 0, hasEnded: false } },
      ports: { clock, probe: { reached: () => {}, fault: () => false } },
      tables: new KvTables(service.kv, clock, SILENT),
      open: async ({ index }, start) => ({ log: index, close: async () => start }),
    })
    await homes.start()
    return homes
  }
  return { cluster, broker }
}

test('each partition gets one home when two brokers claim them at the same time', async () => {
  const { broker } = await rig()
  const [one, other] = [await broker(1), await broker(2)]

  await Promise.all([one.claim(TOPIC, INDEXES), other.claim(TOPIC, INDEXES.toReversed())])
  await Promise.all([one.upToDate(), other.upToDate()])

  for (const index of INDEXES) {
    const hosts = [one, other].flatMap((homes, at) => (homes.logOf(TOPIC, index) === undefined ? [] : at + 1))
    assert.deepEqual([hosts, hosts], [[one.homeOf(TOPIC, index)], [other.homeOf(TOPIC, index)]])
  }
})

test('without the metadata a home admits batches only up to its reservation, and afterwards one of any size', async () => {
  const { cluster, broker } = await rig()
  const homes = await broker(1)
  await homes.claim(TOPIC, [0])

  cluster.isReachable = false
  assert.deepEqual([homes.admit(TOPIC, 0, FIRST_RESERVATION), homes.admit(TOPIC, 0, 1)], [true, false])
  await assert.rejects(async () => await homes.claim(TOPIC, [1]), /no quorum/)
  assert.equal(homes.admit(TOPIC, 0, 1), false)

  cluster.isReachable = true
  await until(() => homes.admit(TOPIC, 0, 2 ** 26))
  assert.ok(homes.nextStartOf(TOPIC, 0) > FIRST_RESERVATION + 2 ** 26)
})

test('a deleted topic loses its logs and rows, and is not claimed again', async () => {
  const { cluster, broker } = await rig()
  const homes = await broker(1)
  await homes.claim(TOPIC, INDEXES)
  await homes.sweep()
  assert.equal(homes.nextStartOf(TOPIC, 0), FIRST_RESERVATION)

  cluster.hasTopic = false
  await homes.sweep()
  await homes.claim(TOPIC, INDEXES)

  for (const index of INDEXES) assert.deepEqual([homes.logOf(TOPIC, index), homes.nextStartOf(TOPIC, index)], [undefined, 0])
})
