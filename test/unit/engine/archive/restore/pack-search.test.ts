// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KvOperation, KvPair } from '#base/port/kv'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { continuesPacks, RestoredLog, SnapshotLogs, searchPacks } from '#engine'
import { NodeClock } from '#runtime'
import { writePack } from '../../../../../src/engine/archive/pack/pack-writer.ts'
import { formatPackName } from '../../../../../src/engine/archive/pack-name.ts'
import { ArchiveTable } from '../../../../../src/engine/log/archived/archive-table.ts'
import type { Pack } from '../../../../../src/engine/log/archived/pack.ts'
import { MemoryStore } from '../memory-store.ts'

const LOG = 4
const RULES = [{ filter: 'plant/#', isTaken: true }]

/** The archive of a lost cluster, and what its last snapshot has of one log. */
class LostCluster {
  readonly store = new MemoryStore()
  readonly #table = new ArchiveTable(LOG)
  readonly #operations: KvOperation[] = []
  #stamp = 0

  /** The snapshot knows series 0. */
  open(archive = 'cold'): void {
    this.#table.apply(1, { kind: 'open', series: 0, definition: { archive, rules: RULES, from: 0 } }, this.#operations)
  }

  /** A pack with a record at each position of [from, to). */
  async put(
    from: number,
    to: number,
    { stamp = String(this.#stamp++), series = 0, log = LOG, after = from === 0 ? -1 : from } = {},
  ): Promise<Pack> {
    const builder = new RecordBatchBuilder()
    const fields = { count: to - from, newestMs: 1, producer: 9, producerEpoch: 0, firstSequence: 0 }
    builder.appendPacked(builder.topic('plant/a'), fields, Buffer.from('messages'), 0)
    const batch = builder.build()
    batch.stamp(from, 1000 + from, 1)
    const place = { log, series, from, to }
    const { parts, facts } = await writePack(new NodeClock(), { ...place, selection: RULES, after }, [batch])
    const name = formatPackName({ ...place, owner: 'old', tenant: DEFAULT_TENANT, stamp })
    await this.store.put(name, parts)
    return { ...facts, name, from, to }
  }

  /** Stores a pack and lists it in the snapshot. */
  async putListed(from: number, to: number): Promise<Pack> {
    const pack = await this.put(from, to)
    assert.ok(this.#table.apply(this.#table.index + 1, { kind: 'extend', series: 0, from, to, pack }, this.#operations))
    return pack
  }

  /** `end`: the log's end at the snapshot. Reads the restored state back as a node and its next snapshot would. */
  async restore(end: number) {
    const known = read(this.#operations as readonly KvPair[])
    known.of(LOG).end = end
    const found = await searchPacks(known, {
      archives: [{ name: 'cold', store: this.store }],
      owner: 'old',
      hasLog: (log) => log === LOG,
      holdsQueues: () => false,
    })
    const restored = new RestoredLog(known.of(LOG))
    const next = read([...restored.pages()].flat())
    const again = next.of(LOG)
    const series = [...again.series.values()]
    const packs = series.flatMap((one) => one.packs.map(({ from, to }) => `${from}-${to}`))
    return { ...found, restored, next, end: again.end, nextSeries: again.nextSeries, progress: series.map((one) => one.progress), packs }
  }
}

function read(pairs: readonly KvPair[]): SnapshotLogs {
  const known = new SnapshotLogs()
  const last = new Map(pairs.map((pair) => [pair.key.toString('hex'), pair]))
  for (const pair of [...last.values()].sort((a, b) => a.key.compare(b.key))) known.take(pair)
  return known
}

test('packs newer than the snapshot are adopted, except orphans, and the log starts after the last one', async () => {
  const lostCluster = new LostCluster()
  lostCluster.open()
  await lostCluster.putListed(0, 10)
  await lostCluster.put(0, 14)
  await lostCluster.put(10, 20)
  await lostCluster.put(10, 25)
  await lostCluster.put(28, 30, { after: 20 })
  const { packs, losses, end, later, restored } = await lostCluster.restore(15)
  assert.deepEqual(packs, ['0-10', '10-20', '28-30'])
  assert.deepEqual([losses, restored.unpacked, end, later, restored.records], [[], [], 30, 2, 22])
})

test('the newest rewrite of a pack stands in for it, whether the snapshot lists the pack or not', async () => {
  const lostCluster = new LostCluster()
  lostCluster.open()
  await lostCluster.store.remove([(await lostCluster.putListed(0, 10)).name])
  const newest: Pack[] = []
  for (const from of [0, 10]) {
    await lostCluster.put(from, from + 10, { stamp: 'ffffffffffff1' })
    newest.push(await lostCluster.put(from, from + 10, { stamp: 'aaaaaaaaaaaa2' }))
  }
  const { next, losses } = await lostCluster.restore(20)
  assert.deepEqual([next.of(LOG).series.get(0)?.packs, losses], [newest, []])
})

test('unarchived ranges are reported, and the series continues after them', async () => {
  const lostCluster = new LostCluster()
  lostCluster.open()
  await lostCluster.putListed(0, 10)
  const { restored, end, progress } = await lostCluster.restore(17)
  assert.deepEqual(restored.unpacked, [{ archive: 'cold', from: 10, to: 17 }])
  assert.deepEqual([end, progress[0]?.end, progress[0]?.packedTo, progress[0]?.isOpen], [17, 17, 10, true])
})

test('missing or corrupt packs are delisted and reported, and an orphan fills what it can of the gap', async () => {
  const lostCluster = new LostCluster()
  lostCluster.open()
  const absent = [await lostCluster.putListed(0, 5), await lostCluster.putListed(5, 10)]
  await lostCluster.putListed(10, 20)
  absent.push(await lostCluster.put(20, 30))
  await lostCluster.put(20, 35)
  await lostCluster.put(30, 40)
  absent.push(await lostCluster.put(40, 50))
  await lostCluster.put(50, 60)
  lostCluster.store.objects.get((await lostCluster.put(60, 70)).name)?.fill(0)
  for (const { name } of absent) lostCluster.store.objects.delete(name)
  const { packs, losses, end, progress } = await lostCluster.restore(20)
  assert.deepEqual(packs, ['10-20', '20-30', '30-40', '50-60'])
  assert.deepEqual(
    losses.map((loss) => (loss.kind === 'gone' ? `${loss.from}-${loss.to}` : loss.kind)),
    ['0-10', '40-50', '60-70', 'damaged'],
  )
  assert.deepEqual([end, progress[0]?.start, progress[0]?.packs], [70, 10, 4])
})

test('a series newer than the snapshot closes the previous one, and a newer log is reported', async () => {
  const lostCluster = new LostCluster()
  lostCluster.open()
  await lostCluster.putListed(0, 10)
  await lostCluster.put(8, 20, { series: 2, after: -1 })
  await lostCluster.put(0, 5, { log: 99 })
  const { packs, progress, nextSeries, losses } = await lostCluster.restore(10)
  assert.deepEqual(packs, ['0-10', '8-20'])
  assert.deepEqual(
    progress.map(({ isOpen, end }) => [isOpen, end]),
    [
      [false, 10],
      [true, 20],
    ],
  )
  assert.equal(nextSeries, 3)
  assert.deepEqual(losses, [{ kind: 'unknown-log', archive: 'cold', log: 99, packs: 1, filters: ['plant/#'] }])
})

test('packs in an archive that the configuration lacks stay listed', async () => {
  const lostCluster = new LostCluster()
  lostCluster.open('other')
  await lostCluster.putListed(0, 10)
  lostCluster.store.objects.clear()
  const { packs, losses } = await lostCluster.restore(10)
  assert.deepEqual([packs, losses], [['0-10'], [{ kind: 'no-archive', archive: 'other' }]])
})

test("a restored cluster continues the old cluster's archive only if that cluster has written no further packs", async () => {
  const lostCluster = new LostCluster()
  lostCluster.open()
  await lostCluster.putListed(0, 10)
  await lostCluster.put(10, 20)
  const { next } = await lostCluster.restore(10)
  const continues = (owner: string): Promise<boolean> => continuesPacks(next, [{ name: 'cold', store: lostCluster.store }], owner)
  assert.deepEqual([await continues('old'), await continues('other')], [true, false])
  await lostCluster.put(20, 30)
  assert.equal(await continues('old'), false)
})

test('an archive failure aborts the search, and is not mistaken for an empty archive', async () => {
  const lostCluster = new LostCluster()
  lostCluster.open()
  await lostCluster.putListed(0, 10)
  lostCluster.store.isDown = true
  await assert.rejects(lostCluster.restore(10), /is down/)
})
