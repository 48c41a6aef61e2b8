// SPDX-License-Identifier: Apache-2.0
// Entries written ahead during a sync: their placement, and their state after an overwrite or a power loss.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { FileLogStore, type GroupWrite } from '#raft'
import { type DiskOperation, SimDisk } from '../../../../sim/port/disk.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { dumpStore, entries, entry, hardState, LogModel, start } from '../log-model.ts'
import { ManualClock } from '../manual-clock.ts'

const FIRST: GroupWrite = { group: 1, entries: entries(1, 2, 1), hardState: hardState(1, 1, 0), start: start(0, 0) }
const ofGroup = (from: number, to: number, term = 1): GroupWrite => ({ group: 1, entries: entries(from, to, term) })

function dumpOf(...writes: readonly GroupWrite[]): string {
  const model = new LogModel()
  model.write(writes)
  return model.dump()
}

async function recovered(disk: SimDisk): Promise<string> {
  const store = new FileLogStore(disk, new ManualClock(), { directory: 'wal' })
  return dumpStore(store, await store.open())
}

/** A store whose first write is in its sync until `finish` is called. */
async function syncing(segmentBytes = 1 << 20) {
  const operations: DiskOperation[] = []
  let gate: Promise<void> | undefined
  let open = (): void => {}
  const delay = (operation: DiskOperation): Promise<void> | undefined => {
    if (operation === 'write' || operation === 'sync') operations.push(operation)
    return operation === 'sync' ? gate : undefined
  }
  const disk = new SimDisk({ delay })
  const store = new FileLogStore(disk, new ManualClock(), { directory: 'wal', segmentBytes })
  await store.open()
  gate = new Promise((resolve) => {
    open = resolve
  })
  const first = store.write([FIRST], { sync: true })
  await turn()
  operations.length = 0
  const offer = async (write: GroupWrite): Promise<void> => {
    store.writeAhead([write])
    await turn()
  }
  const finish = (): Promise<void> => {
    open()
    return first
  }
  const durable = (): Promise<string> => recovered(disk.clone({}).crash(new SimRandom(1), 'none'))
  return { disk, store, operations, offer, finish, durable }
}

it('each entry is written once, and the write that has only such entries is a sync', async () => {
  const { store, operations, offer, finish, durable } = await syncing()
  await offer(ofGroup(3, 4))
  await offer(ofGroup(3, 4))
  await offer(ofGroup(3, 6))
  assert.deepEqual(operations.splice(0), ['write', 'write'])
  await finish()
  assert.equal(await durable(), dumpOf(FIRST))
  await store.write([ofGroup(3, 6)], { sync: true })
  assert.deepEqual(operations, ['sync'])
  assert.equal(await durable(), dumpOf(FIRST, ofGroup(3, 6)))
  assert.deepEqual(await store.read(1, 1, 7, 1000), entries(1, 6, 1))
})

for (const [what, next] of [
  ['more entries', ofGroup(3, 8)],
  ['a hard state', { ...ofGroup(3, 6), hardState: hardState(2, 3, 2) }],
  ['the same indexes from another leader', ofGroup(3, 6, 2)],
  ['fewer entries, the last from another leader', { group: 1, entries: [...entries(3, 4, 1), ...entries(5, 5, 2)] }],
  ['a later start', { ...ofGroup(3, 6), start: start(2, 1) }],
  ['a snapshot', { ...ofGroup(6, 6, 3), start: start(5, 3) }],
  ['the end of the group', { group: 1, entries: [], dropped: true }],
] as const)
  it(`the next write brings ${what}: the log is as if nothing had been written ahead`, async () => {
    const { store, offer, finish, durable } = await syncing()
    await offer(ofGroup(3, 6))
    await finish()
    await store.write([next], { sync: true })
    assert.equal(await durable(), dumpOf(FIRST, next))
  })

it('an offer between two writes undoes nothing of the second', async () => {
  const { store, offer, finish, durable } = await syncing()
  await finish()
  await offer(ofGroup(3, 4))
  await store.write([ofGroup(3, 6)], { sync: true })
  await store.write([], { sync: true })
  assert.equal(await durable(), dumpOf(FIRST, ofGroup(3, 6)))
})

it('entries that do not fit into the file wait for their write', async () => {
  const { store, operations, offer, finish, durable } = await syncing(400)
  await offer(ofGroup(3, 9))
  assert.deepEqual(operations, [])
  await finish()
  await store.write([ofGroup(3, 9)], { sync: true })
  assert.equal(await durable(), dumpOf(FIRST, ofGroup(3, 9)))
})

it('R45 a power loss during the sync leaves a prefix of whole frames', async () => {
  const { disk, offer } = await syncing()
  // Frames reach the disk in any order. A sector that two frames share goes with the later one.
  const third = { group: 1, entries: [entry(3, 1, Buffer.alloc(5000, 3))] }
  const fourth = { group: 1, entries: [...third.entries, entry(4, 1, Buffer.alloc(5000, 4))] }
  await offer(third)
  await offer(fourth)
  const found = new Set<string>()
  for (let kept = 0; kept < 2 ** disk.unsyncedChanges; kept++)
    found.add(await recovered(disk.clone({}).crashKeeping((change) => (kept & (1 << change)) !== 0)))
  assert.deepEqual(found, new Set(['', dumpOf(FIRST), dumpOf(FIRST, fourth)]))
})

it('R48 when entries could not be written ahead, their write fails', async () => {
  const { disk, store, offer, finish } = await syncing()
  disk.fail('write')
  await offer(ofGroup(3, 4))
  await finish()
  await assert.rejects(store.write([ofGroup(3, 4)], { sync: true }), /simulated failure of write/)
})
