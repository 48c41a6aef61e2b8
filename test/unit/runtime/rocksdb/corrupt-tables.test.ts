// SPDX-License-Identifier: Apache-2.0
// Corruption of a table file under a running store, which the binding's iterators do not notice.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { isCorruptTable } from '#base/port/kv'
import { unpacedCursor } from '#base/port/scrub'
import type { RocksdbOptions } from '#runtime'
import { depth } from '../../../depth.ts'
import { ALL, flipBit, keyOf, openSample, ROWS, readAll, tablesIn, textsOf, writeSample } from './sample-store.ts'

const FLIPS = depth(25, 200)

function scratch(context: TestContext): string {
  const parent = mkdtempSync(join(tmpdir(), 'robustmq-kv-'))
  context.after(() => rmSync(parent, { recursive: true }))
  return join(parent, 'kv')
}

async function running(context: TestContext, options?: Partial<RocksdbOptions>) {
  const directory = scratch(context)
  const rows = await writeSample(directory)
  const kv = await openSample(directory, options)
  context.after(() => kv.close())
  return { directory, rows, kv, oldest: tablesIn(directory)[0] as string }
}

/** The first letter of a key in the middle of the table, which then sorts after all others. */
const middleKey = (bytes: Buffer): number => bytes.indexOf('key 107')

test(`E6: after each of ${FLIPS} bit flips, every scan is complete or fails, and the scrubber finds the flip`, async (context) => {
  const sample = scratch(context)
  await writeSample(sample)
  const outcomes: string[] = []
  while (outcomes.length < FLIPS) {
    const words = [fileURLToPath(new URL('./flip-bits.js', import.meta.url)), sample, `${outcomes.length}`, `${FLIPS}`]
    const { status, stdout, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8' })
    outcomes.push(...stdout.split('\n').slice(0, -1))
    if (status === 0) continue
    assert.match(stderr, /rocksdb.*Assertion/, `seed ${outcomes.length}: ${stderr}`)
    await assert.rejects(openSample(`${sample}.${outcomes.length}`), /is corrupt \(\d+\.sst: .*rejoin.*robustmq recover/)
    outcomes.push('aborted')
  }
  const count = (wanted: string): number => outcomes.filter((outcome) => outcome === wanted).length
  context.diagnostic(['served', 'partly served', 'refused', 'aborted'].map((outcome) => `${outcome}: ${count(outcome)}`).join(', '))
  assert.ok(count('partly served') > FLIPS / 3 && count('aborted') <= FLIPS / 25, outcomes.join())
})

test('E6: a scan of metadata that passes a corrupt block ends the process, but an export only fails', async (context) => {
  const crashes: Error[] = []
  const describeKey = (key: Buffer): string => `'${key}'`
  const { kv, oldest } = await running(context, { isolates: () => false, crash: (reason) => crashes.push(reason), describeKey })
  flipBit(oldest, middleKey, 4)
  await assert.rejects(readAll(kv.iterate(ALL)), isCorruptTable)
  assert.equal((await kv.scan({ gte: keyOf(1), lt: keyOf(4) })).length, 3)
  assert.equal(crashes.length, 0)
  await assert.rejects(kv.scan({ gte: keyOf(600), lt: keyOf(900) }), isCorruptTable)
  assert.match(String(crashes), /\d+\.sst: the block at byte \d+ .* from 'key 10[67]\d*' to 'key 107\d*'.*robustmq recover/)
  await kv.close()
})

test('L29: a scrub resumes at its cursor, which never passes a corrupt table', async (context) => {
  const { directory, kv } = await running(context)
  const [, second = '', third = ''] = tablesIn(directory)
  const cursor = unpacedCursor()
  assert.deepEqual(await kv.scrub(cursor), [])
  flipBit(second, () => 100)
  flipBit(third, () => 100)
  assert.deepEqual(await kv.scrub(cursor), [])
  cursor.position = 0
  for (let round = 0; round < 2; round++) assert.equal((await kv.scrub(cursor)).length, 2)
  await kv.close()
})

test('the store knows of a flaw that a scan or a lookup has met, until a whole scrub finds none', async (context) => {
  const { kv, oldest } = await running(context)
  const intact = readFileSync(oldest)
  const keys = Array.from({ length: ROWS }, (_, row) => keyOf(row))
  for (const read of [() => kv.getMany(keys), () => readAll(kv.iterate(ALL))]) {
    flipBit(oldest, middleKey, 4)
    await assert.rejects(read(), isCorruptTable)
    assert.match(String(kv.knownFlaw()), /\d+\.sst/)
    await kv.scrub({ ...unpacedCursor(), position: Number.MAX_SAFE_INTEGER })
    assert.ok(kv.knownFlaw())
    writeFileSync(oldest, intact, { flag: 'r+' })
    await kv.scrub(unpacedCursor())
    assert.equal(kv.knownFlaw(), undefined)
  }
  await kv.close()
})

test('a salvage has every row outside the corrupt block, as of its start, and leaves the store as it is', async (context) => {
  const { directory, rows, kv, oldest } = await running(context)
  flipBit(oldest, middleKey, 4)
  const corrupt = readFileSync(oldest)
  const recent = { key: keyOf(ROWS), value: Buffer.from('only in the write-ahead log') }
  await kv.write([recent], { sync: false })
  const salvage = kv.salvage(ALL)
  await kv.write([{ key: keyOf(ROWS + 1), value: Buffer.from('too late') }], { sync: false })
  const saved = new Set(textsOf(await readAll(salvage)))
  const lost = textsOf([...rows, recent]).filter((row) => !saved.delete(row))
  assert.deepEqual([...saved], [])
  assert.ok(lost.length > 0 && lost.length < 100 && lost.every((row) => /^key 10[67]/.test(row)), lost.join())
  assert.match(salvage.losses.join(), /^\d+\.sst: the block at byte \d+ does not match its checksum, which may affect everything from key/)
  assert.deepEqual(readFileSync(oldest), corrupt)
  assert.deepEqual(
    readdirSync(directory).filter((name) => name.startsWith('salvage')),
    [],
  )
  await kv.close()
})

test('a store with a corrupt index opens only to be salvaged, and then lacks that table', async (context) => {
  const directory = scratch(context)
  await writeSample(directory)
  flipBit(tablesIn(directory)[0] as string, ({ length }) => length - 1)
  await assert.rejects(openSample(directory), /the footer is corrupt/)
  const kv = await openSample(directory, { toleratesCorruption: true })
  context.after(() => kv.close())
  const salvage = kv.salvage(ALL)
  const expected = Array.from({ length: ROWS }, (_, row) => row).filter((row) => row % 3 === 0 && row % 5 !== 0)
  assert.deepEqual(
    (await readAll(salvage)).map(({ key }) => key),
    expected.map(keyOf),
  )
  assert.equal(salvage.losses.length, 1)
  await kv.close()
})
