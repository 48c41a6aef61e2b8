// SPDX-License-Identifier: Apache-2.0
// One log on three nodes and more, with consensus and log files as in production.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { SurvivingLog } from '#engine'
import type { NumberedOutcome } from '../../../../src/engine/log/append/append-number.ts'
import { UnreadRuns } from '../../../../src/engine/log/maintenance/unread-runs.ts'
import { RetentionPlan } from '../../../../src/engine/maintenance/retention-plan.ts'
import { resolverOf } from '../../contract/topic/resolvers.ts'
import { batchOf } from '../engine-node.ts'
import { ModelKv } from '../model-kv.ts'
import { METRICS, standaloneStripe } from './standalone-stripe.ts'
import { type Replica, type StoredType, StripeCluster } from './stripe-cluster.ts'

async function threeNodes(storage: StoredType, seed = 1): Promise<StripeCluster> {
  const cluster = new StripeCluster(storage, seed)
  for (const id of [1, 2, 3]) cluster.begin(id)
  await cluster.led()
  return cluster
}

/** Appends the given number of batches sequentially. */
async function write(cluster: StripeCluster, from: number, count: number, bytes = 100, retain = false): Promise<void> {
  for (let number = from; number < from + count; number++) {
    const leader = await cluster.led()
    let outcome: NumberedOutcome | undefined
    const payload = `${number};`.padEnd(bytes, '.')
    const batch = batchOf([{ topic: `t/${number % 3}`, payload, qos: 2, publisher: 5, sequence: number, retain }])
    leader.stripe.appendNumbered({ node: 9, boot: 1, number, lowest: number }, batch, (found) => {
      outcome = found
    })
    await cluster.until(() => outcome !== undefined, `batch ${number} has an outcome`)
    assert.equal(outcome?.kind, 'appended', `batch ${number}: ${JSON.stringify(outcome)}`)
  }
}

async function publish(cluster: StripeCluster, node: number, number: number, epoch: number, payload: string, sequence = 7) {
  const leader = await cluster.led()
  let outcome: NumberedOutcome | undefined
  const batch = batchOf([{ topic: 't', payload, qos: 2, publisher: 5, sequence, epoch }])
  leader.stripe.appendNumbered({ node, boot: 1, number, lowest: number }, batch, (found) => {
    outcome = found
  })
  await cluster.until(() => outcome !== undefined, `'${payload}' has an outcome`)
  assert.equal(outcome?.kind, 'appended')
}

const tablesOf = ({ stripe: { machine } }: Replica): unknown => ({
  end: machine.end,
  writers: machine.tables.writers.all(),
  sequences: machine.tables.sequences
    .committed(5, machine.end)
    .map((sequence) => [sequence, machine.tables.sequences.position(5, sequence)]),
})

for (const storage of ['rocksdb', 'segment'] as const) {
  describe(`a log of type ${storage} on several nodes`, () => {
    test('all replicas have the same records and deduplication state', async () => {
      const cluster = await threeNodes(storage)
      await write(cluster, 1, 30)
      await cluster.agreed()
      const [first, ...others] = [...cluster.replicas.values()] as [Replica, ...Replica[]]
      assert.equal((await first.records()).length, 30)
      for (const other of others) {
        assert.deepEqual(await other.records(), await first.records())
        assert.deepEqual(tablesOf(other), tablesOf(first))
      }
    })

    test('followers learn the retained watermark, so they can delete the records and the next leader replays little', async () => {
      const cluster = await threeNodes(storage)
      await write(cluster, 1, 20, 400, true)
      const followers = [...cluster.replicas.values()].filter((replica) => replica !== cluster.leader)
      for (const follower of followers) {
        await follower.retain(1)
        assert.equal(follower.stripe.machine.start, 0)
      }
      await cluster.pass(61_000)
      await write(cluster, 21, 2, 400, true)
      for (const follower of followers) {
        await follower.retain(1)
        const { start } = follower.stripe.machine
        assert.ok(start > 0 && start <= 20, `records before ${start} are removed`)
      }
      const callsBefore = cluster.meta.calls.length
      cluster.stop((await cluster.led()).id)
      await cluster.led()
      await cluster.pass()
      const repeated = cluster.meta.calls.slice(callsBefore).flat()
      assert.deepEqual(
        repeated.map(({ position, isRepeated }) => [position, isRepeated]),
        [
          [20, true],
          [21, true],
        ],
      )
    })

    test('removing a topic deletes its existing records on all replicas, also after a crash', async () => {
      const cluster = await threeNodes(storage)
      await write(cluster, 1, 9)
      const follower = [...cluster.replicas.values()].find((replica) => replica !== cluster.leader) as Replica
      await follower.stripe.removeTopic('nobody/knows')
      await follower.stripe.removeTopic('t/1')
      await write(cluster, 10, 3)
      await cluster.pass(61_000)
      const restarted = cluster.restart(cluster.stop(follower.id), false)
      await cluster.until(() => restarted.stripe.machine.end === 12, 'the follower is back')
      for (const replica of cluster.replicas.values()) {
        const beforeRetention = await replica.records()
        await replica.retainTopics()
        const numbers = (await replica.records()).map((line) => Number.parseInt(line.split(' ')[2] as string, 10))
        assert.deepEqual(numbers, [2, 3, 5, 6, 8, 9, 10, 11, 12], `node ${replica.id}`)
        assert.deepEqual(beforeRetention, await replica.records())
        assert.equal(replica.stripe.machine.tables.topicDeletions.pending.size, 0)
      }
    })

    test('late appends and releases from an earlier connection are ignored by any leader (Q4)', async () => {
      const cluster = await threeNodes(storage)
      const release = async (epoch: number): Promise<unknown> => (await cluster.led()).stripe.release(5, 7, epoch)
      // Broker 8 hangs with the first copy. The client reconnects to broker 9, which stores the message, and then reuses the packet id.
      await publish(cluster, 9, 1, 21, 'first')
      assert.equal(await release(21), true)
      await cluster.agreed()
      const { id } = await cluster.led()
      const stopped = cluster.stop(id)
      await publish(cluster, 8, 1, 20, 'first, late')
      await publish(cluster, 9, 2, 21, 'second')
      await release(20)
      await publish(cluster, 9, 3, 21, 'second, again')
      const restarted = cluster.restart(stopped, false)
      await cluster.until(() => restarted.stripe.machine.end === 2, 'the node is back')
      await cluster.agreed()
      for (const replica of cluster.replicas.values()) assert.deepEqual(await replica.records(), ['0 t first', '1 t second'])
      await (await cluster.led()).stripe.forget([5])
      await cluster.agreed()
      for (const { stripe } of cluster.replicas.values()) assert.equal(stripe.machine.tables.sequences.knows(5), false)
    })

    test("a new replica does not revive a packet id that the publisher's earlier connection has released", async () => {
      const cluster = await threeNodes(storage)
      await write(cluster, 1, 60, 400)
      await publish(cluster, 8, 1, 20, 'first', 100)
      const leader = await cluster.led()
      assert.equal(await leader.stripe.release(5, 100, 20), true)
      await publish(cluster, 8, 2, 21, 'unreleased', 101)
      await leader.stripe.release(5, 101, 20)
      await cluster.pass(200)
      for (const replica of cluster.replicas.values()) await replica.retain(12_000)
      const added = cluster.begin(4)
      await leader.group.changeMembers([{ kind: 'addLearner', node: 4 }])
      await cluster.agreed()
      assert.deepEqual(tablesOf(added), tablesOf(leader))
      await added.stripe.machine.persist()
      const restarted = cluster.restart(cluster.stop(4), false)
      await cluster.until(() => restarted.stripe.machine.end === leader.stripe.machine.end, 'the node is back')
      assert.deepEqual(tablesOf(restarted), tablesOf(leader))
    })

    test('a new node gets what the log still has, and its tables', async () => {
      const cluster = await threeNodes(storage)
      await write(cluster, 1, 60, 400)
      const leader = await cluster.led()
      assert.equal(await leader.stripe.release(5, 3), true)
      await cluster.pass(200)
      for (const replica of cluster.replicas.values()) await replica.retain(12_000)
      await write(cluster, 61, 5)
      const added = cluster.begin(4)
      await leader.group.changeMembers([{ kind: 'addLearner', node: 4 }])
      await cluster.until(() => added.stripe.machine.end === 65, 'the new node has caught up')
      await cluster.agreed()
      assert.ok(added.reported.some(({ how }) => how === 'skipped'))
      const { start } = leader.stripe.machine
      assert.ok(start > 10, `retention has removed ${start} records`)
      assert.deepEqual(await added.records(), await leader.records())
      assert.deepEqual(tablesOf(added), tablesOf(leader))
    })
  })
}

describe('a segment replica that has installed a snapshot, but not replayed the entries behind it', () => {
  async function install(trimTo = 0) {
    const cluster = await threeNodes('segment')
    const { stripe } = await cluster.led()
    for (let sequence = 1; sequence <= 10; sequence++) stripe.append(batchOf([{ topic: 't', qos: 2, publisher: 5, sequence }]), () => {})
    await cluster.until(() => stripe.machine.end === 10, 'the batches are committed')
    await stripe.trim(trimTo)
    const kv = new ModelKv()
    const { machine } = standaloneStripe({ storage: 'segment', kv, node: 4 })
    await machine.install(await stripe.machine.snapshot(4))
    return { kv, machine, leaderIndex: await stripe.machine.persist() }
  }

  test('remembers how far its tables are ahead, also without numbered writers', async () => {
    const { machine, leaderIndex } = await install()
    await machine.persist()
    assert.equal((await machine.stored?.log.state())?.tablesIndex, leaderIndex)
  })

  for (const trimTo of [0, 8])
    test(`is recovered so that new records are neither duplicates nor trimmed, with a trim position of ${trimTo}`, async () => {
      const { kv, machine } = await install(trimTo)
      const log = new SurvivingLog(kv, 0, true, 4)
      await log.open()
      await log.rewindTables()
      assert.equal(log.isPartial, trimTo > 0)
      await (log.isPartial ? log.reset() : log.keep())
      await machine.open()
      assert.deepEqual([machine.end, machine.tables.trim.position, machine.tables.sequences.size], [trimTo, trimTo, 0])
    })
})

for (const storage of ['segment', 'rocksdb'] as const)
  test(`a snapshot of a ${storage} log brings the records that outlive the default age`, async () => {
    const cluster = await threeNodes(storage)
    const stopped = cluster.stop(((await cluster.led()).id % 3) + 1)
    await write(cluster, 1, 12, 1000)
    await cluster.pass(3_000)
    for (const replica of cluster.replicas.values()) {
      const files = { pressure: () => ({ bytes: 0, freedBytes: 0, holders: [] }), reclaim: async () => {} }
      const source = { holds: () => undefined, requestSurvey: () => {}, keptMs: () => undefined, copyBytesMax: () => 1 << 20 }
      const unreadOf = () => new UnreadRuns(replica.stripe.machine, source)
      const plan = new RetentionPlan({ clock: replica.clock, metricsOf: () => METRICS, unreadOf }, files)
      plan.addStripe(replica.stripe.machine)
      plan.setTopics(resolverOf([{ filter: 't/1', maxAge: 1_000_000 }], { maxAge: 1_000 }))
      await plan.run(replica.clock.nowMs, () => false)
      await replica.reclaim()
    }
    const follower = cluster.restart(stopped, true)
    await cluster.agreed()
    const positions = (await follower.records()).map((line) => Number.parseInt(line, 10))
    assert.deepEqual(positions, [0, 3, 6, 9])
    assert.equal(follower.stripe.machine.stored?.prefix.end, 12)
  })

test('a follower needs a snapshot only if it lags by the whole write-ahead log, which stays within its limit', async () => {
  const walBytesMax = 200_000
  const cluster = new StripeCluster('rocksdb', 1, { walBytesMax })
  for (const id of [1, 2, 3]) cluster.begin(id)
  const { id, disk } = await cluster.led()
  let written = 0
  const needsSnapshotAfter = async (batches: number): Promise<boolean> => {
    const stopped = cluster.stop((id % 3) + 1)
    await write(cluster, written + 1, batches, 3000)
    written += batches
    const walBytes = disk.paths().reduce((sum, path) => sum + (path.startsWith('wal/') ? disk.bytes(path).length : 0), 0)
    assert.ok(walBytes < walBytesMax * 1.2, `the log has ${walBytes} bytes`)
    const follower = cluster.restart(stopped, false)
    await cluster.agreed()
    return follower.reported.some(({ how, to }) => how === 'skipped' && to > written - batches)
  }
  const outcomes: boolean[] = []
  for (const batches of [30, 30, 30, 120]) outcomes.push(await needsSnapshotAfter(batches))
  assert.deepEqual(outcomes, [false, false, false, true])
})
