// SPDX-License-Identifier: Apache-2.0
// One replica of a log of shared partitions, whose proposals commit at once.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionName } from '#contract/client/engine-client'
import type { SharedAppend } from '#contract/client/shared-partition-client'
import type { Proposer } from '../../../../src/engine/log/append/append.ts'
import { SharedAppends } from '../../../../src/engine/log/shared/shared-appends.ts'
import { SharedCleaner } from '../../../../src/engine/log/shared/shared-cleaner.ts'
import { encodeTopicDeletion, encodeTrims } from '../../../../src/engine/log/shared/shared-partition-table.ts'
import { SharedReads } from '../../../../src/engine/log/shared/shared-reads.ts'
import { PRODUCER_AGE_MS_MAX } from '../../../../src/engine/log/state/producer-table.ts'
import { ManualClock } from '../engine-node.ts'
import { ModelKv } from '../model-kv.ts'
import { METRICS, standaloneStripe } from './standalone-stripe.ts'

const partitionOf = (index: number, id = 'a'): PartitionName => ({ topic: `topic-${id}`, topicId: id.repeat(32), index })

function appendOf(partition: PartitionName, value: string, producer = 0, firstSequence = 0): SharedAppend {
  return { partition, payload: Buffer.from(value), fields: { count: 1, newestMs: 0, producer, producerEpoch: 0, firstSequence } }
}

async function lead(kv = new ModelKv(), term = 1) {
  const clock = new ManualClock()
  const stripe = standaloneStripe({ storage: 'rocksdb', kv, clock, node: 1 })
  const { machine } = stripe
  let index = await machine.open()
  const proposer: Proposer = {
    status: () => ({ commit: index, applied: index }),
    propose: (data, waiter) =>
      queueMicrotask(() => {
        const [reply] = machine.apply([{ index: ++index, term, kind: 'normal', data }]) as readonly unknown[]
        waiter.committed(index, reply)
      }),
  }
  stripe.connect(proposer)
  machine.onLeader(term)
  const [appends, reads] = [new SharedAppends(stripe, () => {}), new SharedReads(machine, () => assert.fail('nothing is corrupt'))]
  return {
    ...{ kv, clock, stripe, machine, reads },
    cleaner: new SharedCleaner(machine, METRICS),
    append: (node: number, number: number, ...list: readonly SharedAppend[]) =>
      appends.append({ number: { node, boot: 1, number }, appends: list }),
    values: async (partition: PartitionName) =>
      (await reads.read(partition, 0, 1 << 20)).batches.map(({ offset, payload }) => `${offset}:${payload}`),
    persisted: () => machine.persist().then(() => kv.fork()),
  }
}

const [first, second] = [partitionOf(0), partitionOf(4)]

test('a resent request gets its original offsets, also from the next leader, and an abandoned one stores nothing', async () => {
  const old = await lead()
  const request = [appendOf(first, 'a'), appendOf(second, 'b', 9), appendOf(second, 'gap', 9, 5), appendOf(first, 'c')]
  const sent = [old.append(2, 5, ...request), old.append(2, 5, ...request), old.append(3, 1, appendOf(first, 'd'))]
  assert.deepEqual(await Promise.all(sent), [[0, 0, 'sequence', 1], [0, 0, 'unknown', 1], [2]])
  const next = await lead(await old.persisted(), 2)
  assert.deepEqual(await next.append(2, 5, ...request), [0, 0, 'unknown', 1])
  const mixed = [
    next.append(3, 2, appendOf(second, 'b', 9)),
    next.append(2, 4, appendOf(first, 'late')),
    next.append(4, 1, appendOf(first, 'e')),
  ]
  assert.deepEqual(await Promise.all(mixed), [[0], ['unknown'], [3]])
  assert.deepEqual([await next.values(first), await next.values(second)], [['0:a', '1:c', '2:d', '3:e'], ['0:b']])
})

test('cleaning resumes after a restart, and a deleted topic leaves no row', async () => {
  const old = await lead()
  const other = partitionOf(0, 'b')
  // More batches than one step removes.
  await old.append(
    2,
    1,
    ...Array.from({ length: 2500 }, (_, at) => [appendOf(first, `v${at}`, 9, at), appendOf(other, 'deleted', 9, at)]).flat(),
  )
  await old.append(2, 2, appendOf(second, 'kept'))
  await old.stripe.execute(encodeTrims([(await old.reads.trimAt(first, 2499)) ?? assert.fail('there are records to trim')]))
  await old.stripe.execute(encodeTopicDeletion(other.topicId))
  assert.deepEqual(await old.append(2, 3, appendOf(other, 'late')), ['removed'])
  const next = await lead(await old.persisted(), 2)
  await next.cleaner.clean(() => false)
  const { machine, kv, values } = await lead(await next.persisted(), 3)
  assert.deepEqual(
    [await values(first), await values(second), await machine.findTopic(other.topic)],
    [['2499:v2499'], ['0:kept'], undefined],
  )
  // One topic, two partitions, their batches, and one producer.
  assert.equal((await kv.scan(machine.tables.sharedPartitions.keys.all)).length, 6)
  assert.ok((machine.stored?.writer.storedBytes ?? 0) < 500)
})

test('a producer outlives its records, and expires after seven days', async () => {
  const { append, clock, cleaner, reads, stripe } = await lead()
  const producers = async (): Promise<readonly number[]> => {
    await cleaner.expireProducers(() => false)
    return (await reads.producersOf(first)).map(({ producer }) => producer)
  }
  await append(2, 1, appendOf(first, 'a', 8))
  await stripe.execute(encodeTrims([(await reads.trimAt(first, 1)) ?? assert.fail('there is a record to trim')]))
  await cleaner.clean(() => false)
  assert.deepEqual([await append(2, 2, appendOf(first, 'a', 8)), await producers()], [[0], [8]])
  await clock.pass(PRODUCER_AGE_MS_MAX + 1)
  await append(2, 3, appendOf(first, 'b', 9))
  assert.deepEqual(await producers(), [9])
})

test('producers are read again only when the oldest has expired, or after a snapshot', async () => {
  const { append, clock, cleaner, machine, kv } = await lead()
  const readsOfSweep = async (): Promise<number> => {
    await machine.persist()
    const before = kv.pairsRead
    await cleaner.expireProducers(() => false)
    return kv.pairsRead - before
  }
  await append(2, 1, appendOf(first, 'a', 8))
  await clock.pass(PRODUCER_AGE_MS_MAX / 2)
  await append(2, 2, appendOf(first, 'b', 9))
  assert.deepEqual([await readsOfSweep(), await readsOfSweep()], [2, 0])
  await append(2, 3, appendOf(first, 'c', 10))
  assert.equal(await readsOfSweep(), 0)
  await clock.pass(PRODUCER_AGE_MS_MAX / 2 + 1)
  await append(2, 4, appendOf(first, 'd', 11))
  assert.deepEqual([await readsOfSweep(), await readsOfSweep()], [4, 0])
  await machine.replacement.replace(async () => {})
  assert.equal(await readsOfSweep(), 3)
})
