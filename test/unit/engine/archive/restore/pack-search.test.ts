// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KvOperation, KvPair } from '#base/port/kv'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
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
class Remains {
  readonly store = new MemoryStore()
  readonly #table = new ArchiveTable(LOG)
  readonly #operations: KvOperation[] = []
  #stamp = 0

  /** The snapshot knows series 0. */
  open(archive = 'cold'): void {
    this.#table.apply(1, { kind: 'open', series: 0, definition: { archive, rules: RULES, from: 0 } }, this.#operations)
  }

  /** A pack with a record at each position of [from, to). */
  async put(from: number, to: number, { series = 0, log = LOG, after = from === 0 ? -1 : from } = {}): Promise<Pack> {
    const builder = new RecordBatchBuilder()
    const fields = { count: to - from, newestMs: 1, producer: 9, producerEpoch: 0, firstSequence: 0 }
    builder.appendPacked(builder.topic('plant/a'), fields, Buffer.from('messages'), 0)
    const batch = builder.build()
    batch.stamp(from, 1000 + from, 1)
    const place = { log, series, from, to }
    const { parts, facts } = await writePack(new NodeClock(), { ...place, selection: RULES, after }, [batch])
    const name = formatPackName({ ...place, owner: 'old', stamp: String(this.#stamp++) })
    await this.store.put(name, parts)
    return { ...facts, name, from, to }
  }

  /** The same, and the snapshot lists it. */
  async putListed(from: number, to: number): Promise<Pack> {
    const pack = await this.put(from, to)
    assert.ok(this.#table.apply(this.#table.index + 1, { kind: 'extend', series: 0, from, to, pack }, this.#operations))
    return pack
  }

  /** `end`: of the log at the snapshot. What is restored is read back as a node and its next snapshot would. */
  async restore(end: number) {
    const known = read(this.#operations as readonly KvPair[])
    known.of(LOG).end = end
    const found = await searchPacks(known, { archives: [{ name: 'cold', store: this.store }], owner: 'old', hasLog: (log) => log === LOG })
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

test('packs made after the snapshot are taken, orphans among them are not, and the log begins behind the last', async () => {
  const remains = new Remains()
  remains.open()
  await remains.putListed(0, 10)
  await remains.put(0, 14)
  await remains.put(10, 20)
  await remains.put(10, 25)
  await remains.put(28, 30, { after: 20 })
  const { packs, losses, end, later, restored } = await remains.restore(15)
  assert.deepEqual(packs, ['0-10', '10-20', '28-30'])
  assert.deepEqual([losses, restored.unpacked, end, later, restored.records], [[], [], 30, 2, 22])
})

test('what was not packed is named, and the series goes on behind it', async () => {
  const remains = new Remains()
  remains.open()
  await remains.putListed(0, 10)
  const { restored, end, progress } = await remains.restore(17)
  assert.deepEqual(restored.unpacked, [{ archive: 'cold', from: 10, to: 17 }])
  assert.deepEqual([end, progress[0]?.end, progress[0]?.packedTo, progress[0]?.isOpen], [17, 17, 10, true])
})

test('packs that are absent or damaged are struck out and named; an orphan fills what it can', async () => {
  const remains = new Remains()
  remains.open()
  const absent = [await remains.putListed(0, 5), await remains.putListed(5, 10)]
  await remains.putListed(10, 20)
  absent.push(await remains.put(20, 30))
  await remains.put(20, 35)
  await remains.put(30, 40)
  absent.push(await remains.put(40, 50))
  await remains.put(50, 60)
  remains.store.objects.get((await remains.put(60, 70)).name)?.fill(0)
  for (const { name } of absent) remains.store.objects.delete(name)
  const { packs, losses, end, progress } = await remains.restore(20)
  assert.deepEqual(packs, ['10-20', '20-30', '30-40', '50-60'])
  assert.deepEqual(
    losses.map((loss) => (loss.kind === 'gone' ? `${loss.from}-${loss.to}` : loss.kind)),
    ['0-10', '40-50', '60-70', 'damaged'],
  )
  assert.deepEqual([end, progress[0]?.start, progress[0]?.packs], [70, 10, 4])
})

test('a series that began after the snapshot closes the one before; a log that began after it is named', async () => {
  const remains = new Remains()
  remains.open()
  await remains.putListed(0, 10)
  await remains.put(8, 20, { series: 2, after: -1 })
  await remains.put(0, 5, { log: 99 })
  const { packs, progress, nextSeries, losses } = await remains.restore(10)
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
  const remains = new Remains()
  remains.open('other')
  await remains.putListed(0, 10)
  remains.store.objects.clear()
  const { packs, losses } = await remains.restore(10)
  assert.deepEqual([packs, losses], [['0-10'], [{ kind: 'no-archive', archive: 'other' }]])
})

test('a restored cluster continues the old one only while that has packed nothing more', async () => {
  const remains = new Remains()
  remains.open()
  await remains.putListed(0, 10)
  await remains.put(10, 20)
  const { next } = await remains.restore(10)
  const continues = (owner: string): Promise<boolean> => continuesPacks(next, [{ name: 'cold', store: remains.store }], owner)
  assert.deepEqual([await continues('old'), await continues('other')], [true, false])
  await remains.put(20, 30)
  assert.equal(await continues('old'), false)
})

test('an archive that fails ends the search, and is not taken for empty', async () => {
  const remains = new Remains()
  remains.open()
  await remains.putListed(0, 10)
  remains.store.isDown = true
  await assert.rejects(remains.restore(10), /is down/)
})
