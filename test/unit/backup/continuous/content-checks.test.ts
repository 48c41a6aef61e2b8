// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ObjectFlaw } from '#contract/client/object-flaw'
import { WEEK_MS } from '#contract/client/weekly-reads'
import { BackupObjects, baseIdOf } from '../../../../src/backup/continuous/object-names.ts'
import { BackupListing } from '../../../../src/backup/continuous/verify/backup-listing.ts'
import { ContentChecks, type VerifiedState } from '../../../../src/backup/continuous/verify/content-checks.ts'
import { encodeRecords } from '../../../../src/backup/group/group-records.ts'
import { partName } from '../../../../src/backup/stored-parts.ts'
import { MemoryStore } from '../../engine/archive/memory-store.ts'
import { ManualClock } from '../../engine/engine-node.ts'

const HOUR_MS = 3_600_000
const ROUND = { isUrgent: false, isNeeded: () => true, isStoreUp: async () => true, onManifest: async () => {} }

/** The base has a part for each chunk, so every other part ends with the header of a record. */
async function storeWith(entryObjects: number) {
  const store = new MemoryStore()
  const objects = new BackupObjects(store, 'plant')
  const chunks: Buffer[] = []
  for await (const chunk of encodeRecords(['a', 'bc'].map((text) => ({ kind: 'pairs', bytes: Buffer.from(text) })))) chunks.push(chunk)
  for (let number = 0; number < entryObjects; number++) await store.put(objects.entries(number, 'ab'), chunks)
  const folder = objects.baseFolder(baseIdOf(1, 1, 'ab'))
  for (const [at, chunk] of chunks.entries()) await store.put(partName(folder, at, at === chunks.length - 1), [chunk])
  return { store, objects }
}

/** Each round is that of a new writer, which has only the stored state. `savingMs` is its time to save up for reads. */
async function runRounds(objects: BackupObjects, count: number, savingMs: number, isUrgent = false) {
  const [clock, flaws, round] = [new ManualClock(), new Map<string, ObjectFlaw>(), { ...ROUND, isUrgent }]
  let state: VerifiedState = { toMs: clock.nowMs }
  for (let left = count; left > 0; left--) {
    clock.nowMs += HOUR_MS - savingMs
    const checks = new ContentChecks(clock, objects.store, flaws, state)
    clock.nowMs += savingMs
    await checks.select(new BackupListing(objects, flaws).units(), round)
    if (await checks.run(round)) state = checks.state
  }
  return flaws
}

const readCounts = (store: MemoryStore): ReadonlySet<number> =>
  new Set(Array.from(store.objects.keys(), (name) => store.reads.filter((read) => read.name === name).length))

test('every object is read once a week, although the writer changes every hour', async () => {
  const { store, objects } = await storeWith(50)
  assert.deepEqual(await runRounds(objects, (2 * WEEK_MS) / HOUR_MS, HOUR_MS), new Map())
  assert.deepEqual(readCounts(store), new Set([2]))
})

test('a base that the pace interrupts is continued by the next writer', async () => {
  const { store, objects } = await storeWith(0)
  assert.deepEqual(await runRounds(objects, WEEK_MS / HOUR_MS + store.objects.size, 1), new Map())
  assert.deepEqual(readCounts(store), new Set([1]))
})

test('a flipped bit is found in every byte of every part', async () => {
  const { store, objects } = await storeWith(1)
  for (const [name, bytes] of store.objects)
    for (let at = 0; at < bytes.length; at++) {
      bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at)
      assert.deepEqual([...(await runRounds(objects, 1, 0, true)).values()], ['corrupt'], `${name} ${at}`)
      bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at)
    }
})
