// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { ERROR_CODES } from '#base/error-code'
import { parsePackName } from '../../../../src/engine/archive/pack-name.ts'
import { ArchivingNode, PLANT, SECOND } from './archiving-node.ts'

const SEGMENT = 2

/** A reader has failed at the first of the missing packs, and the node has had time to react. */
async function afterMissing(count: number | 'all', cluster: 'original' | 'restored') {
  const one = await ArchivingNode.start([PLANT])
  for (let pack = 0; pack < 5; pack++) {
    await one.write(SEGMENT, ['plant/1'], 2)
    await one.during(one.archives.packNow(10 * SECOND))
  }
  await one.pass(30 * SECOND)
  if (cluster === 'restored') one.root.restoreAs('plant-000000000002')
  await one.restart()
  const gone = count === 'all' ? [...one.cold.objects.keys()] : one.cold.packs.toSorted().slice(0, count)
  await one.cold.remove(gone)
  await assert.rejects(one.read(SEGMENT, ['#']), { code: ERROR_CODES.dataDamaged })
  await one.pass(5 * SECOND)
  return { one, end: () => must(parsePackName(gone.at(-1) ?? ''), 'a pack was removed').to }
}

test('a restored cluster skips the packs that the original has deleted', async () => {
  const { one, end } = await afterMissing(3, 'restored')
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT, '', end()))
  assert.deepEqual(one.archives.warnings(), [])
})

test('a restored cluster keeps its packs if the store has nothing of the original', async () => {
  const { one } = await afterMissing('all', 'restored')
  assert.equal(one.archives.report()[0]?.packs, 5)
})

test("a cluster's own missing packs stay listed until one command removes their whole range", async () => {
  const { one, end } = await afterMissing(3, 'original')
  assert.equal(await one.during(one.archives.removeCorrupt(SEGMENT, 0, end())), 6)
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT, '', end()))
})
