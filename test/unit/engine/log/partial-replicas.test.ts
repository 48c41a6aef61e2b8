// SPDX-License-Identifier: Apache-2.0
// Partial replicas, which hold only a log's newest records, and their backfill.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { NumberedOutcome } from '../../../../src/engine/log/append/append-number.ts'
import { batchOf } from '../engine-node.ts'
import { fill, order, runUntilDone } from './replica-moves.ts'
import { standaloneStripe } from './standalone-stripe.ts'
import { GROUP, type Replica, type StoredType, StripeCluster } from './stripe-cluster.ts'

async function write(cluster: StripeCluster, from: number, count: number): Promise<void> {
  for (let number = from; number < from + count; number++) {
    const leader = await cluster.led()
    let outcome: NumberedOutcome | undefined
    const records = [0, 1].map((at) => ({
      topic: `t/${(number + at) % 5}`,
      payload: `${number}.${at};`.padEnd(200, '.'),
      qos: 1 as const,
      publisher: 5,
      ...(at === 0 && { key: `k${number % 3}` }),
    }))
    leader.stripe.appendNumbered({ node: 9, boot: 1, number, lowest: number }, batchOf(records), (found) => {
      outcome = found
    })
    await cluster.until(() => outcome !== undefined, `batch ${number} has an outcome`)
    assert.equal(outcome?.kind, 'appended')
  }
}

/** Three replicas that vote, and a fourth that is to have the newest records only. */
async function fourNodes(storage: StoredType, seed = 1): Promise<{ readonly cluster: StripeCluster; readonly fourth: Replica }> {
  const cluster = new StripeCluster(storage, seed)
  for (const id of [1, 2, 3]) cluster.begin(id)
  await write(cluster, 1, 40)
  const leader = await cluster.led()
  await order(cluster, 'partial')
  const fourth = cluster.begin(4)
  await leader.group.changeMembers([{ kind: 'addLearner', node: 4 }])
  await cluster.until(() => fourth.stripe.machine.end === 80, 'the fourth has caught up')
  await cluster.agreed()
  return { cluster, fourth }
}

const kept = async ({ stripe: { machine } }: Replica): Promise<number> =>
  (await machine.stored?.log.chunks(0, Number.MAX_SAFE_INTEGER, 1000))?.length ?? 0

/** Reads from each of the positions. */
async function readFromEach({ stripe }: Replica, first: number, end: number): Promise<void> {
  for (let from = first; from < end; from++) {
    const { batches } = await stripe.machine.catchUp.read({ from, filters: ['#'], bytesMax: 10_000, recordsMax: 1 })
    const cursor = new RecordCursor()
    cursor.reset(batches[0] as RecordBatch)
    assert.ok(cursor.next())
    assert.equal(cursor.position, from)
  }
}

for (const storage of ['rocksdb', 'segment'] as const)
  describe(`partial replicas of a log of type ${storage}`, () => {
    test('a new partial replica has no old records on disk, replicates new ones, and refers readers elsewhere for the rest', async () => {
      const { cluster, fourth } = await fourNodes(storage)
      const { machine } = fourth.stripe
      assert.equal(machine.isPartial, true)
      await write(cluster, 41, 3)
      await cluster.agreed()
      await runUntilDone(cluster, fourth.retain(0))
      assert.equal(await kept(fourth), 0)
      assert.equal(machine.end, 86)
      assert.ok(
        machine.localFrom > 80 && machine.localFrom === machine.tail.storedEnd,
        'nor does it serve from memory what the others may have deleted since',
      )
      await assert.rejects(fourth.records(), (error) => isPlatformError(error, ERROR_CODES.notReady))
      const newest = await machine.catchUp.read({ from: machine.localFrom, filters: ['#'], bytesMax: 10_000 })
      assert.deepEqual([newest.atEnd, newest.next], [true, 86])
    })

    for (const isPowerLost of [false, true])
      test(`a partial replica is backfilled and promoted during writes and after a crash (${isPowerLost ? 'of the power' : 'of the process'})`, async () => {
        const { cluster, fourth } = await fourNodes(storage)
        if (storage === 'segment') await runUntilDone(cluster, fourth.host.locations.move(GROUP, 'durable'))
        await write(cluster, 41, 3)
        const restarted = cluster.restart(cluster.stop(4), isPowerLost)
        await cluster.until(() => restarted.stripe.machine.end === 86, 'the fourth is back')
        assert.equal(restarted.stripe.machine.isPartial, true)
        await order(cluster, 'backfilling')
        await write(cluster, 44, 3)
        await cluster.agreed()
        await fill(cluster, restarted)
        await write(cluster, 47, 3)
        await cluster.agreed()
        const leader = await cluster.led()
        assert.equal(restarted.stripe.machine.isPartial, false)
        assert.equal(leader.stripe.machine.tables.replicaModes.isEmpty, true)
        assert.deepEqual(await restarted.records(), await leader.records())
        await runUntilDone(cluster, restarted.retain(0))
        assert.deepEqual(await restarted.records(), await leader.records(), 'retention without limits leaves all of them')
        const byKey = (replica: Replica) =>
          replica.stripe.machine.keyReads.read({ topic: 't/1', key: Buffer.from('k0'), from: 0, bytesMax: 1e6 })
        assert.deepEqual((await byKey(restarted)).batches.length > 0, true)
        const again = cluster.restart(cluster.stop(4), isPowerLost)
        await cluster.until(() => again.stripe.machine.end === 98, 'the fourth is back once more')
        assert.deepEqual(await again.records(), await leader.records())
      })

    test('a full replica that becomes partial deletes its records and frees the disk space', async () => {
      const { cluster, fourth } = await fourNodes(storage)
      await order(cluster, 'backfilling')
      await cluster.agreed()
      await fill(cluster, fourth)
      assert.ok((await kept(fourth)) > 0)
      await readFromEach(fourth, 50, 60)
      await order(cluster, 'partial')
      await cluster.agreed()
      await assert.rejects(fourth.records(), (error) => isPlatformError(error, ERROR_CODES.notReady))
      await runUntilDone(cluster, fourth.retain(0))
      assert.equal(await kept(fourth), 0)
      assert.equal(fourth.stripe.machine.stored?.writer.storedBytes, 0)
      assert.equal(fourth.stripe.machine.start, 0)
      await write(cluster, 41, 3)
      await order(cluster, 'backfilling')
      await cluster.agreed()
      await fill(cluster, fourth, 6000)
      await readFromEach(fourth, 50, 60)
      assert.deepEqual(await fourth.records(), await (await cluster.led()).records())
    })

    test('a "backfill complete" report counts only for the mode change that it answers', async () => {
      const { cluster, fourth } = await fourNodes(storage)
      await order(cluster, 'backfilling')
      await cluster.agreed()
      const first = fourth.stripe.machine.tables.replicaModes.own
      assert.ok(first)
      await order(cluster, 'partial')
      await order(cluster, 'backfilling')
      await cluster.agreed()
      await runUntilDone(cluster, fourth.stripe.completeBackfill(first))
      await cluster.agreed()
      assert.equal((await cluster.led()).stripe.machine.tables.replicaModes.get(4)?.mode, 'backfilling')
    })
  })

test('a trim by any replica holds on all, also on those that are given a snapshot later', async () => {
  const cluster = new StripeCluster('segment', 1)
  for (const id of [1, 2, 3]) cluster.begin(id)
  await write(cluster, 1, 40)
  const leader = await cluster.led()
  await cluster.agreed()
  await runUntilDone(cluster, cluster.replica((leader.id % 3) + 1).stripe.trim(61))
  await runUntilDone(cluster, leader.retain(0))
  assert.ok(leader.stripe.machine.start > 0 && leader.stripe.machine.start <= 61, 'the chunks before the trim have gone')
  await order(cluster, 'partial')
  for (const node of [4, 5]) {
    cluster.begin(node)
    await runUntilDone(cluster, leader.group.changeMembers([{ kind: 'addLearner', node }]))
  }
  await cluster.agreed()
  assert.deepEqual(
    [...cluster.replicas.values()].map(({ stripe }) => stripe.machine.first),
    [61, 61, 61, 61, 61],
  )
})

test('a leader survives a corrupt entry that a new replica needs, and sends a snapshot once retention has passed it', async () => {
  const cluster = new StripeCluster('segment', 1)
  for (const id of [1, 2, 3]) cluster.begin(id)
  await write(cluster, 1, 40)
  await cluster.agreed()
  const leader = await cluster.led()
  const { disk } = leader
  const path = disk.paths().find((name) => name.endsWith('.log') && disk.bytes(name).includes('10.0;'))
  assert.ok(path)
  disk.damage(path, disk.bytes(path).indexOf('10.0;'), 1)
  const fourth = cluster.begin(4)
  await runUntilDone(cluster, leader.group.changeMembers([{ kind: 'addLearner', node: 4 }]))
  await cluster.pass(3000)
  assert.ok(fourth.stripe.machine.end < 80)
  await runUntilDone(cluster, leader.retain(1))
  await cluster.until(() => fourth.stripe.machine.end === 80, 'the fourth has caught up')
})

for (const mode of ['full', 'partial'])
  test(`a ${mode} replica needs only one snapshot, although the log moves on while it is sent`, async (context) => {
    const cluster = new StripeCluster('segment', 1)
    for (const id of [1, 2, 3]) cluster.begin(id)
    await write(cluster, 1, 20)
    const leader = await cluster.led()
    if (mode === 'partial') await order(cluster, mode)
    const { machine } = leader.stripe
    const take = machine.snapshot.bind(machine)
    let finish: (() => void) | undefined
    async function* slowly(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
      yield* chunks
      if (finish === undefined)
        await new Promise<void>((resolve) => {
          finish = resolve
        })
    }
    const snapshots = context.mock.method(machine, 'snapshot', async (to: number) => {
      const snapshot = await take(to)
      return { ...snapshot, chunks: slowly(snapshot.chunks) }
    })
    await runUntilDone(cluster, leader.retain(1))
    const fourth = cluster.begin(4)
    await runUntilDone(cluster, leader.group.changeMembers([{ kind: 'addLearner', node: 4 }]))
    await cluster.until(() => finish !== undefined, 'the snapshot is on its way')
    await write(cluster, 21, 80)
    if (mode === 'full') await runUntilDone(cluster, leader.retain(1))
    finish?.()
    await cluster.until(() => fourth.stripe.machine.end === 200, 'the fourth has caught up')
    assert.equal(snapshots.mock.callCount(), 1)
  })

test('a broker node refuses to read the records that a snapshot has skipped, and does not report them as lost', async () => {
  const cluster = new StripeCluster('rocksdb', 1)
  for (const id of [1, 2, 3]) cluster.begin(id)
  await write(cluster, 1, 3)
  const { machine } = standaloneStripe({ storage: 'rocksdb', node: 4, keepsRecords: false })
  await machine.open()
  await machine.install(await (await cluster.led()).stripe.machine.snapshot(4))

  await assert.rejects(machine.catchUp.read({ from: 0, filters: ['#'], bytesMax: 10_000 }), { code: ERROR_CODES.notReady })
})
