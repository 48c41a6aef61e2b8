// SPDX-License-Identifier: Apache-2.0
// Changing the settings of a queue that exists.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { QueueId, QueueSettings } from '#contract/client/queue-client'
import { LOG, QueueCluster, textsBy } from './queue-cluster.ts'

const configure = (cluster: QueueCluster, node: number, { uid }: QueueId, settings: Partial<QueueSettings>): Promise<void> =>
  cluster.run(cluster.node(node).configurator.configure(LOG, new Map([[uid, { owner: 'test', ...settings }]])))

test('a lower length limit drops only the excess, and the settings survive an election', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  await cluster.publish(queue, ...'abcde')
  await configure(cluster, 1, queue, { lengthMax: 3 })
  cluster.save()
  cluster.elect(3)
  await cluster.publish(queue, 'f')
  await configure(cluster, 3, queue, { lengthMax: 1, overflow: 'reject' })
  assert.deepEqual(await cluster.publish(queue, 'g'), ['full'])
  await configure(cluster, 3, queue, {})
  await cluster.publish(queue, 'h')
  assert.deepEqual(textsBy(await cluster.consume(queue, 9)), ['defh'])
})

test('equal settings write nothing, and only the leader can change them', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ lengthMax: 2 })
  const led: number[] = []
  cluster.node(3).configurator.watch((log) => led.push(log))
  const entries = cluster.entries.length
  await configure(cluster, 1, queue, { lengthMax: 2 })
  await configure(cluster, 3, queue, { lengthMax: 1 })
  assert.deepEqual([cluster.entries.length, led], [entries, []])
  cluster.elect(3)
  await cluster.publish(queue, ...'abc')
  assert.deepEqual([textsBy(await cluster.consume(queue, 9)), led], [['bc'], [LOG]])
})

test('a new TTL spares the stored messages', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  await cluster.publish(queue, 'a')
  await configure(cluster, 1, queue, { messageTtlMs: 100 })
  await cluster.publish(queue, 'b')
  await cluster.wait(1_000)
  assert.deepEqual(textsBy(await cluster.consume(queue, 9)), ['a'])
})
