// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { chooseCluster, findClusters, Snapshots, type SnapshotVisitor } from '#backup'
import { THIS_RELEASE } from '#base/compatibility/releases'
import type { KvPair } from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import { encodePairs } from '../../../../src/backup/backup-format.ts'
import { audienceOf } from '../../../../src/backup/snapshot/archive-audience.ts'
import { listSnapshots, putSnapshot } from '../../../../src/backup/snapshot/stored-snapshots.ts'
import { PART_BYTES } from '../../../../src/backup/stored-parts.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { MemoryStore } from '../../engine/archive/memory-store.ts'
import { HandClock } from '../../hand-clock.ts'
import { FakeSplits } from '../fake-splits.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

/** An archive, and the nodes that write to it. */
class Bucket {
  readonly clock = new HandClock(1_800_000_000_000)
  readonly store = new MemoryStore()
  readonly splits = new FakeSplits()
  readonly logged: string[] = []
  readonly #logger: Logger = { log: (_level, message) => void this.logged.push(message), scope: () => this.#logger }
  readonly #random = new SimRandom(1)

  constructor() {
    this.store.listedMax = 2
  }

  async node(owner: string, isEncrypted = false) {
    const state = {
      version: undefined as string | undefined,
      isWriter: true,
      mayDelete: true,
      mark: 1 as number | undefined,
      values: ['first'] as (string | Buffer)[],
    }
    const limits = { packBytes: 1, packAgeMs: 1, maxAgeMs: 1, deleteAfterMs: 1, snapshotIntervalMs: HOUR_MS }
    const archive = { name: 'cold', store: this.store, ...limits, flushBytes: 8 << 20, flushIntervalMs: 5, isEncrypted }
    const snapshots = new Snapshots(
      { clock: this.clock, random: this.#random, logger: this.#logger, crash: assert.ifError },
      { get: () => archive, all: () => [archive] },
      {
        about: { version: '1', clusterName: 'c', nodeId: 1, numbers: {} },
        clusterVersion: () => THIS_RELEASE.version,
        isWriter: () => state.isWriter,
        owner: async () => owner,
        mayDelete: async () => state.mayDelete,
        audienceOf: () => 'cluster',
        audiencesUpToDate: async () => {},
        seriesMark: () => state.mark,
        records: async function* () {
          for (const value of state.values)
            yield { kind: 'pairs', bytes: encodePairs([{ key: Buffer.from('k'), value: Buffer.from(value) }]) }
        },
        stateVersion: async () => state.version,
        inventory: () => ({ count: () => {}, result: () => ({ sessions: 0 }) }),
        splits: this.splits,
      },
    )
    await snapshots.start()
    return Object.assign(state, { snapshots })
  }

  /** Advances time, and then lets the nodes poll a few times. */
  async pass(ms = 0): Promise<void> {
    this.clock.nowMs += ms
    for (let look = 0; look < 4; look++) {
      this.clock.pass(1000)
      await turn()
    }
  }

  async numbers(owner: string): Promise<readonly number[]> {
    return (await listSnapshots(this.store, owner)).map(({ number }) => number)
  }

  async choose(wanted?: string) {
    return chooseCluster(await findClusters([{ name: 'cold', store: this.store }], wanted, () => new Values()))
  }
}

/** A value 'of OWNER' stands for a pack of that cluster. */
class Values implements SnapshotVisitor {
  readonly all: string[] = []

  take({ value }: KvPair): void {
    this.all.push(value.toString('latin1', 0, 20))
  }

  async continues(owner: string): Promise<boolean> {
    return this.all.includes(`of ${owner}`)
  }
}

test('snapshots are taken on first use, on a new series and at the interval, and three are kept', async () => {
  const bucket = new Bucket()
  const node = await bucket.node('a')
  node.mark = undefined
  await bucket.pass(2 * HOUR_MS)
  assert.equal(bucket.store.objects.size, 0)
  node.mark = 1
  await bucket.pass()
  assert.deepEqual(await bucket.numbers('a'), [1])
  node.mark = 2
  await bucket.pass()
  assert.deepEqual(await bucket.numbers('a'), [1])
  await bucket.pass(MINUTE_MS)
  await bucket.pass(HOUR_MS / 2)
  assert.deepEqual(await bucket.numbers('a'), [2, 1])
  await bucket.pass(HOUR_MS / 2)
  await bucket.pass(HOUR_MS)
  assert.deepEqual(await bucket.numbers('a'), [4, 3, 2])
  node.mayDelete = false
  await bucket.pass(HOUR_MS)
  assert.deepEqual(await bucket.numbers('a'), [5, 4, 3, 2], 'none is deleted beside another writer')
})

test('once all three snapshots have the current state, the last is renewed instead, until the state or the archive changes', async () => {
  const bucket = new Bucket()
  const node = await bucket.node('a')
  const after = async (hours: number): Promise<readonly number[]> => {
    for (let hour = 0; hour < hours; hour++) await bucket.pass(HOUR_MS)
    return await bucket.numbers('a')
  }
  node.version = 'first'
  assert.deepEqual([await after(6), bucket.store.objects.size], [[3, 2, 1], 4])
  assert.ok(bucket.clock.realtime() - (node.snapshots.report('cold')?.last?.currentAtMs ?? 0) < MINUTE_MS)
  assert.deepEqual((await bucket.choose()).newest?.visitor.all, ['first'])
  node.version = 'second'
  assert.deepEqual([await after(3), bucket.store.objects.size], [[6, 5, 4], 3])
  assert.deepEqual(await after(2), [6, 5, 4])
  bucket.store.objects.delete([...bucket.store.objects.keys()].findLast((name) => name.endsWith('.end')) ?? '')
  assert.deepEqual(await after(1), [7, 5, 4])
  await node.snapshots.writeNow()
  assert.equal((await bucket.numbers('a'))[0], 8)
})

test('an idle cluster that runs beside its restored copy is not superseded', async () => {
  const bucket = new Bucket()
  const old = await bucket.node('a')
  old.version = 'idle'
  for (let hour = 0; hour < 3; hour++) await bucket.pass(HOUR_MS)
  const restored = await bucket.node('b')
  restored.values = ['of a']
  await bucket.pass()
  assert.equal((await bucket.choose()).owner, 'b')
  await bucket.pass(HOUR_MS)
  assert.deepEqual(await bucket.numbers('a'), [3, 2, 1])
  await assert.rejects(bucket.choose(), /name one with --cluster/)
})

test('another node continues the snapshot sequence, even if its clock is behind', async () => {
  const bucket = new Bucket()
  const [first, second] = [await bucket.node('a'), await bucket.node('a')]
  second.isWriter = false
  second.values = ['second']
  await bucket.pass()
  assert.equal(await second.snapshots.writeNow(), false)
  first.isWriter = false
  second.isWriter = true
  await bucket.pass()
  assert.equal(first.snapshots.report('cold'), undefined)
  assert.notEqual(second.snapshots.report('cold')?.last, undefined)
  bucket.clock.nowMs -= HOUR_MS
  assert.equal(await second.snapshots.writeNow(), true)
  assert.deepEqual((await bucket.choose()).newest?.visitor.all, ['second'])
})

test('an interrupted snapshot logs a warning, is never restored, and is removed by the next attempt', async () => {
  const bucket = new Bucket()
  const node = await bucket.node('a')
  await bucket.pass()
  node.values = [Buffer.alloc(PART_BYTES, 'x'), 'last']
  bucket.store.answersToLose = 1
  await assert.rejects(node.snapshots.writeNow(), /no snapshot could be written to archive cold/)
  assert.match(node.snapshots.warnings().join(), /lost its answer/)
  assert.deepEqual(await bucket.numbers('a'), [2, 1])
  assert.deepEqual((await bucket.choose()).newest?.visitor.all, ['first'])
  await bucket.pass()
  assert.deepEqual(node.snapshots.warnings(), [])
  assert.deepEqual(await bucket.numbers('a'), [3, 1])
  const { newest } = await bucket.choose()
  assert.equal(newest?.stored.parts.length, 2)
  assert.deepEqual(newest?.visitor.all, ['x'.repeat(20), 'last'])
})

test('a corrupt snapshot is skipped in favour of the previous one', async () => {
  const bucket = new Bucket()
  const node = await bucket.node('a')
  await node.snapshots.writeNow()
  node.values = ['second']
  await node.snapshots.writeNow()
  const bytes = [...bucket.store.objects.values()].at(-1) as Buffer
  bytes.write('S', bytes.indexOf('second'))
  const { newest, damage } = await bucket.choose()
  assert.deepEqual(newest?.visitor.all, ['first'])
  assert.match(damage.join(), /^a\/snapshots\/0+2-.* is corrupt/)
})

test("a restored cluster's snapshots are preferred unless the old cluster kept running, and neither deletes the other's", async () => {
  const bucket = new Bucket()
  await bucket.store.put('a-file-of-others', [Buffer.from('x')])
  const [old, restored] = [await bucket.node('a'), await bucket.node('b')]
  restored.values = ['of a']
  await old.snapshots.writeNow()
  for (let count = 0; count < 5; count++) {
    bucket.clock.nowMs++
    await restored.snapshots.writeNow()
  }
  assert.deepEqual(await bucket.numbers('a'), [1])
  assert.equal((await bucket.choose()).owner, 'b')
  bucket.clock.nowMs++
  await old.snapshots.writeNow()
  await assert.rejects(bucket.choose(), /name one with --cluster:\n {2}a: .*\n {2}b: /)
  assert.equal((await bucket.choose('a')).owner, 'a')
  await assert.rejects(bucket.choose('c'), /has no cluster c, but a, b/)
})

test('a snapshot that is due during a split follows it, without a warning', async () => {
  const bucket = new Bucket()
  bucket.splits.isSplitting = true
  const { snapshots } = await bucket.node('a')
  await bucket.pass(HOUR_MS)
  assert.deepEqual([await bucket.numbers('a'), snapshots.warnings()], [[], []])
  await assert.rejects(snapshots.writeNow(), /a split is in progress/)
  bucket.splits.isSplitting = false
  await bucket.pass()
  assert.deepEqual([await bucket.numbers('a'), snapshots.warnings(), bucket.splits.holds], [[1], [], 0])
})

test('a snapshot that a split has overlapped is never complete', async () => {
  const bucket = new Bucket()
  bucket.splits.hasOverlapped = true
  const node = await bucket.node('a')
  node.values = [Buffer.alloc(PART_BYTES), Buffer.alloc(PART_BYTES)]
  await assert.rejects(node.snapshots.writeNow(), /a split started/)
  const complete = (await listSnapshots(bucket.store, 'a')).filter(({ isComplete }) => isComplete)
  assert.deepEqual([complete, bucket.splits.holds], [[], 0])
})

test('a snapshot of a newer release is refused, not replaced by an older one', async () => {
  const bucket = new Bucket()
  await bucket.node('a')
  await bucket.pass()
  const name = { owner: 'a', number: 2, createdAtMs: bucket.clock.realtime(), stamp: 'ff' }
  await putSnapshot(bucket.store, name, Readable.from([Buffer.from(`RobustMQ backup ${THIS_RELEASE.backupVersion + 1}\n`)]))
  await assert.rejects(bucket.choose(), /made by a newer version/)
})

test('a part that breaks off is repeated, and the parts shrink after a failed snapshot', async () => {
  const bucket = new Bucket()
  const sizes: number[] = []
  bucket.store.putBytesMax = 3 << 20
  bucket.store.transmit = async (bytes, { onProgress }) => {
    sizes.push(bytes >> 20)
    onProgress?.()
  }
  const node = await bucket.node('a')
  node.values = Array.from({ length: 5 }, () => Buffer.alloc(1 << 20))
  await bucket.pass()
  await bucket.pass(MINUTE_MS)
  assert.deepEqual([sizes, await bucket.numbers('a')], [[4, 4, 4, 2, 2, 1], [1]])
})

test('the first snapshot warns of its secrets, unless the archive encrypts it', async () => {
  for (const isEncrypted of [false, true]) {
    const bucket = new Bucket()
    const { snapshots } = await bucket.node('a', isEncrypted)
    await snapshots.writeNow()
    await snapshots.writeNow()
    assert.equal(bucket.logged.filter((line) => line.includes('does not encrypt')).length, isEncrypted ? 0 : 1)
  }
})

test("an archive is the cluster's unless it may belong to one tenant", () => {
  const all = [
    { name: 'acme', knownArchives: ['shared', 'own', 'mixed'] },
    { name: 'acme', knownArchives: ['own'] },
    { name: 'beta', knownArchives: ['shared'] },
  ]
  const facts = { tenants: { isInUse: true, all: () => all }, isUsedByCluster: (name: string) => name === 'mixed' }
  assert.deepEqual(
    ['shared', 'mixed', 'own', 'unused'].map((name) => audienceOf(facts, { name })),
    ['cluster', 'cluster', 'tenant', 'unassigned'],
  )
  assert.equal(audienceOf(facts, { name: 'own', requestsSnapshots: true }), 'cluster')
  assert.equal(audienceOf({ ...facts, tenants: { isInUse: false, all: () => [] } }, { name: 'unused' }), 'cluster')
})
