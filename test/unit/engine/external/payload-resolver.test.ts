// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CACHE_IDLE_MS } from '#base/collection/idle-keys'
import { ERROR_CODES } from '#base/error-code'
import type { Archive } from '#contract/client/pack-store'
import { externalPayloadsOf, intakeNameOf, withPointers } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { PayloadResolver } from '../../../../src/engine/external/payload-resolver.ts'
import { ReadDeadlines } from '../../../../src/engine/external/read-deadlines.ts'
import { WaitingBatches } from '../../../../src/engine/interest/waiting-batches.ts'
import { MemoryStore } from '../archive/memory-store.ts'
import { batchOf, ManualClock, recordsOf, settled } from '../engine-node.ts'

const KIB = 1024

const textsIn = (batches: readonly (RecordBatch | undefined)[]): string[] =>
  recordsOf(batches.flatMap((batch) => batch ?? [])).map(({ payload }) => payload)

function setUp(cacheBytes?: number) {
  const [store, clock] = [new MemoryStore(), new ManualClock()]
  const logger = { log: () => {}, scope: () => logger }
  const metrics = { counter: () => ({ add: () => {} }), gauge: () => {}, histogram: () => ({ observe: () => {} }) }
  const ports = { clock, logger, metrics, probe: { reached: () => {}, fault: () => false }, crash: assert.ifError }
  const archive = { name: 'lake', store } as Partial<Archive> as Archive
  const resolver = new PayloadResolver(ports, { withId: () => archive, verified: async () => archive }, cacheBytes)
  let position = 0
  /** Stores one object with a batch for each text. */
  const upload = (...texts: readonly string[]) => {
    const object = {
      archive: 1,
      owner: 'ab'.repeat(6),
      tenant: DEFAULT_TENANT,
      epoch: 1,
      stamp: String(store.objects.size).padStart(20, '0'),
    }
    const plain = texts.map((payload) => batchOf([{ topic: 't', payload }]))
    const bytes = Buffer.concat(plain.flatMap(externalPayloadsOf))
    const batches = plain.map((batch, at) => withPointers(batch, object, texts.slice(0, at).join('').length))
    for (const batch of batches) batch.stamp(position++, 0, 1)
    store.objects.set(intakeNameOf(object), bytes)
    return { object, bytes, batches, name: intakeNameOf(object) }
  }
  return { store, clock, ports, resolver, upload, ranges: () => store.reads.map(({ offset, length }) => [offset, length]) }
}

test('readers of one object share a request, which skips only large gaps', async () => {
  const { resolver, upload, ranges } = setUp()
  const { batches } = upload('aa', 'gap', 'bb', 'x'.repeat(512 * KIB), 'cc')
  const read = (at: number) => resolver.resolve(batches.slice(at, at + 1))
  assert.deepEqual(textsIn((await Promise.all([read(4), read(0), read(2), read(0)])).flat()), ['cc', 'aa', 'bb', 'aa'])
  assert.deepEqual(textsIn(batches.map((batch) => resolver.cached(batch))), ['aa', 'gap', 'bb', 'cc'])
  assert.deepEqual(ranges(), [
    [0, 7],
    [7 + 512 * KIB, 2],
  ])
})

test('the ranges that are wanted during a request form the next, without those that it brought', async () => {
  const { store, resolver, upload, ranges } = setUp()
  const { batches } = upload('aa', 'bb', 'cc')
  const release = store.hang()
  const first = resolver.resolve(batches.slice(0, 1))
  await settled()
  const later = batches.map((batch) => resolver.resolve([batch]))
  release()
  assert.deepEqual(textsIn((await Promise.all([first, ...later])).flat()), ['aa', 'aa', 'bb', 'cc'])
  assert.deepEqual(ranges(), [
    [0, 2],
    [2, 4],
  ])
})

test('the cache keeps the recently used objects, and a read may exceed it', async () => {
  const { store, resolver, upload } = setUp(5 * KIB)
  const texts = [...'abc'].map((letter) => letter.repeat(2 * KIB))
  const objects = texts.map((text) => upload(text))
  for (const { object, bytes } of objects) resolver.remember(object, bytes)
  const batches = objects.flatMap((one) => one.batches)
  assert.deepEqual(textsIn(batches.map((batch) => resolver.cached(batch))), texts.slice(1))
  const large = 'z'.repeat(20 * KIB)
  assert.deepEqual(textsIn(await resolver.resolve([...batches, ...upload(large).batches])), [...texts, large])
  assert.equal(store.reads.length, 2)
})

test('a flipped, truncated or missing object is corruption, and is read again once it is back', async () => {
  const { store, resolver, upload } = setUp()
  const { name, bytes, batches } = upload('payload')
  for (const broken of [Buffer.from('pAyload'), Buffer.from('pay'), undefined]) {
    if (broken === undefined) store.objects.delete(name)
    else store.objects.set(name, broken)
    await assert.rejects(resolver.resolve(batches), { code: ERROR_CODES.dataDamaged })
  }
  store.objects.set(name, bytes)
  assert.deepEqual(textsIn(await resolver.resolve(batches)), ['payload'])
})

test("a client's read gives up on a slow archive, soon once that is known, and its retry gets the late answer", async () => {
  const { store, clock, resolver, upload } = setUp()
  const { batches } = upload('slow')
  const deadlines = new ReadDeadlines(clock)
  const read = () => deadlines.run('lake', (signal) => resolver.resolve(batches, signal))
  const release = store.hang()
  for (const waitMs of [5_000, 100]) {
    const refused = assert.rejects(read(), { code: ERROR_CODES.notReady })
    await clock.pass(waitMs)
    await refused
  }
  release()
  await settled()
  assert.deepEqual(textsIn(await read()), ['slow'])
  assert.equal(store.reads.length, 1)
  const patient = deadlines.run('lake', () => new Promise((resolve) => clock.after(4_000, () => resolve('in time'))))
  await clock.pass(1_000)
  await clock.pass(3_000)
  assert.equal(await patient, 'in time')
})

test('stopping ends the reads that wait for the archive', async () => {
  const { store, resolver, upload } = setUp()
  store.hang()
  const reading = resolver.resolve(upload('never').batches)
  resolver.stop()
  await assert.rejects(reading, { code: ERROR_CODES.stopping })
})

test('live batches wait within a budget, beyond which subscribers read the log from the first of them', async () => {
  const { store, clock, ports, resolver, upload } = setUp()
  const events: string[] = []
  const sink = {
    deliver: (log: number, batch: RecordBatch) => void events.push(`${log}: ${textsIn([batch])}`),
    skip: (log: number, from: number) => void events.push(`${log}: read from ${from}`),
  }
  const waiting = new WaitingBatches(ports, resolver, sink, 2 * KIB)
  store.isDown = true
  for (const [at, batch] of upload('a', 'b', 'c', 'd', 'e').batches.entries()) waiting.add(at === 0 ? 1 : 2, batch)
  await settled()
  assert.deepEqual([waiting.liveEnd(1), waiting.liveEnd(2)], [0, 4])
  store.isDown = false
  await clock.pass(1_000)
  assert.deepEqual(events, ['2: read from 1', '1: a', '2: e'])
  assert.deepEqual([waiting.has(1), waiting.has(2)], [false, false])
})

test('unused payloads leave the cache, and are read from the store again', async () => {
  const { resolver, clock, upload } = setUp()
  const [hot, cold] = [upload('hot'), upload('cold')]
  for (const { object, bytes } of [hot, cold]) resolver.remember(object, bytes)
  const cached = (batches: readonly RecordBatch[]) => textsIn(batches.map((batch) => resolver.cached(batch)))
  for (let round = 0; round < 2; round++) {
    await clock.pass(CACHE_IDLE_MS)
    assert.deepEqual(cached(hot.batches), ['hot'])
  }
  assert.deepEqual(cached(cold.batches), [])
  assert.deepEqual(textsIn(await resolver.resolve(cold.batches)), ['cold'])
})
