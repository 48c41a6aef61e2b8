// SPDX-License-Identifier: Apache-2.0
// Which queues are in memory, and what becomes of their rows.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Compatibility } from '#base/compatibility/compatibility'
import { integerField, stringField } from '../../../../../src/protocol/amqp/codec/field-table.ts'
import { originIn } from '../../../../../src/protocol/amqp/routing/dead-letter-lanes.ts'
import type { QueueDeclaration } from '../../../../../src/protocol/amqp/topology/model.ts'
import { storageOf } from '../../../../../src/protocol/amqp/topology/queue-storage.ts'
import type { Topology } from '../../../../../src/protocol/amqp/topology/topology.ts'
import { bindingOf, messageTo, policyOf, queueNamed, topologyNodes } from './topology-nodes.ts'

const stored = (storage: string, type = 'classic') => ({
  arguments: new Map([
    ['x-queue-storage', stringField(storage)],
    ['x-queue-type', stringField(type)],
  ]),
})
const TEMPORARY = { isDurable: false, isAutoDelete: true }
const inMemory = (pattern: string) => policyOf('memory', { 'queue-storage': 'memory' }, { pattern, applyTo: 'classic_queues' })
const declare = async (topology: Topology, name: string, rest: Partial<QueueDeclaration> = {}): Promise<string> =>
  storageOf((await topology.declareQueue(queueNamed(name, rest), 1)).queue)

test('only exclusive and non-durable auto-delete queues are in memory by default', async () => {
  const { topology } = await topologyNodes()
  const found: string[] = []
  for (const isDurable of [false, true])
    for (const isAutoDelete of [false, true])
      for (const isExclusive of [false, true])
        found.push(await declare(topology, `q${found.length}`, { isDurable, isAutoDelete, isExclusive }))
  assert.deepEqual(found, ['segment', 'memory', 'memory', 'memory', 'segment', 'memory', 'segment', 'memory'])
})

test('an argument overrides a policy, which overrides the default and changes no existing queue', async () => {
  const { topology } = await topologyNodes()
  await declare(topology, 'cache.old')
  await topology.policies.put(inMemory('^cache'))
  await topology.policies.put(policyOf('safe', { 'queue-storage': 'segment' }, { pattern: '^safe', applyTo: 'classic_queues' }))
  const found = [
    await declare(topology, 'cache.old'),
    await declare(topology, 'cache.new'),
    await declare(topology, 'cache.own', stored('segment')),
    await declare(topology, 'safe', TEMPORARY),
    await declare(topology, 'asked', stored('memory')),
  ]
  assert.deepEqual(found, ['segment', 'memory', 'segment', 'segment', 'memory'])
  await assert.rejects(declare(topology, 'cache.old', stored('memory')), /inequivalent arg 'x-queue-storage'/)
})

test('a storage that cannot work is refused', async () => {
  const { topology } = await topologyNodes()
  for (const type of ['quorum', 'stream'])
    await assert.rejects(declare(topology, 'q', stored('memory', type)), /invalid arg 'x-queue-storage'/)
  await assert.rejects(declare(topology, 'q', stored('rocksdb')), /unsupported queue storage 'rocksdb'/)
  await assert.rejects(topology.policies.put({ ...inMemory(''), applyTo: 'queues' }), /must apply to classic_queues/)
  await assert.rejects(topology.policies.put({ ...inMemory(''), definition: { 'queue-storage': 'disk' } }), /one of segment, memory/)
  await assert.rejects(topology.operatorPolicies.put(inMemory('')), /an operator policy cannot set 'queue-storage'/)
})

test('until the upgrade is finalized, every queue is replicated and memory is refused', async () => {
  const { start } = await topologyNodes()
  const { topology } = await start(2, 1, new Compatibility({ clusterVersion: 12, createdAtVersion: 12, topicHashing: 'key' }))
  assert.deepEqual([await declare(topology, 'a', TEMPORARY), await declare(topology, 'b', stored('segment'))], ['segment', 'segment'])
  await assert.rejects(declare(topology, 'c', stored('memory')), /once the upgrade is finalized/)
  await assert.rejects(topology.policies.put(inMemory('')), /once the upgrade is finalized/)
})

test('a standalone node commits only the bindings of a temporary queue, and removes them after a restart', async () => {
  const { topology, start, loseMemoryLog, publish, sweep, rowCount } = await topologyNodes()
  for (const name of ['deleted', 'left']) await declare(topology, name, TEMPORARY)
  assert.equal(await rowCount(), 0)
  for (const name of ['deleted', 'left']) await topology.bind(bindingOf('amq.fanout', name), 1)
  assert.deepEqual([await publish(messageTo('amq.fanout', '')), await rowCount()], ['stored', 2])
  assert.deepEqual([await topology.deleteQueue('/', 'deleted', {}, 1), await rowCount()], [1, 1])

  await topology.stop()
  loseMemoryLog()
  const { catalog } = (await start(1, 2)).topology
  await sweep()
  assert.deepEqual([catalog.counts.queue, await rowCount()], [0, 0])
})

test('a temporary and a durable declaration that race for a name create one queue', async () => {
  for (let delay = 0; delay < 40; delay++) {
    const { topology, stored: logs, rowCount } = await topologyNodes()
    const late = async (): Promise<string> => {
      for (let left = delay; left > 0; left--) await Promise.resolve()
      return await declare(topology, 'q', TEMPORARY)
    }
    const outcomes = await Promise.allSettled([declare(topology, 'q'), late()])
    const winners = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? outcome.value : []))
    assert.deepEqual([winners.length, logs.size, await rowCount()], [1, 1, Number(winners[0] === 'segment')])
  }
})

test('a queue that is not temporary returns empty with its bindings, in one home', async () => {
  const { topology, start, loseMemoryLog, publish, stored: logs } = await topologyNodes()
  const other = (await start(2)).topology
  const expiring = { arguments: new Map([...stored('memory').arguments, ['x-expires', integerField(60_000)]]) }
  const { queue } = await topology.declareQueue(queueNamed('q', expiring), 1)
  await topology.bind(bindingOf('amq.fanout', 'q'), 1)
  await publish(messageTo('amq.fanout', ''))
  const lost = queue.id

  loseMemoryLog()
  assert.equal((await other.inspectQueue('/', 'q', 1)).messages, 0)
  await topology.upToDate()
  assert.deepEqual(
    [await publish(messageTo('amq.fanout', '')), [...logs.keys()], queue.id.log === lost.log],
    ['stored', [queue.uid], false],
  )
  const origin = { id: queue.uid, sequence: 1 }
  assert.notEqual(originIn(queue.id, origin).id, originIn(lost, origin).id)
})
