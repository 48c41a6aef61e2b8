// SPDX-License-Identifier: Apache-2.0
// RocksDB on a completely full file system, with no disk alarm to pause writes first.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { NodeClock, NodeDisk, RocksdbKv } from '#runtime'
import { eventually } from '../eventually.ts'
import { SmallDisk } from './fault-disk.ts'

const MIB = 1024 * 1024
const ALL = { gte: Buffer.of(0), lt: Buffer.of(0xff) }
const pairOf = (number: number) => ({
  key: Buffer.of(1, number),
  value: createHash('shake256', { outputLength: 100_000 }).update(String(number)).digest(),
})

test('writes that hit a full disk complete when there is space; reads continue, and iterators keep their snapshot', async (context) => {
  const small = SmallDisk.mount(context, 64)
  if (small === undefined) return context.skip('mounting a file system takes root')
  const disk = await NodeDisk.open(small.directory)
  const freeBytes = async (): Promise<number> => (await disk.space()).freeBytes
  let isWaiting = false
  const untilEnough = async (): Promise<void> => {
    isWaiting = true
    await eventually(async () => assert.ok((await freeBytes()) > 4 * MIB))
    isWaiting = false
  }
  const options = {
    clock: new NodeClock(),
    logger: { log: () => {} },
    crash: assert.ifError,
    bufferBytes: MIB,
    space: { freeBytes, untilEnough },
  }
  let kv = await RocksdbKv.open(disk.fullPath('kv'), options)
  context.after(() => kv.close())
  const written = [pairOf(0), pairOf(1)]
  await kv.write(written, { sync: false })

  for (let round = 0; round < 3; round++) {
    const view = kv.iterate(ALL)
    assert.deepEqual(await view.next(1), written.slice(0, 1))
    small.fill()
    const added = Array.from({ length: 25 }, (_, at) => pairOf(written.length + at))
    let pending = added.length
    const writing = Promise.all(added.map((pair) => kv.write([pair], { sync: false }).finally(() => pending--)))
    await eventually(() => assert.ok(isWaiting))
    assert.deepEqual(await kv.get(pairOf(1).key), pairOf(1).value)
    small.clear()
    while (pending > 0) {
      const during = kv.iterate(ALL)
      const first = written.slice(0, 1)
      assert.deepEqual(await Promise.all([during.next(1), kv.scan({ ...ALL, limit: 1 })]), [first, first])
      await during.close()
    }
    await writing
    assert.deepEqual(await view.next(1000), written.slice(1))
    await view.close()
    written.push(...added)
  }

  await kv.close()
  kv = await RocksdbKv.open(disk.fullPath('kv'), options)
  assert.deepEqual(await kv.scan(ALL), written)
})
