// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32c } from '#base/binary/crc32c'
import { isPlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import { readPackHead } from '../../../../../src/engine/archive/pack/pack-head.ts'
import type { LocatedPack } from '../../../../../src/engine/archive/pack/pack-reads.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { MemoryStore } from '../memory-store.ts'
import { newReader, putPack, randomBatches, readAll, recordsOf, sensorBatches } from './pack-samples.ts'

const SHAPE = { bandBytes: 1000, bandRecords: 2, columnCount: 2, columnBytesMin: 1 }
const sample = () => sensorBatches({ topics: 3, records: 4, payloadBytes: 3, batchRecords: 1 })

const failsWith =
  (code: ErrorCode, name = '') =>
  (error: unknown): boolean =>
    isPlatformError(error, code) && error.message.includes(name)

async function useEveryPiece(placed: LocatedPack): Promise<void> {
  const { reader } = newReader()
  const { name, bytes, oldestMs } = placed.pack
  await readAll(reader, placed, 'all')
  await reader.fetch(placed, [0, 1, 2, 3])
  for (const timeMs of [oldestMs + 1, oldestMs + 3]) await reader.positionAt(placed, timeMs)
  await readPackHead(placed.store, { name, bytes })
}

test('corruption of any byte of a pack is detected, and the error names the object', async () => {
  const store = new MemoryStore()
  const placed = await putPack(store, sample(), SHAPE)
  const { name, directoryBytes } = placed.pack
  const bytes = store.objects.get(name) as Buffer
  await useEveryPiece(placed)
  for (let at = 0; at < bytes.length; at++) {
    const good = bytes[at] as number
    bytes[at] = good ^ (1 << (at % 8))
    await assert.rejects(useEveryPiece(placed), failsWith(ERROR_CODES.dataDamaged, name), `byte ${at}`)
    if (at >= bytes.length - directoryBytes)
      await assert.rejects(newReader().reader.confirm(placed), failsWith(ERROR_CODES.dataDamaged, name))
    bytes[at] = good
  }
})

test('corrupt data is not cached: the read succeeds once the object is repaired', async () => {
  const store = new MemoryStore()
  const batches = randomBatches(new SimRandom(1), ['a', 'b'], 20)
  const placed = await putPack(store, batches)
  const good = store.objects.get(placed.pack.name) as Buffer
  const { reader } = newReader()
  store.objects.set(placed.pack.name, Buffer.from(good).fill(0xaa, 50, 60))
  await assert.rejects(readAll(reader, placed, 'all'), failsWith(ERROR_CODES.dataDamaged))
  store.objects.set(placed.pack.name, good)
  assert.deepEqual(recordsOf(await readAll(reader, placed, 'all')), recordsOf(batches))
})

test('confirm asks the archive although the pack is cached', async () => {
  const store = new MemoryStore()
  const placed = await putPack(store, sample())
  const { reader } = newReader()
  await readAll(reader, placed, 'all')
  await reader.confirm(placed)
  store.objects.clear()
  await assert.rejects(reader.confirm(placed), failsWith(ERROR_CODES.notFound))
})

test('reading the header fails for an object that is truncated at either end or is not a pack', async () => {
  const store = new MemoryStore()
  const { name } = (await putPack(store, sample())).pack
  const good = store.objects.get(name) as Buffer
  for (const bytes of [
    good.subarray(1),
    good.subarray(0, -1),
    good.subarray(-16),
    Buffer.alloc(0),
    Buffer.from('some other file, of text'),
  ]) {
    store.objects.set(name, bytes)
    await assert.rejects(readPackHead(store, { name, bytes: bytes.length }), failsWith(ERROR_CODES.dataDamaged, name))
  }
})

test('a pack of a later format is refused as such', async () => {
  const store = new MemoryStore()
  const { name, bytes, directoryBytes } = (await putPack(store, sample())).pack
  const object = store.objects.get(name) as Buffer
  object.writeUInt32BE(2, bytes - 12)
  object.writeUInt32BE(crc32c(object.subarray(-directoryBytes, -4)), bytes - 4)
  await assert.rejects(readPackHead(store, { name, bytes }), failsWith(ERROR_CODES.dataVersion, name))
})

/** `sample` packed with `SHAPE`. Never regenerate this fixture: archives keep packs for years. */
const FORMAT_1 = [
  'ABBwbGFudC8wL3NlbnNvci0wAAAAABcAAAABAAAAAAAAAAAAAAAAeHh4AgAAABcAAAABAAAAAwAAAAAAAAADeHh4ABBwbGFudC8wL3NlbnNvci0xAAAAABcAAAABAAAA',
  'AgAAAAAAAAACeHh4ABBwbGFudC8wL3NlbnNvci0yAgAAABcAAAABAAAAAQAAAAAAAAABeHh4AIKg1e3uZgSGoNXt7mYAAAIEBAICAXsiaGVhZCI6eyJsb2ciOjQsInNl',
  'cmllcyI6Miwic2VsZWN0aW9uIjp7InRvcGljcyI6WyJwbGFudC8jIl19LCJhZnRlciI6LTEsImZyb20iOjAsInRvIjo3fSwiZmFjdHMiOnsib2xkZXN0TXMiOjE3Njcy',
  'MjU2MDAwMDAsIm5ld2VzdE1zIjoxNzY3MjI1NjAwMDAzLCJyZWNvcmRzIjo0fX0CAIDQ6ra3M4HQ6ra3MwKC0Oq2tzOD0Oq2tzMDEiJwbGFudC8wL3NlbnNvci0wIhIi',
  'cGxhbnQvMC9zZW5zb3ItMCISInBsYW50LzAvc2Vuc29yLTEiEiJwbGFudC8wL3NlbnNvci0xIhIicGxhbnQvMC9zZW5zb3ItMiISInBsYW50LzAvc2Vuc29yLTIiCCAE',
  'ACAAAAABAQAQSAAAACIACQQIAkABBABAQQBEAAAABBL5JCs3GD/p5J8YfyriGxILT6g0ABjibW9+EhgfW8AYoq5p+gAH2Z6cDQfOi26rBKi47DYEqQSb1KMB+bH0SgAA',
  'AP8AAAABUk1RUH80bQ4=',
].join('')

test('a pack of format 1 is read', async () => {
  const store = new MemoryStore()
  const bytes = Buffer.from(FORMAT_1, 'base64')
  store.objects.set('old', bytes)
  const { head, facts } = await readPackHead(store, { name: 'old', bytes: bytes.length })
  const placed = { store, pack: { ...facts, name: 'old', from: head.from, to: head.to } }
  const records = recordsOf(sample())
  const { reader } = newReader()
  const topics = records.map(({ topic }) => topic)
  assert.deepEqual(recordsOf(await readAll(reader, placed, topics)), records)
  assert.deepEqual(recordsOf(await reader.fetch(placed, [1, 2])), records.slice(1, 3))
  assert.equal(await reader.positionAt(placed, facts.oldestMs + 2), 2)
})
