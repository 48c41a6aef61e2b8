// SPDX-License-Identifier: Apache-2.0
// Queues with two priorities, and the choice of a single active consumer.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NewQueueMessage, QueueId } from '#contract/client/queue-client'
import { messageOf, QueueCluster, settleAll, textsBy } from './queue-cluster.ts'

/** Capital letters have a high priority. */
const messagesOf = (letters: string): NewQueueMessage[] =>
  [...letters].map((letter) => messageOf(letter, { priority: letter === letter.toUpperCase() ? 5 : 4 }))

/** Requires that `peek` predicts the deliveries, and that an election between them changes nothing. */
async function drain(cluster: QueueCluster, queue: QueueId): Promise<string> {
  const peeked = (await cluster.ready(queue)).join('')
  const worker = await cluster.consume(queue, 2)
  cluster.elect(3)
  worker.consumer.addCredit(99)
  await cluster.wait(1000)
  assert.equal(textsBy(worker)[0], peeked)
  return peeked
}

for (const [published, delivered] of [
  ['abcdABCDEFG', 'ABaCDbEFcGd'],
  ['ABCDab', 'ABCDab'],
  ['ABCaDEFGb', 'ABCDEaFGb'],
] as const) {
  test(`with two priorities, ${published} is delivered as ${delivered}`, async () => {
    const cluster = new QueueCluster()
    const queue = await cluster.create({ highPriorityMin: 5 })
    await cluster.publish(queue, ...messagesOf(published))
    assert.equal(await drain(cluster, queue), delivered)
  })
}

test('a requeued message precedes both priorities, and a postponed one follows both', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ highPriorityMin: 5 })
  await cluster.publish(queue, ...messagesOf('aA'))
  const { holder, received } = await cluster.consume(queue, 2)
  await cluster.publish(queue, ...messagesOf('bcB'))
  for (const message of received) holder.settle(queue, message, String(message.payload) === 'A' ? 'postpone' : 'release')
  await cluster.run(holder.flush())
  assert.equal(await drain(cluster, queue), 'abBcA')
})

test('a queue that was created without priorities gets them later', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create()
  await cluster.publish(queue, ...messagesOf('aA'))
  assert.equal(cluster.table.queues.get(queue.uid)?.settings.highPriorityMin, undefined)
  await cluster.run(cluster.node(1).configurator.configure(queue.log, new Map([[queue.uid, { owner: 'test', highPriorityMin: 5 }]])))
  await cluster.publish(queue, ...messagesOf('bB'))
  cluster.save()
  assert.equal(await drain(cluster, queue), 'BaAb')
})

test('an active consumer that is kept stays through an election, and the highest priority succeeds it', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ hasSingleActiveConsumer: true, keepsActiveConsumer: true })
  const first = await cluster.consume(queue, 9)
  const low = await cluster.consume(queue, 9, { priority: 1 })
  const high = await cluster.consume(queue, 9, { priority: 2 })
  cluster.elect(3)
  await cluster.publish(queue, 'a')
  await cluster.wait(500)
  assert.deepEqual(textsBy(first, low, high), ['a', '', ''])
  settleAll(queue, first, 'accept')
  await cluster.run(first.holder.close())
  const highest = await cluster.consume(queue, 9, { priority: 3 })
  await cluster.publish(queue, 'b')
  await cluster.wait(100)
  assert.deepEqual(textsBy(low, high, highest), ['', 'b', ''])
})
