// SPDX-License-Identifier: Apache-2.0
// Compaction of a log on several nodes, with their Raft logs and files as in production.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { Compaction } from '#contract/client/partition-client'
import type { NumberedOutcome } from '../../../../../src/engine/log/append/append-number.ts'
import { KEYS_MAX } from '../../../../../src/engine/log/compaction/latest-positions.ts'
import { LogCompaction, type Step } from '../../../../../src/engine/log/compaction/log-compaction.ts'
import { depth } from '../../../../depth.ts'
import { recordsOf } from '../../engine-node.ts'
import { JsonFormat, packedBatch } from '../../packed-samples.ts'
import { fill, order, runUntilDone } from '../replica-moves.ts'
import { type Replica, StripeCluster } from '../stripe-cluster.ts'

const HOUR_MS = 3_600_000
const EAGER: Compaction = { segmentMs: 0, segmentBytes: 0, lagMinMs: 0, tombstoneMs: HOUR_MS, dirtyRatioMin: 0 }
const SEEDS = Number(process.env['SEEDS'] ?? depth(1, 2))

class Partition {
  readonly cluster: StripeCluster
  /** The written messages, by position. */
  readonly written: string[] = []
  #number = 0

  constructor(seed = 1) {
    this.cluster = new StripeCluster('segment', seed)
    for (const id of [1, 2, 3]) this.cluster.begin(id)
  }

  /** Each batch gets a chunk of its own. */
  async write(...batches: readonly (readonly string[])[]): Promise<void> {
    for (const texts of batches) {
      const number = ++this.#number
      for (let outcome: NumberedOutcome | undefined; outcome?.kind !== 'appended'; ) {
        const { stripe } = await this.cluster.led()
        const place = { node: 9, boot: 1, number, lowest: number }
        outcome = await runUntilDone(
          this.cluster,
          new Promise<NumberedOutcome>((done) => stripe.appendNumbered(place, packedBatch('t', texts), done)),
        )
      }
      this.written.push(...texts)
    }
    await this.cluster.until(() => [...this.cluster.replicas.values()].every(isIdle), 'all is stored')
  }

  /** Writes a transaction with one message, and aborts it. */
  async abort(text: string): Promise<void> {
    const { stripe } = await this.cluster.led()
    const owner = { producer: 1, epoch: 0, coordinatorEpoch: 0 }
    const marker = () => packedBatch('t', ['=marker'], { producer: 1, transaction: 'abort' })
    await runUntilDone(this.cluster, stripe.transactions.begin(owner, marker))
    await runUntilDone(
      this.cluster,
      new Promise((done) => stripe.append(packedBatch('t', [text], { producer: 1, transaction: 'data' }), done)),
    )
    await runUntilDone(this.cluster, stripe.transactions.end({ ...owner, isCommit: false }, marker))
    this.written.push(text, '=marker')
  }

  /** Compacts as after a restart: earlier passes are known only from the store. */
  compact(replica: Replica, rules: Partial<Compaction> = {}, keysMax = KEYS_MAX, step: Step = (work) => work()): Promise<number> {
    const files = { pressure: () => ({ bytes: 0, freedBytes: 0, holders: [] }), reclaim: () => replica.reclaim() }
    const deps = { kv: replica.kv, clock: replica.clock, files, keysMax, onErased: () => {} }
    const compaction = new LogCompaction(replica.stripe.machine, deps)
    return runUntilDone(this.cluster, compaction.run({ ...EAGER, ...rules }, new JsonFormat(), step))
  }

  /** What a replica shows, each message as 'position key=value'. */
  async shown(replica: Replica): Promise<string[]> {
    return (await replica.records()).map((line) => {
      const [position, , value] = line.split(' ')
      const text = this.written[Number(position)] as string
      assert.equal(value, text.split('=')[1] ?? '', `the message at ${position} is the one that was written there`)
      return `${position} ${text}`
    })
  }

  age(ms: number): void {
    for (const { clock } of this.cluster.replicas.values()) clock.nowMs += ms
  }
}

const isIdle = ({ stripe: { machine } }: Replica): boolean =>
  machine.isPartial || Math.min(machine.tail.storedEnd, machine.retainedUpTo) === machine.end

/** The messages that are the latest of their keys. */
function latestOf(lines: readonly string[]): string[] {
  const keyOf = (line: string): string => line.split(/[ =]/)[1] as string
  const latest = new Map(lines.map((line) => [keyOf(line), line]))
  return lines.filter((line) => latest.get(keyOf(line)) === line)
}

const valuesOf = (lines: readonly string[]): string[] => latestOf(lines).filter((line) => line.includes('='))
const numbered = (texts: readonly string[]): string[] => texts.map((text, position) => `${position} ${text}`)

async function written(...batches: readonly (readonly string[])[]): Promise<{ partition: Partition; replica: Replica }> {
  const partition = new Partition()
  await partition.write(...batches)
  return { partition, replica: await partition.cluster.led() }
}

describe('compaction', () => {
  test('the latest message of each key stays at its position, and so do messages without a key', async () => {
    const { partition, replica } = await written(['a=1', 'b=1'], ['a=2', 'c=1', '=x'], ['b=2', 'b=3', '=y'])
    assert.ok((await partition.compact(replica)) > 0)
    assert.deepEqual(await partition.shown(replica), ['2 a=2', '3 c=1', '4 =x', '6 b=3', '7 =y'])
    await partition.write(['c=2'], ['a=3'])
    await partition.compact(replica)
    assert.deepEqual(await partition.shown(replica), ['4 =x', '6 b=3', '7 =y', '8 c=2', '9 a=3'])
    const { machine } = replica.stripe
    const stored = await machine.catchUp.read({ from: 0, filters: ['t'], bytesMax: 1 << 20, asStored: true })
    assert.deepEqual([machine.start, stored.next, recordsOf(stored.batches).map(({ position }) => position)], [0, 10, [2, 5, 8, 9]])
  })

  test("a tombstone's retention starts at the pass that removed the old value, regardless of its age", async () => {
    const { partition, replica } = await written(['a=1', 'b=1'], ['a'], ['c=1'])
    partition.age(2 * HOUR_MS)
    await partition.compact(replica)
    await partition.compact(replica)
    assert.deepEqual(await partition.shown(replica), ['1 b=1', '2 a', '3 c=1'])
    partition.age(HOUR_MS)
    await partition.compact(replica, { dirtyRatioMin: 1 })
    assert.deepEqual(await partition.shown(replica), ['1 b=1', '3 c=1'])
  })

  test('a tombstone at the log end stays until a message follows it, and triggers no pass', async () => {
    const { partition, replica } = await written(['a=1', 'b=1'], ['b', 'a'])
    for (const _ of [1, 2]) await partition.compact(replica, { tombstoneMs: 0 })
    assert.deepEqual(await partition.shown(replica), ['3 a'])
    let steps = 0
    await partition.compact(replica, { tombstoneMs: 0 }, KEYS_MAX, (work) => {
      steps++
      return work()
    })
    assert.equal(steps, 1)
    await partition.write(['c=1'])
    await partition.compact(replica, { tombstoneMs: 0 })
    assert.deepEqual(await partition.shown(replica), ['4 c=1'])
  })

  test('messages within the minimum compaction lag stay, and supersede no older ones', async () => {
    const { partition, replica } = await written(['a=1'], ['a=2'])
    partition.age(HOUR_MS)
    await partition.write(['a=3'], ['a=4'])
    await partition.compact(replica, { lagMinMs: HOUR_MS / 2 })
    assert.deepEqual(await partition.shown(replica), ['1 a=2', '2 a=3', '3 a=4'])
  })

  test('the active segment stays, and supersedes nothing, until it rolls by age', async () => {
    const rules = { segmentMs: HOUR_MS, segmentBytes: 1 << 30 }
    const { partition, replica } = await written(['a=1'], ['a=2'])
    partition.age(0.75 * HOUR_MS)
    await partition.write(['a=3'])
    await partition.compact(replica, rules)
    assert.deepEqual(await partition.shown(replica), ['0 a=1', '1 a=2', '2 a=3'])
    partition.age(0.5 * HOUR_MS)
    await partition.write(['a=4'], ['a=5'])
    await partition.compact(replica, rules)
    assert.deepEqual(await partition.shown(replica), ['2 a=3', '3 a=4', '4 a=5'])
    partition.age(HOUR_MS)
    await partition.compact(replica, rules)
    assert.deepEqual(await partition.shown(replica), ['4 a=5'], 'an idle segment rolls too')
  })

  test('a segment rolls by size, or at the maximum lag', async () => {
    const texts = Array.from({ length: 8 }, (_, at) => `a=${String(at).repeat(1000)}`)
    const { partition, replica } = await written(...texts.map((text) => [text]))
    const rules = { segmentMs: 100 * HOUR_MS, segmentBytes: 4000, lagMaxMs: HOUR_MS }
    await partition.compact(replica, rules)
    assert.deepEqual(await partition.shown(replica), numbered(texts).slice(5), 'two segments of three messages are closed')
    partition.age(HOUR_MS)
    await partition.compact(replica, rules)
    assert.deepEqual(await partition.shown(replica), numbered(texts).slice(7))
  })

  test('a closed segment waits until its newest message has the minimum lag', async () => {
    const rules = { segmentMs: HOUR_MS, segmentBytes: 1 << 30, lagMinMs: HOUR_MS }
    const { partition, replica } = await written(['a=1'], ['a=2'])
    partition.age(0.75 * HOUR_MS)
    await partition.write(['a=3'])
    partition.age(0.75 * HOUR_MS)
    await partition.write(['a=4'])
    await partition.compact(replica, rules)
    assert.equal((await partition.shown(replica)).length, 4)
    partition.age(0.5 * HOUR_MS)
    await partition.compact(replica, rules)
    assert.deepEqual(await partition.shown(replica), ['2 a=3', '3 a=4'])
  })

  test('a pass waits until enough of the log is dirty or the maximum lag has passed', async () => {
    const { partition, replica } = await written(Array.from({ length: 50 }, (_, key) => `${key}=1`))
    await partition.compact(replica)
    await partition.write(['0=2'])
    const rules = { dirtyRatioMin: 0.5, lagMaxMs: HOUR_MS }
    await partition.compact(replica, rules)
    assert.equal((await partition.shown(replica)).length, 51)
    partition.age(HOUR_MS)
    await partition.compact(replica, rules)
    assert.equal((await partition.shown(replica)).length, 50)
  })

  test('more keys than fit in memory take several passes, and the old files are deleted', async () => {
    const batch = (round: number): string[] =>
      Array.from({ length: 10 }, (_, at) => `${(round * 7 + at) % 23}=${String(round).repeat(100)}`)
    const { partition, replica } = await written(...Array.from({ length: 20 }, (_, round) => batch(round)))
    const filesBefore = (await replica.disk.list('segments')).length
    await partition.compact(replica, {}, 4)
    assert.deepEqual(await partition.shown(replica), latestOf(numbered(partition.written)))
    assert.ok((await replica.disk.list('segments')).length < filesBefore / 4)
    const chunks = (await replica.stripe.machine.stored?.log.chunks(0, 1000, 1000)) ?? []
    assert.equal(
      replica.stripe.machine.stored?.writer.storedBytes,
      chunks.reduce((sum, { bytes }) => sum + bytes, 0),
    )
  })

  test('a read in flight while entries are deleted returns the surviving messages', async () => {
    const { partition, replica } = await written(...Array.from({ length: 12 }, (_, key) => [`${key}=${'x'.repeat(1000)}`]))
    const { entries, catchUp } = replica.stripe.machine
    assert.ok(entries)
    const { read } = entries
    let compacted: Promise<unknown> | undefined
    entries.read = async (indexes, bytesMax) => {
      entries.read = read
      compacted = partition.compact(replica)
      await compacted
      // What the pass has read is kept in memory, unless others have read much since.
      return indexes.slice(0, Math.max(1, Math.min(indexes.length, bytesMax))).map(() => 'gone' as const)
    }
    const { batches } = await catchUp.read({ from: 0, filters: ['t'], bytesMax: 1 << 20 })
    assert.ok(compacted)
    assert.equal(recordsOf(batches).length, 12)
  })

  test('a replica backfilled from a less compacted one restarts compaction', async () => {
    const { partition } = await written(['a=1', 'b=1'], ['a'], ['b=2'])
    const { cluster } = partition
    const fourth = cluster.begin(4)
    await runUntilDone(cluster, (await cluster.led()).group.changeMembers([{ kind: 'addLearner', node: 4 }]))
    await partition.write(['c=1'])
    await cluster.agreed()
    await partition.compact(fourth)
    assert.deepEqual(await partition.shown(fourth), ['2 a', '3 b=2', '4 c=1'])
    await order(cluster, 'partial')
    await order(cluster, 'backfilling')
    await cluster.agreed()
    await fill(cluster, fourth)
    await cluster.agreed()
    await partition.compact(fourth, { tombstoneMs: 0 })
    assert.deepEqual(await partition.shown(fourth), ['2 a', '3 b=2', '4 c=1'])
  })

  test('a backfill copies everything that a compacted replica retains', async () => {
    const { partition, replica } = await written(['a=1', 'b=1'], ['a=2'], ['c=1', 'a=3', 'd=1'], ['c=2'])
    const { cluster } = partition
    await partition.compact(replica)
    await order(cluster, 'partial')
    const fourth = cluster.begin(4)
    await runUntilDone(cluster, replica.group.changeMembers([{ kind: 'addLearner', node: 4 }]))
    await order(cluster, 'backfilling')
    await cluster.agreed()
    await fill(cluster, fourth, 100)
    await cluster.agreed()
    fourth.stripe.machine.tail.evictStored(partition.written.length)
    assert.deepEqual(await partition.shown(fourth), ['1 b=1', '4 a=3', '5 d=1', '6 c=2'])
  })

  test('a replica whose index has lost an aborted transaction copies none of its records from one that has compacted less', async () => {
    const { partition, replica } = await written(['a=1'])
    const { cluster } = partition
    const fourth = cluster.begin(4)
    await runUntilDone(cluster, replica.group.changeMembers([{ kind: 'addLearner', node: 4 }]))
    const isIndexed = async (): Promise<boolean> =>
      (await runUntilDone(cluster, fourth.stripe.machine.aborted.overlapping(0, 4))).length > 0
    await partition.abort('a=aborted')
    await partition.write(['b=1'])
    await partition.write(['b=2'])
    await cluster.agreed()
    assert.equal(await isIndexed(), true)
    for (const _ of ['removes the records', 'may remove the marker']) await partition.compact(fourth, { tombstoneMs: 0 })
    assert.equal(await isIndexed(), false)
    await order(cluster, 'partial')
    await order(cluster, 'backfilling')
    await cluster.agreed()
    await fill(cluster, fourth, 100)
    await cluster.agreed()
    assert.deepEqual([await isIndexed(), await partition.shown(fourth)], [false, ['0 a=1', '3 b=1', '4 b=2']])
  })

  for (let seed = 1; seed <= SEEDS; seed++)
    test(`seed ${seed}: passes that end at any step, power losses and a new replica change the value of no key`, async () => {
      const partition = new Partition(seed)
      const { cluster } = partition
      const { random } = cluster
      const text = (): string => `k${random.range(0, 15)}${random.chance(0.2) ? '' : `=${'v'.repeat(random.range(1, 300))}`}`
      const check = async (replica: Replica): Promise<void> =>
        assert.deepEqual(valuesOf(await partition.shown(replica)), valuesOf(numbered(partition.written)), `node ${replica.id}`)
      for (let round = 0; round < 12; round++) {
        await partition.write(...Array.from({ length: random.range(1, 4) }, () => Array.from({ length: random.range(1, 6) }, text)))
        const replica = cluster.replica(random.range(1, 3))
        let stepsLeft = random.range(3, 25)
        await partition.compact(replica, { tombstoneMs: 0 }, random.range(2, 20), async (work) =>
          stepsLeft-- > 0 ? await work() : undefined,
        )
        if (random.chance(0.5)) await runUntilDone(cluster, replica.retain(0))
        const again = random.chance(0.6) ? cluster.restart(cluster.stop(replica.id), true) : replica
        await cluster.until(() => again.stripe.machine.end === partition.written.length, 'the replica has caught up')
        await check(again)
      }
      const leader = await cluster.led()
      await partition.compact(leader)
      const fourth = cluster.begin(4)
      await runUntilDone(cluster, leader.group.changeMembers([{ kind: 'addLearner', node: 4 }]))
      await partition.write(['last=1'])
      await cluster.agreed()
      assert.ok(fourth.reported.some(({ how }) => how === 'skipped'))
      assert.equal(await fourth.kv.get(fourth.stripe.machine.stored?.log.keys.compaction as Buffer), undefined)
      for (const replica of cluster.replicas.values()) {
        await cluster.until(() => isIdle(replica), 'all is stored')
        for (const _ of [1, 2]) await partition.compact(replica, { tombstoneMs: 0 })
        assert.deepEqual(await partition.shown(replica), valuesOf(numbered(partition.written)), `node ${replica.id}`)
      }
    })
})
