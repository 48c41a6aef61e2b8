// SPDX-License-Identifier: Apache-2.0
// What the model test leaves out: several consumers, lost sessions, limits, full disks and corrupt logs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import type { NewQueueMessage } from '#contract/client/queue-client'
import { LOG, messageOf, numbers, QueueCluster, settleAll, type TestConsumer, textsBy, textsOf } from './queue-cluster.ts'

test('equal consumers take turns, and a lower priority gets only what they have no credit for', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  const low = await cluster.consume(queue, 9, { priority: -1 })
  const first = await cluster.consume(queue, 2)
  const second = await cluster.consume(queue, 3, { node: 1 })
  await cluster.publish(queue, ...'abcdefg')
  assert.deepEqual(textsBy(first, second, low), ['ac', 'bde', 'fg'])
})

test('the single active consumer survives an election, and yields to a higher priority once it has settled', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ hasSingleActiveConsumer: true })
  const active = await cluster.consume(queue, 1)
  const standby = await cluster.consume(queue, 9, { node: 3 })
  cluster.elect(3)
  await cluster.publish(queue, 'a', 'b')
  const preferred = await cluster.consume(queue, 9, { priority: 1 })
  assert.deepEqual(textsBy(active, standby, preferred), ['a', '', ''])

  settleAll(queue, active, 'accept')
  assert.equal(await cluster.run(active.consumer.cancel()), 2)
  assert.deepEqual(textsBy(standby, preferred), ['', 'b'])
  await cluster.run(preferred.holder.close())
  assert.deepEqual(textsBy(standby), ['b'])
})

test('exclusive access and the conditions of a deletion hold across an election', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  const exclusive = await cluster.consume(queue, 0, { isExclusive: true })
  cluster.isolated.add(2)
  cluster.elect(3)
  await assert.rejects(cluster.consume(queue, 0, { node: 3 }), /inUse/)
  assert.equal(await cluster.run(cluster.node(3).delete(queue, { ifUnused: true })), 'inUse')
  const racing = Promise.all([cluster.enqueue(queue, ['a']), cluster.node(3).delete(queue, { ifEmpty: true })])
  assert.deepEqual(await cluster.run(racing), [['stored'], 'notEmpty'])

  assert.equal(await cluster.run(cluster.node(3).delete(queue, {})), 1)
  cluster.isolated.clear()
  await cluster.clock.pass(500)
  assert.deepEqual(exclusive.events, ['deleted'])
  assert.deepEqual(await cluster.publish(queue, 'b'), ['deleted'])
})

test('an acknowledgement shares its entry with the next grant, a requeued message comes first, and an idle log writes nothing', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ idleMsMax: 1000 })
  await cluster.publish(queue, ...'abcd')
  const worker = await cluster.consume(queue, 2)
  const entries = cluster.entries.length
  worker.consumer.addCredit(2)
  for (const [at, message] of worker.received.splice(0).entries()) worker.holder.settle(queue, message, at === 0 ? 'accept' : 'release')
  await cluster.clock.pass(30_000)
  assert.deepEqual(textsBy(worker), ['bc'])
  assert.equal(cluster.entries.length, entries + 1)
})

const LOSSES: Record<string, (cluster: QueueCluster) => Promise<unknown>> = {
  'is unreachable': async (cluster) => {
    cluster.isolated.add(2)
    cluster.elect(3)
    await cluster.clock.pass(11_000)
    cluster.isolated.clear()
  },
  'is fenced': async (cluster) => cluster.fenced.set(2, 1),
  restarts: (cluster) => {
    cluster.restart(2)
    return cluster.run(cluster.node(2).stats({ log: LOG, uid: 1 }))
  },
}

for (const [name, lose] of Object.entries(LOSSES))
  test(`leases end when their node ${name}`, async () => {
    const cluster = new QueueCluster()
    const queue = await cluster.create()
    await cluster.publish(queue, 'a')
    const lost = await cluster.consume(queue, 1)
    await lose(cluster)
    await cluster.clock.pass(1000)
    settleAll(queue, lost, 'accept')

    const next = await cluster.consume(queue, 1)
    await cluster.clock.pass(1000)
    assert.deepEqual(
      next.received.map(({ attempt, failures }) => [attempt, failures]),
      [[2, 1]],
    )
    assert.deepEqual([lost.events, next.events], [name === 'restarts' ? [] : ['lost'], []])
  })

test('calls fail without a leader, but leases and settlements outlast the outage', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  await cluster.publish(queue, 'a', 'b')
  const worker = await cluster.consume(queue, 1)
  cluster.elect(undefined)
  await cluster.clock.pass(10)
  settleAll(queue, worker, 'accept')
  assert.deepEqual(await cluster.publish(queue, 'c'), ['failed'])
  await assert.rejects(cluster.run(cluster.node(2).purge(queue)), { code: ERROR_CODES.notReady })

  cluster.elect(1)
  await cluster.run(worker.holder.flush())
  assert.deepEqual([await cluster.ready(queue), (await cluster.stats(queue)).accepted, cluster.node(3).pendingBytes], [['b'], 1, 0])
})

test('a full disk holds back publishers in order, while consumers of the same node continue', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  await cluster.publish(queue, 'a')
  cluster.isDiskFull = true
  const first = cluster.enqueue(queue, ['b'])
  const worker = await cluster.consume(queue, 9, { node: 3 })
  const second = cluster.enqueue(queue, ['c'])
  settleAll(queue, worker, 'accept')
  await cluster.clock.pass(30_000)
  const { enqueued, accepted } = await cluster.stats(queue)
  assert.deepEqual([enqueued, accepted, cluster.node(3).isBlocked], [1, 1, true])

  cluster.isDiskFull = false
  assert.deepEqual(await cluster.run(Promise.all([first, second])), [['stored'], ['stored']])
  assert.deepEqual([textsBy(worker), cluster.node(3).isBlocked], [['bc'], false])
})

test('over the disk budget only dead letters are stored, and held messages keep their order across an election', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  await cluster.publish(queue, 'a')
  cluster.isOverBudget = true
  await cluster.clock.pass(2_000)
  const held = cluster.enqueue(queue, ['c', 'd'])
  assert.deepEqual(await cluster.publish(queue, messageOf('b', { isDeadLetter: true })), ['stored'])
  cluster.elect(2)
  const worker = await cluster.consume(queue, 9)
  await cluster.clock.pass(30_000)
  assert.deepEqual([textsBy(worker), cluster.node(3).isBlocked], [['ab'], true])

  cluster.isOverBudget = false
  assert.deepEqual(await cluster.run(held), ['stored', 'stored'])
  await cluster.clock.pass(1_000)
  assert.deepEqual([textsBy(worker), cluster.node(3).isBlocked], [['abcd'], false])
})

test('an origin is deduplicated after an election, and no message overtakes a refused one', async () => {
  const cluster = new QueueCluster({ originsMax: 2 })
  const queue = await cluster.create({ bytesMax: 4, overflow: 'reject' })
  const from = (id: number, sequence: number, text: string): NewQueueMessage => messageOf(text, { origin: { id, sequence } })
  const messages = [from(7, 1, 'aa'), from(7, 5, 'bbb'), from(7, 9, 'c')]
  assert.deepEqual(await cluster.publish(queue, ...messages), ['stored', 'full', 'full'])
  cluster.save()
  cluster.elect(2)
  const worker = await cluster.consume(queue, 9)
  assert.deepEqual(await cluster.publish(queue, ...messages), ['stored', 'stored', 'stored'])
  await cluster.publish(queue, from(8, 1, 'd'), from(7, 10, 'e'), from(9, 1, 'f'))
  assert.deepEqual(textsBy(worker), ['aabbbcdef'])
  assert.deepEqual([...(cluster.table.queues.get(queue.uid)?.origins?.keys() ?? [])], [7, 9])
})

for (const [settings, reason] of [
  [{ messageTtlMs: 0 }, 'expired'],
  [{ lengthMax: 0 }, 'overflow'],
] as const)
  test(`with ${JSON.stringify(settings)}, a message is delivered at once or discarded`, async () => {
    const cluster = new QueueCluster()
    const queue = await cluster.create({ ...settings, hasDeadLetters: true })
    const worker = await cluster.consume(queue, 1)
    await cluster.publish(queue, 'a', 'b')
    assert.deepEqual([textsBy(worker), cluster.deadLetters.map((letter) => `${letter.payload} ${letter.reason}`)], [['a'], [`b ${reason}`]])
  })

test('an unused queue is reported after its idle period, and only once its dead letters are forwarded', async () => {
  const cluster = new QueueCluster()
  const idle = await cluster.create({ idleMsMax: 1000 })
  const temporary = await cluster.create({ isAutoDelete: true, hasDeadLetters: true })
  await cluster.wait(600)
  await cluster.run(cluster.node(1).touch(idle))
  await cluster.wait(600)
  assert.equal(cluster.unused.length, 0)

  cluster.isForwardingDown = true
  await cluster.publish(temporary, 'a')
  const worker = await cluster.consume(temporary, 1)
  settleAll(temporary, worker, 'reject')
  await cluster.run(worker.holder.close())
  await cluster.wait(600)
  assert.deepEqual(cluster.unused, [idle.uid])
  cluster.isForwardingDown = false
  await cluster.wait(600)
  assert.deepEqual([cluster.unused, textsOf(cluster.deadLetters)], [[idle.uid, temporary.uid], ['a']])
})

test('queues take turns in the delivery window, and a paused consumer gets nothing', async () => {
  const cluster = new QueueCluster()
  const queues = [await cluster.create(), await cluster.create()]
  const workers: TestConsumer[] = []
  for (const queue of queues) {
    await cluster.publish(queue, ...numbers(6).map((digit) => digit.repeat(1 << 20)))
    workers.push(await cluster.consume(queue, 0))
  }
  const counts = (): number[] => workers.map(({ received }) => received.length)
  for (const { consumer } of workers) consumer.addCredit(9)
  for (let ms = 0; ms < 100 && counts().includes(0); ms++) await cluster.clock.pass(1)
  workers[0]?.consumer.setPaused(true)
  await cluster.clock.pass(100)
  assert.deepEqual(counts(), [4, 6])
})

test('neither an election nor a purge reads the backlog, which has no rows', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  await cluster.publish(queue, ...numbers(2000))
  cluster.save()
  cluster.elect(2)
  assert.equal(await cluster.run(cluster.node(3).purge(queue)), 2000)
  assert.deepEqual([cluster.reads, cluster.rows.size], [0, 4])
})

test('a corrupt record fails a pull, and the queue continues once the record is removed', async () => {
  const cluster = new QueueCluster({ cacheBytes: 0 })
  const queue = await cluster.create()
  await cluster.publish(queue, ...'abcd')
  const worker = await cluster.consume(queue, 1)
  settleAll(queue, worker, 'release')
  cluster.isCorrupt = true
  await assert.rejects(cluster.run(worker.holder.acquire(queue, 1)), { code: ERROR_CODES.dataDamaged })

  cluster.isCorrupt = false
  cluster.records.splice(0, 2)
  cluster.clock.wallMs += 1000
  worker.consumer.addCredit(9)
  await cluster.clock.pass(500)
  assert.deepEqual([textsBy(worker), (await cluster.stats(queue)).ready], [['cd'], 0])
})

test('a table that is ahead of a restored log skips no new message', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  await cluster.publish(queue, ...'abcd')
  await cluster.run((await cluster.consume(queue, 3)).holder.close())
  cluster.truncate(1)
  cluster.elect(2)
  await cluster.publish(queue, ...'xy')
  assert.deepEqual(textsBy(await cluster.consume(queue, 9)), ['axy'])
})

test('the queues of a log that does not exist count as deleted', async () => {
  const cluster = new QueueCluster()
  const queue = { log: LOG + 1, uid: 1 }
  assert.deepEqual([await cluster.publish(queue, 'a'), await cluster.run(cluster.node(3).stats(queue))], [['deleted'], 'deleted'])
})

test('postponed messages take turns behind the others, also after an election', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  await cluster.publish(queue, ...'ab')
  const worker = await cluster.consume(queue, 1)
  const postpone = async (times: number): Promise<string> => {
    let seen = ''
    for (let left = times; left > 0; left--) {
      seen += textsBy(worker)[0]
      settleAll(queue, worker, 'postpone')
      worker.consumer.addCredit(1)
      await cluster.clock.pass(300)
    }
    return seen
  }
  assert.equal(await postpone(3), 'aba')
  await cluster.publish(queue, 'c')
  cluster.save()
  cluster.elect(2)
  assert.equal(await postpone(5), 'bacba')
})

test('a queue whose cap is filled by postponed messages delivers those, and then its backlog', async () => {
  const cluster = new QueueCluster({ unsettledMax: 2 })
  const queue = await cluster.create()
  await cluster.publish(queue, ...'abc')
  const worker = await cluster.consume(queue, 9)
  for (const [settlement, next] of [
    ['postpone', 'ab'],
    ['accept', 'c'],
  ] as const) {
    settleAll(queue, worker, settlement)
    await cluster.clock.pass(100)
    assert.deepEqual(textsBy(worker), [next])
  }
})
