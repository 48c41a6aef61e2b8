// SPDX-License-Identifier: Apache-2.0
// The budgets that the queues of a log share, and the log lines of limits that act.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { queueTopic } from '../../../../src/engine/log/state/queue-changes.ts'
import { QUEUE_LIMITS, unsettledCapOf } from '../../../../src/engine/queue/core/limits.ts'
import { messageOf, numbers, QueueCluster, settleAll, textsBy, textsOf } from './queue-cluster.ts'

const UNLIMITED = Number.POSITIVE_INFINITY

function assertLines({ lines }: QueueCluster, ...patterns: readonly RegExp[]): void {
  assert.equal(lines.length, patterns.length, lines.join('\n'))
  for (const [at, pattern] of patterns.entries()) assert.match(lines[at] ?? '', pattern)
}

test('a queue pauses at its cap on unsettled messages, and continues when they are settled', async () => {
  const cluster = new QueueCluster({ unsettledMax: 5 })
  const queue = await cluster.create()
  await cluster.publish(queue, ...numbers(7))
  const worker = await cluster.consume(queue, UNLIMITED)
  assert.deepEqual(textsBy(worker), ['01234'])
  assertLines(cluster, /^q1: .*limit of unsettled messages/)
  settleAll(queue, worker, 'accept')
  await cluster.clock.pass(100)
  assert.deepEqual(textsBy(worker), ['56'])
})

for (const isRequeued of [true, false])
  test(`queues with large ${isRequeued ? 'requeued' : 'unacknowledged'} backlogs leave a share of the log's budget to others`, async () => {
    const cluster = new QueueCluster({ unsettledMax: 100, logUnsettledMax: 150, logUnsettledStep: 50, unsettledMin: 1 })
    for (let count = 0; count < 4; count++) {
      const queue = await cluster.create()
      await cluster.publish(queue, ...numbers(100))
      const { holder } = await cluster.consume(queue, UNLIMITED)
      if (isRequeued) await cluster.run(holder.close())
    }
    assert.match(cluster.lines.join('\n'), /^q3: .*the queues of its log have too many unsettled/m)
    const other = await cluster.create()
    await cluster.publish(other, ...numbers(15))
    assert.deepEqual(textsOf((await cluster.consume(other, 15)).received), numbers(15))
  })

test('with the real limits, hundreds of hoarding queues leave a useful cap, and their total is bounded', () => {
  let total = 0
  const capAfter = (queues: number): number => {
    for (let queue = 0; queue < queues; queue++) for (let own = 0; own < unsettledCapOf(QUEUE_LIMITS, total); own++) total++
    return unsettledCapOf(QUEUE_LIMITS, total)
  }
  assert.ok(capAfter(3) > 10_000)
  assert.ok(capAfter(27) > 1_000)
  assert.ok(capAfter(220) > 100)
  assert.deepEqual([capAfter(3000), total < 550_000], [QUEUE_LIMITS.unsettledMin, true])
})

test('a limit that is hit repeatedly is logged once a minute per queue', async () => {
  const cluster = new QueueCluster()
  const [dropping, refusing] = [await cluster.create({ lengthMax: 1 }), await cluster.create({ lengthMax: 1, overflow: 'reject' })]
  for (const queue of [dropping, refusing, dropping]) await cluster.publish(queue, ...numbers(50))
  assertLines(cluster, /^q1: .*discards its oldest/, /^q2: .*refuses new messages/)
  cluster.lines.length = 0
  await cluster.wait(61_000)
  await cluster.publish(refusing, 'a')
  assertLines(cluster, /^q2: .*refuses new messages/)
})

test('the limits on deliveries, origins, dead letters, sessions and disk space are logged', async () => {
  const cluster = new QueueCluster({ originsMax: 1, unsettledMax: 4 })
  const queue = await cluster.create({ failuresMax: 0 })
  await cluster.publish(queue, ...[7, 8].map((id) => messageOf('a', { origin: { id, sequence: 1 } })))
  await cluster.consume(queue, 1)
  cluster.isolated.add(2)
  cluster.elect(3)
  await cluster.wait(11_000)
  assertLines(cluster, /too many sources/, /did not reconnect/, /delivery limit/, /no reachable leader/)

  cluster.lines.length = 0
  cluster.isForwardingDown = true
  await cluster.publish(await cluster.create({ messageTtlMs: 0, hasDeadLetters: true }), ...'abc')
  cluster.isDiskFull = true
  void cluster.enqueue(queue, ['b'])
  await cluster.clock.pass(100)
  assertLines(cluster, /^q2: .*too many dead letters/, /^q2: .*could not be forwarded/, /no disk space/)
})

test('reads that hang do not hold up the reads of other queues', async () => {
  const cluster = new QueueCluster({ cacheBytes: 0 })
  for (let count = 0; count < 40; count++) {
    const queue = await cluster.create()
    cluster.hungTopics.add(queueTopic(queue.uid, 0))
    await cluster.publish(queue, 'archived')
    assert.deepEqual((await cluster.consume(queue, 1)).received, [])
  }
  const other = await cluster.create()
  await cluster.publish(other, 'local')
  assert.deepEqual(textsBy(await cluster.consume(other, 1)), ['local'])
})
