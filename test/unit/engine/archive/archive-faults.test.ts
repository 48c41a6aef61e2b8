// SPDX-License-Identifier: Apache-2.0
// Archives that fail or lose replies or objects, also while disk space runs low.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { ERROR_CODES } from '#base/error-code'
import type { KvOperation } from '#base/port/kv'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { formatPackName } from '../../../../src/engine/archive/pack-name.ts'
import { ArchiveTable } from '../../../../src/engine/log/archived/archive-table.ts'
import type { ArchiveChange } from '../../../../src/engine/log/archived/series.ts'
import type { StripeMachine } from '../../../../src/engine/log/stripe-machine.ts'
import { ArchivingNode, OWNER, PLANT, SECOND } from './archiving-node.ts'

const SEGMENT = 2
const TOPICS = ['plant/1', 'plant/2']

test('lost answers and late puts leave one object for each pack', async () => {
  const one = await ArchivingNode.start([PLANT])
  one.cold.answersToLose = 2
  one.cold.putsToDelay = 2
  await one.write(SEGMENT, TOPICS, 30)
  await one.pass(30 * SECOND)
  one.cold.deliverLatePuts()
  assert.deepEqual([one.localBytes(SEGMENT), one.cold.packs.length], [0, one.archives.report()[0]?.packs])
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT))
})

test('an archive that hangs holds up no other', async () => {
  const one = await ArchivingNode.start([PLANT, { filter: 'office/#', archive: 'warm' }])
  const release = one.cold.hang()
  await one.write(SEGMENT, ['plant/1', 'office/1'], 60)
  assert.ok(one.warm.objects.size > 0)
  release()
})

test('orphans are deleted, except objects of other clusters and packs that their series may still adopt', async () => {
  const one = await ArchivingNode.start([PLANT])
  const name = (owner: string, log: number, from: number, series = 0): string =>
    formatPackName({ owner, tenant: DEFAULT_TENANT, log, series, from, to: from + 5, stamp: 'ab' })
  const kept = [name('other-1', SEGMENT, 0), name(OWNER, SEGMENT, 0, 1), name(OWNER, 77, 0), `${OWNER}/logs/notes.txt`]
  for (const planted of [...kept, name(OWNER, SEGMENT, 0)]) one.cold.objects.set(planted, Buffer.from('x'))
  await one.write(SEGMENT, TOPICS, 30)
  await one.pass(30 * SECOND)
  const planted = [...one.cold.objects].filter(([, bytes]) => bytes.length === 1).map(([name]) => name)
  assert.deepEqual(planted, kept)
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT))
})

test('removing a log deletes its packs', async () => {
  const one = await ArchivingNode.start([PLANT])
  const log = one.engine.defaultTenant.logOf('segment', 'plant/1', 'independent')
  await one.pass(SECOND)
  await one.write(log, ['plant/1'], 40)
  await one.pass(20 * SECOND)
  assert.deepEqual([one.localBytes(log), await one.read(log, ['#'])], [0, one.expected(log)])
  await one.during(one.engine.defaultTenant.removeTopic('segment', 'plant/1'))
  await one.pass(12 * SECOND)
  assert.equal(one.cold.packs.length, 0)
})

test('local copies stay while this node does not find their pack', async () => {
  const one = await ArchivingNode.start([PLANT])
  const put = one.cold.put.bind(one.cold)
  const elsewhere: Parameters<typeof put>[] = []
  one.cold.put = async (...call) => void elsewhere.push(call)
  await one.write(SEGMENT, TOPICS, 30)
  await one.pass(30 * SECOND)
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT))
  assert.match(one.engine.warnings().join(), /this node does not find it there/)
  for (const call of elsewhere) await put(...call)
  await one.pass(10 * SECOND)
  assert.deepEqual([one.localBytes(SEGMENT), one.engine.warnings()], [0, []])
})

test('expired local copies are deleted, even after their series is forgotten', async () => {
  const brief = { ...PLANT, keepLocal: SECOND, maxAge: 20 * SECOND }
  const one = await ArchivingNode.start([brief])
  // This node finds no pack, so it keeps its local copies while the series exists.
  one.cold.put = async () => {}
  await one.write(SEGMENT, TOPICS, 30)
  await one.pass(10 * SECOND)
  const { machine } = must(
    one.engine.machines().find(({ id }) => id === SEGMENT),
    'the log is there',
  )
  const { archive, end } = machine as StripeMachine
  // A leader that has deleted its local copies starts the next series after them.
  const definition = { archive: 'cold', rules: must(archive.get(0), 'a series is open').selection.rules, from: end }
  archive.apply(archive.index + 1, { kind: 'open', series: 1, definition }, [])
  await one.pass(SECOND)
  assert.ok(one.localBytes(SEGMENT) > 0)
  await one.pass(30 * SECOND)
  assert.deepEqual([archive.get(0), one.localBytes(SEGMENT)], [undefined, 0])
})

test('readers get an error naming a lost pack until the pack is abandoned', async () => {
  const one = await ArchivingNode.start([PLANT])
  await one.write(SEGMENT, TOPICS, 30)
  await one.pass(20 * SECOND)
  const [first = ''] = one.cold.objects.keys()
  one.cold.objects.delete(first)
  await one.restart()
  await assert.rejects(one.read(SEGMENT, ['#']), { code: ERROR_CODES.dataDamaged, message: new RegExp(first) })
  const lost = await one.during(one.engine.removeCorrupt(SEGMENT, 0, 60))
  assert.ok(lost > 0 && lost < 60)
  assert.deepEqual([await one.read(SEGMENT, ['#']), one.engine.warnings()], [one.expected(SEGMENT, '', lost), []])
})

test('low disk space loses no unread message: records are archived early, and then their local copies are deleted', async () => {
  const space = { freeBytes: 1 << 20, sizeBytes: 1 << 20 }
  const diskSpace = {
    disk: { space: async () => space },
    freeMinBytes: Number.POSITIVE_INFINITY,
    queueBytesMax: 0,
    reclaimLog: async () => {},
  }
  const one = await ArchivingNode.start([{ filter: 'plant/#', archive: 'cold' }], { diskSpace })
  one.engine.defaultTenant.setHoldSource(async (sink) => sink.behind('#', SEGMENT, 0))
  await one.write(SEGMENT, TOPICS, 3)
  one.cold.isDown = true
  space.freeBytes = space.sizeBytes / 5
  await one.pass(20 * SECOND)
  assert.ok(one.localBytes(SEGMENT) > 0)
  one.cold.isDown = false
  await one.pass(25 * SECOND)
  assert.deepEqual([one.localBytes(SEGMENT), one.engine.warnings()], [0, []])
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT))
})

test('the group accepts a pack only where its series ends, and replayed entries change nothing', () => {
  const facts = { oldestMs: 0, newestMs: 0, records: 1, bytes: 1, directoryBytes: 1, directoryCrc: 0 }
  const extend = (from: number, to: number): ArchiveChange => ({
    kind: 'extend',
    series: 0,
    from,
    to,
    pack: { name: 'p', from, to, ...facts },
  })
  const open: ArchiveChange = { kind: 'open', series: 0, definition: { archive: 'cold', rules: [], from: 0 } }
  const changes = [
    open,
    open,
    extend(0, 10),
    extend(0, 12),
    extend(12, 20),
    extend(10, 20),
    { kind: 'close', series: 0 } as const,
    extend(20, 30),
  ]
  const table = new ArchiveTable(SEGMENT)
  const operations: KvOperation[] = []
  const apply = (): boolean[] => changes.map((change, at) => table.apply(at + 1, change, operations))
  assert.deepEqual(apply(), [true, false, true, false, false, true, true, false])
  assert.deepEqual(
    apply(),
    changes.map(() => false),
  )
  assert.deepEqual([table.get(0)?.progress.packs, table.unarchivedFrom], [2, 0])
})

test('packs shrink until they cross a link that breaks during large uploads', async () => {
  const one = await ArchivingNode.start([PLANT])
  one.relocateCold(one.cold, { packBytes: 16 << 20 })
  one.cold.putBytesMax = 700_000
  for (let left = 20; left > 0; left--) await one.node.write(SEGMENT, [{ topic: 'plant/1', payload: 'x'.repeat(50_000) }])
  await one.pass(60 * SECOND)
  assert.deepEqual([one.archives.report()[0]?.records, one.archives.warnings()], [20, []])
})
