// SPDX-License-Identifier: Apache-2.0
// What AMQP bindings, RocketMQ groups and Kafka groups are owed, according to a real node's stored state.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Kafka } from 'kafkajs'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { until } from '../../../cluster/eventually.ts'
import { freePort } from '../../../cluster/free-ports.ts'
import { type HoldingNode, PERSISTENT, startHoldingNode } from './holding-node.ts'

const noLeader = (): Promise<never> => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader'))
let node: HoldingNode
before(async () => {
  node = await startHoldingNode()
})
after(() => node.stop())

const ctl = async (...lines: readonly string[]): Promise<void> => {
  for (const line of lines) await node.ctl.done(line)
}

test('a full queue is owed what its binding has not forwarded, also from a Kafka partition, and holds back no other', async (t) => {
  await ctl('queues create full x-max-length=1 x-overflow=reject-publish', 'queues create roomy', 'kafka-topics create invoices --yes')
  await ctl(...['full jobs.#', 'full invoices', 'roomy jobs.#'].map((binding) => `bindings create amq.topic ${binding}`))
  await node.publish('jobs/1', 'taken')
  await until(async () => (await node.owedTo('amqp-binding', 'full')).length === 0)
  await node.publish('jobs/1', 'a', 'b')
  await ctl('kafka-topics publish invoices c')
  await until(async () => (await node.owedTo('amqp-binding', 'roomy')).length === 0)
  assert.deepEqual(await node.owedTo('amqp-binding', 'full'), ['a', 'b', 'c'])

  const failure = t.mock.method(node.meta.kvShards.of('amqp-forwarder'), 'get', noLeader)
  await assert.rejects(node.holds(), /no leader/)
  failure.mock.restore()
  for (let bindings = 2; bindings > 0; bindings--) await node.release('amqp-binding', 'full')
  assert.equal(await node.readerOf('amqp-binding', 'full'), undefined)
})

test('a RocketMQ group is owed what follows its start, and everything while that is unknown', async (t) => {
  await node.publish('readings', 'old')
  await ctl('rocketmq-groups reset billing latest --topic readings --yes')
  await node.publish('readings', 'new')
  assert.deepEqual(await node.owedTo('rocketmq-group', 'billing'), ['new'])
  const failure = t.mock.method(node.engine.rangeQueues, 'progress', noLeader)
  assert.deepEqual(await node.owedTo('rocketmq-group', 'billing'), ['new', 'old'])
  failure.mock.restore()

  await node.publish('%DLQ%billing', 'dead')
  assert.deepEqual(await node.owedTo('dead-letters', '%DLQ%billing'), ['dead'])
  await node.release('dead-letters', '%DLQ%billing')
  assert.deepEqual(await node.owedTo('dead-letters', '%DLQ%billing'), [])
  await node.release('rocketmq-group', 'billing')
  assert.equal(await node.readerOf('rocketmq-group', 'billing'), undefined)
})

test('a view holds only what its groups have not committed', async () => {
  await ctl('kafka-views create everything # --yes', 'kafka-topics create unseen --yes', 'kafka-topics publish unseen hidden')
  await node.publish('plant/1', 'old')
  assert.ok((await node.holds()).owed.every(({ filter }) => filter !== '#'))
  await ctl('kafka-groups reset audit latest --topic everything --yes')
  await node.publish('plant/1', 'new')
  assert.deepEqual(await node.owedTo('kafka-group', 'audit'), ['new'])
  await node.release('kafka-group', 'audit')
  assert.equal(await node.readerOf('kafka-group', 'audit'), undefined)
})

for (const model of ['independent', 'shared'])
  test(`the partitions of a ${model} topic are owed from the lowest commit, or whole without one`, async () => {
    const name = `orders-${model}`
    const owed = async () => (await node.holds()).owedPartitions.filter(([topic]) => topic === name).map(([, , offset]) => offset)
    await ctl(`kafka-topics create ${name} robustmq.model=${model} --partitions 2 --yes`)
    for (const partition of [0, 0, 0, 1]) await ctl(`kafka-topics publish ${name} x --partition ${partition}`)
    assert.deepEqual(await owed(), [])
    await ctl(`kafka-groups reset fast-${model} latest --topic ${name} --yes`)
    assert.deepEqual(await owed(), [3, 1])
    await ctl(`kafka-groups reset slow-${model} 2 --topic ${name} --partition 0 --yes`)
    assert.deepEqual(await owed(), [2, 0])
  })

test('only readers that start in the past or move back are announced to the engine', async (t) => {
  const expected = t.mock.method(node.engine, 'expectReader')
  const announced = async (work: Promise<unknown>): Promise<readonly string[]> => {
    await work
    const filters = new Set(expected.mock.calls.map(({ arguments: [filter] }) => filter))
    expected.mock.resetCalls()
    return [...filters]
  }
  const client = await node.connect('historian', PERSISTENT)
  assert.deepEqual(await announced(client.subscribeAsync('live/#', { qos: 1 })), [])
  const properties = { userProperties: { 'replay-from': 'earliest' } }
  assert.deepEqual(await announced(client.subscribeAsync('past/#', { qos: 1, properties })), ['past/#'])
  assert.deepEqual(await announced(ctl('rocketmq-groups reset late latest --topic news --yes')), [])
  assert.deepEqual(await announced(ctl('rocketmq-groups reset late earliest --topic news --yes')), ['news'])
  const put = `connectors put early type=http filter=early/# start=earliest url=http://127.0.0.1:${await freePort()}/ --yes`
  assert.deepEqual(await announced(ctl(put)), ['early/#'])

  await ctl('kafka-topics create ledger --yes')
  const admin = new Kafka({ brokers: [`127.0.0.1:${node.ports.kafka}`], logLevel: 0 }).admin()
  t.after(() => admin.disconnect())
  const commit = (offset: string) =>
    announced(admin.setOffsets({ groupId: 'books', topic: 'ledger', partitions: [{ partition: 0, offset }] }))
  for (let count = 0; count < 3; count++) await ctl('kafka-topics publish ledger x')
  assert.deepEqual([await commit('2'), await commit('3'), await commit('1')], [['ledger'], [], ['ledger']])
})

test("a node whose file lacks a view and a connector reports their readers' backlogs", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-holds-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  const first = await startHoldingNode(
    [
      'kafka.topic=[{"name":"v","filter":"s/+"}]',
      `connector=[{"name":"out","type":"http","filter":"s/+","url":"http://127.0.0.1:${await freePort()}/"}]`,
    ],
    directory,
  )
  try {
    await until(async () => (await first.ctl.json<{ state: string }>('connectors show out')).state === 'running')
    await first.publish('s/1', 'old')
    await first.ctl.done('kafka-groups reset audit latest --topic v --yes')
    await first.publish('s/1', 'new')
    assert.deepEqual((await first.readerOf('connector', 'out'))?.release, ['connectors', 'purge', 'out'])
  } finally {
    await first.stop()
  }
  const second = await startHoldingNode([], directory)
  try {
    assert.deepEqual([await second.owedTo('kafka-group', 'audit'), await second.owedTo('connector', 'out')], [['new'], ['new', 'old']])
  } finally {
    await second.stop()
  }
})
