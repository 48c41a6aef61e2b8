// SPDX-License-Identifier: Apache-2.0
// A new replica of a log of shared partitions must not bring back deleted records.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionName } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import { FilterSet } from '../../../../src/engine/log/read/filter-set.ts'
import { SharedAppends } from '../../../../src/engine/log/shared/shared-appends.ts'
import { SharedCleaner } from '../../../../src/engine/log/shared/shared-cleaner.ts'
import { encodeTopicDeletion, encodeTrims } from '../../../../src/engine/log/shared/shared-partition-table.ts'
import { SharedReads } from '../../../../src/engine/log/shared/shared-reads.ts'
import { fill, order, runUntilDone } from './replica-moves.ts'
import { METRICS } from './standalone-stripe.ts'
import { type Replica, StripeCluster } from './stripe-cluster.ts'

const partitionOf = (topic: string, id: string): PartitionName => ({ topic, topicId: id.repeat(32), index: 0 })
const [DELETED, TRIMMED, KEPT] = [partitionOf('deleted', 'a'), partitionOf('trimmed', 'b'), partitionOf('kept', 'c')]

/** Each partition gets two batches of three messages. Then a topic is deleted, and a partition trimmed inside its second batch. */
async function writeAndDelete(cluster: StripeCluster, payloadBytes: number): Promise<void> {
  const { stripe } = await cluster.led()
  const fields = { count: 3, newestMs: 0, producer: 0, producerEpoch: 0, firstSequence: 0 }
  const appends = [DELETED, TRIMMED, KEPT, DELETED, TRIMMED, KEPT].map((partition) => ({
    partition,
    payload: Buffer.alloc(payloadBytes),
    fields,
  }))
  await runUntilDone(cluster, new SharedAppends(stripe, () => {}).append({ number: { node: 9, boot: 1, number: 1 }, appends }))
  const trim = await runUntilDone(cluster, new SharedReads(stripe.machine, () => assert.fail('nothing is corrupt')).trimAt(TRIMMED, 4))
  await runUntilDone(cluster, stripe.execute(encodeTrims([trim ?? assert.fail('there are records to trim')])))
  await runUntilDone(cluster, stripe.execute(encodeTopicDeletion(DELETED.topicId)))
  await cluster.agreed()
}

const LEFT = ['6+3 kept', '13+2 trimmed', '15+3 kept']

const clean = (cluster: StripeCluster, { stripe }: Replica): Promise<void> =>
  runUntilDone(
    cluster,
    new SharedCleaner(stripe.machine, METRICS).clean(() => false),
  )

async function addPartialReplica(cluster: StripeCluster): Promise<Replica> {
  await order(cluster, 'partial')
  const replica = cluster.begin(4)
  await (await cluster.led()).group.changeMembers([{ kind: 'addLearner', node: 4 }])
  await cluster.agreed()
  return replica
}

async function backfill(cluster: StripeCluster, replica: Replica, source: Replica): Promise<void> {
  await order(cluster, 'backfilling')
  await cluster.agreed()
  await fill(cluster, replica, 2500, source)
  await clean(cluster, replica)
}

async function messagesOf(cluster: StripeCluster, { stripe }: Replica): Promise<readonly string[]> {
  const { batches } = await runUntilDone(cluster, stripe.machine.catchUp.readMatching(new FilterSet('all'), 0, 2 ** 20))
  const cursor = new RecordCursor()
  const found = []
  for (const batch of batches)
    for (cursor.reset(batch); cursor.next(); ) found.push(`${cursor.position}+${cursor.count} ${batch.topics[cursor.topic]}`)
  return found
}

function start(): StripeCluster {
  const cluster = new StripeCluster('rocksdb', 1)
  for (const id of [1, 2, 3]) cluster.begin(id)
  return cluster
}

test('drops the deleted records that the replica had in memory', async () => {
  const cluster = start()
  const fourth = await addPartialReplica(cluster)
  await writeAndDelete(cluster, 1)
  const leader = await cluster.led()
  await clean(cluster, leader)
  assert.equal(fourth.stripe.machine.tail.first, 0)
  await backfill(cluster, fourth, leader)
  assert.deepEqual([await messagesOf(cluster, leader), await messagesOf(cluster, fourth)], [LEFT, LEFT])
})

test('skips the deleted records of a source that has cleaned less than the leader', async () => {
  const cluster = start()
  // Enough for the leader to truncate its Raft log, and send a snapshot.
  await writeAndDelete(cluster, 4000)
  const leader = await cluster.led()
  await clean(cluster, leader)
  await runUntilDone(cluster, leader.reclaim())
  const fourth = await addPartialReplica(cluster)
  const { deleted, trimmed } = fourth.stripe.machine.tables.sharedPartitions
  assert.deepEqual([deleted.size, trimmed.size], [0, 0], "the index is the leader's")
  const source = cluster.replica((leader.id % 3) + 1)
  assert.equal((await messagesOf(cluster, source)).length, 6)
  await backfill(cluster, fourth, source)
  assert.deepEqual(await messagesOf(cluster, fourth), LEFT)
})
