// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { originPairs, type PackedMarks, PackReader, readPackedMarks, SnapshotLogs, searchPacks } from '#engine'
import { NodeClock } from '#runtime'
import { SILENT } from '../../../../../roles/wiring/silent-logger.ts'
import { NO_METRICS } from '../../../../../roles/wiring/tenant-ports.ts'
import { writePack } from '../../../../../src/engine/archive/pack/pack-writer.ts'
import { formatPackName } from '../../../../../src/engine/archive/pack-name.ts'
import { OriginTable } from '../../../../../src/engine/log/state/origin-table.ts'
import { batchOf } from '../../engine-node.ts'
import { MemoryStore } from '../memory-store.ts'

const [LOG, PUBLISHER] = [4, 9]
const clock = new NodeClock()
const markAt = (position: number) => ({ origin: 5, position, index: 0, floor: position })

/** One pack for each output of the inputs 1, 3, 5 and 7. The outputs of the others went to an unarchived topic. */
async function marksWithin(scannedBytes: number, listedMarks: number): Promise<PackedMarks> {
  const store = new MemoryStore()
  for (const [from, input] of [1, 3, 5, 7].entries()) {
    const batch = batchOf([{ topic: 'plant/a', publisher: PUBLISHER, mark: markAt(input) }])
    batch.stamp(from, 1000 + input, 1)
    const place = { log: LOG, series: 0, from, to: from + 1 }
    const { parts } = await writePack(clock, { ...place, selection: [], after: from || -1 }, [batch])
    await store.put(formatPackName({ ...place, owner: 'old', tenant: DEFAULT_TENANT, stamp: 'ab' }), parts)
  }
  const [known, archives] = [new SnapshotLogs(), [{ name: 'cold', store }]]
  await searchPacks(known, { archives, owner: 'old', hasLog: () => true, holdsQueues: () => false })
  const reader = new PackReader({ clock, disk: undefined, logger: SILENT, metrics: NO_METRICS }, () => 0)
  return await readPackedMarks(reader, archives, known.of(LOG), { scannedBytes, listedMarks }).finally(() => reader.stop())
}

function droppedInputs(own: PackedMarks, ...ancestors: readonly PackedMarks[]): readonly number[] {
  const table = new OriginTable(LOG)
  table.load(originPairs(LOG, own, ancestors).map((pair) => table.decodeRow(pair)))
  return [0, 1, 2, 3, 4, 5, 6, 7, 8].filter((input) => table.marks.has(PUBLISHER, markAt(input)))
}

test('a restored log drops exactly the outputs that its packs have', async () => {
  const marks = await marksWithin(1e6, 10)
  assert.deepEqual([droppedInputs(marks), marks.unreadUntilMs], [[1, 3, 5, 7], undefined])
})

test('older marks count by their floors, which a stripe does not inherit', async () => {
  const marks = await marksWithin(1e6, 2)
  assert.deepEqual(droppedInputs(marks), [0, 1, 2, 3, 5, 7])
  assert.deepEqual(droppedInputs(await marksWithin(0, 0), marks), [5, 7])
})

test('packs that were not read are reported, and the oldest mark that was read stands in for theirs', async () => {
  const marks = await marksWithin(1, 10)
  assert.deepEqual([droppedInputs(marks), marks.unreadUntilMs], [[0, 1, 2, 3, 4, 5, 6, 7], 1005])
})
