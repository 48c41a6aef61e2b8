// SPDX-License-Identifier: Apache-2.0
// TTLs, length limits and idle periods while the broker itself keeps a consumer from receiving.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { messageOf, numbers, QueueCluster, settleAll, textsBy, textsOf } from './queue-cluster.ts'

const MIB = 1 << 20

for (const settings of [{ messageTtlMs: 0 }, { messageTtlMs: 50 }, { lengthMax: 0 }]) {
  test(`with ${JSON.stringify(settings)}, a reattaching consumer gets what it has credit for, across two elections`, async () => {
    const cluster = new QueueCluster()
    const queue = await cluster.create({ ...settings, hasDeadLetters: true })
    const worker = await cluster.consume(queue, 3)
    cluster.isolated.add(2)
    cluster.elect(3)
    await cluster.publish(queue, ...'ab')
    await cluster.wait(1000)
    cluster.elect(1)
    await cluster.publish(queue, ...'cd')
    await cluster.wait(1000)
    cluster.isolated.clear()
    await cluster.wait(500)
    assert.deepEqual([textsBy(worker), textsOf(cluster.deadLetters)], [['abc'], ['d']])
  })

  test(`with ${JSON.stringify(settings)}, the messages kept for a consumer that never returns are discarded`, async () => {
    const cluster = new QueueCluster()
    const queue = await cluster.create({ ...settings, hasDeadLetters: true })
    await cluster.consume(queue, 9)
    cluster.isolated.add(2)
    cluster.elect(3)
    await cluster.publish(queue, ...'ab')
    await cluster.wait(11_000)
    assert.deepEqual(textsOf(cluster.deadLetters), ['a', 'b'])
  })
}

test('a grant that is lost with its connection is repeated despite a TTL of 0', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ messageTtlMs: 0 })
  const worker = await cluster.consume(queue, 9)
  cluster.isolated.add(2)
  await cluster.publish(queue, 'a')
  await cluster.wait(1000)
  cluster.isolated.clear()
  await cluster.wait(500)
  assert.deepEqual([textsBy(worker), worker.received[0]?.attempt], [['a'], 1])
})

test('the messages of a failover may exceed the delivery window', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ messageTtlMs: 0 })
  const worker = await cluster.consume(queue, 99)
  cluster.isolated.add(2)
  cluster.elect(3)
  await cluster.publish(queue, ...numbers(7).map((digit) => digit.repeat(MIB)))
  cluster.isolated.clear()
  await cluster.wait(500)
  assert.equal(worker.received.map(({ payload }) => payload.toString('latin1', 0, 1)).join(''), '0123456')
})

for (const [outageMs, expected] of [
  [3_000, 'b'],
  [60_000, ''],
] as const)
  test(`a message that expires early in an outage of ${outageMs} ms is ${expected === '' ? 'discarded' : 'delivered'}`, async () => {
    const cluster = new QueueCluster()
    const queue = await cluster.create({ messageTtlMs: 500 })
    const worker = await cluster.consume(queue, 1)
    await cluster.publish(queue, ...'ab')
    cluster.elect(undefined)
    settleAll(queue, worker, 'accept')
    worker.consumer.addCredit(1)
    await cluster.wait(outageMs)
    cluster.elect(3)
    await cluster.wait(500)
    assert.deepEqual([textsBy(worker), (await cluster.stats(queue)).ready], [[expected], 0])
  })

test('a new consumer is present before its first credit arrives', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ messageTtlMs: 0 })
  const received: string[] = []
  const listener = { onMessages: (messages: Parameters<typeof textsOf>[0]) => received.push(...textsOf(messages)), onQueueDeleted() {} }
  const consuming = cluster.node(3).openHolder(assert.fail).consume(queue, { priority: 0, isExclusive: false }, listener)
  void consuming.then((consumer) => typeof consumer !== 'string' && consumer.addCredit(1))
  await cluster.publish(queue, 'a')
  await cluster.wait(100)
  assert.deepEqual(received, ['a'])
})

test("another queue's backlog in the delivery window does not expire the messages of a ready consumer", async () => {
  const cluster = new QueueCluster()
  const [bulk, live] = [await cluster.create(), await cluster.create()]
  const loader = await cluster.consume(bulk, 0)
  const worker = await cluster.consume(live, 9)
  await cluster.publish(bulk, ...numbers(8).map((digit) => digit.repeat(MIB)))
  loader.consumer.addCredit(99)
  for (const text of 'abcde') {
    void cluster.enqueue(live, [messageOf(text, { ttlMs: 0 })])
    await cluster.wait(1)
  }
  await cluster.wait(100)
  assert.deepEqual([textsBy(worker), loader.received.length], [['abcde'], 8])
})

test('a queue is not idle while the node that polls it is reattaching', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ idleMsMax: 500 })
  const holder = cluster.node(2).openHolder(assert.fail)
  await cluster.run(holder.acquire(queue, 1))
  cluster.isolated.add(2)
  cluster.elect(3)
  const pull = holder.acquire(queue, 1)
  for (let round = 0; round < 10; round++) await cluster.wait(300)
  cluster.isolated.clear()
  assert.deepEqual([(await cluster.run(pull)) === 'deleted', cluster.unused], [false, []])

  await cluster.wait(1500)
  assert.deepEqual(cluster.unused, [queue.uid])
})

test('an auto-delete queue outlives the node of its consumer only while a client that has just declared it may replace that', async () => {
  const cluster = new QueueCluster()
  const [abandoned, replaced, polled] = await Promise.all([1, 2, 3].map(() => cluster.create({ isAutoDelete: true })))
  assert.ok(abandoned && replaced && polled)
  for (const queue of [abandoned, replaced, polled]) await cluster.consume(queue, 1)
  for (const queue of [replaced, polled]) await cluster.run(cluster.node(3).touch(queue))
  cluster.isolated.add(2)
  cluster.fenced.set(2, Number.MAX_SAFE_INTEGER)
  await cluster.wait(2000)
  assert.deepEqual(cluster.unused, [abandoned.uid])
  assert.equal(await cluster.run(cluster.node(3).delete(replaced, { ifUnused: true })), 'inUse')

  await cluster.consume(replaced, 1, { node: 3 })
  for (let second = 0; second < 22; second++) {
    await cluster.run(cluster.node(3).touch(polled))
    await cluster.wait(1000)
  }
  assert.deepEqual(cluster.unused, [abandoned.uid, polled.uid])
})
