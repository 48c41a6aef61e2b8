// SPDX-License-Identifier: Apache-2.0
// Batches to pack, packs in a store, and records in a form that can be compared.
import assert from 'node:assert/strict'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { NodeClock } from '#runtime'
import type { PackShape } from '../../../../../src/engine/archive/pack/format/pack-layout.ts'
import { PackReader } from '../../../../../src/engine/archive/pack/pack-reader.ts'
import type { LocatedPack, PackReads } from '../../../../../src/engine/archive/pack/pack-reads.ts'
import { type PackHead, writePack } from '../../../../../src/engine/archive/pack/pack-writer.ts'
import { FilterSet } from '../../../../../src/engine/log/read/filter-set.ts'
import { endOf } from '../../../../../src/engine/log/read/record-selection.ts'
import { SimMetrics } from '../../../../sim/port/metrics.ts'
import type { SimRandom } from '../../../../sim/world/random.ts'
import type { MemoryStore } from '../memory-store.ts'

export interface PlainRecord {
  readonly position: number
  readonly count: number
  readonly topic: string
  readonly timeMs: number
  /** Attributes, and everything from the publisher on. */
  readonly content: string
}

export const START_MS = 1_767_225_600_000
const NOTHING = Buffer.alloc(0)

export function recordsOf(batches: readonly RecordBatch[]): PlainRecord[] {
  const records: PlainRecord[] = []
  const cursor = new RecordCursor()
  for (const { bytes } of batches) {
    const batch = RecordBatch.parse(bytes)
    for (cursor.reset(batch); cursor.next(); ) {
      const { position, count, attributes, start, end } = cursor
      const content = `${attributes} ${bytes.toString('latin1', start + 12, end)}`
      records.push({ position, count, topic: batch.topics[cursor.topic] as string, timeMs: batch.appendTimeMs, content })
    }
  }
  return records
}

/** Generates every record type, with gaps and with timestamps that stall, creep, jump and sometimes go back. */
export function randomBatches(random: SimRandom, topics: readonly string[], count: number): RecordBatch[] {
  const builder = new RecordBatchBuilder()
  let [base, timeMs] = [random.pick([0, 7, 2 ** 40]), START_MS]
  return Array.from({ length: count }, () => {
    let delta = 0
    for (let left = random.pick([1, 1, 3, 20]); left > 0; left--) {
      delta += random.pick([0, 0, 0, 1, 1000])
      delta += appendRandom(random, builder, builder.topic(random.pick(topics)), delta)
    }
    const batch = builder.build()
    timeMs += random.pick([0, 0, 1, 30, 99, 100, 5000, -20, 2 ** 33])
    batch.stamp(base, timeMs, 3)
    base += delta
    return batch
  })
}

/** Returns the positions that the record takes. */
function appendRandom(random: SimRandom, builder: RecordBatchBuilder, topic: number, delta: number): number {
  const payload = random.bytes(random.pick([0, 1, 10, 60, 200]))
  if (random.chance(0.1)) {
    const count = random.range(1, 50)
    const newestMs = START_MS + random.range(0, 1000)
    builder.appendPacked(topic, { count, newestMs, producer: 9, producerEpoch: 2, firstSequence: 5 }, payload, delta)
    return count
  }
  let attributes = random.pick([0, 1, 2])
  for (const name of ['retain', 'expiry', 'sequence', 'epoch', 'headers', 'key'] as const)
    if (random.chance(0.2)) attributes |= ATTRIBUTE[name]
  const [headers, key] = [random.bytes(7), Buffer.from(random.bytes(3))]
  builder.append(topic, attributes, random.uint32() * 1000, START_MS, 17, headers, payload, 0, payload.length, delta, key, 4)
  return 1
}

export const sensorTopic = (index: number): string => `plant/${Math.floor(index / 100)}/sensor-${index % 100}`

/** Sensors that report in turn, in a batch for each millisecond. */
export function sensorBatches(load: { topics: number; records: number; payloadBytes: number; batchRecords?: number }): RecordBatch[] {
  const { topics, records, payloadBytes, batchRecords = 100 } = load
  const builder = new RecordBatchBuilder()
  const payload = Buffer.alloc(payloadBytes, 'x')
  const batches: RecordBatch[] = []
  for (let base = 0; base < records; base += batchRecords) {
    for (let position = base; position < Math.min(records, base + batchRecords); position++)
      builder.append(builder.topic(sensorTopic((position * 7919) % topics)), 1, position, 0, -1, NOTHING, payload, 0, payloadBytes)
    const batch = builder.build()
    batch.stamp(base, START_MS + batches.length, 1)
    batches.push(batch)
  }
  return batches
}

export const headOf = (batches: readonly RecordBatch[]): PackHead => ({
  log: 4,
  series: 2,
  selection: { topics: ['plant/#'] },
  after: -1,
  from: batches[0]?.basePosition ?? 0,
  to: endOf(batches.at(-1) as RecordBatch) + 3,
})

export async function putPack(store: MemoryStore, batches: readonly RecordBatch[], shape?: PackShape): Promise<LocatedPack> {
  const head = headOf(batches)
  const { parts, facts } = await writePack(new NodeClock(), head, batches, shape)
  const name = `${store.objects.size}.pack`
  await store.put(name, parts)
  return { store, pack: { ...facts, name, from: head.from, to: head.to } }
}

/** Copies a pack to another object name. */
export function copyPack(store: MemoryStore, placed: LocatedPack, from = store): LocatedPack {
  const name = `${store.objects.size}.copy`
  store.objects.set(name, from.objects.get(placed.pack.name) as Buffer)
  return { store, pack: { ...placed.pack, name } }
}

interface ReaderOptions {
  readonly disk?: Disk
  readonly cacheBytes?: number
  readonly clock?: Clock
  readonly isMemoryOnly?: boolean
}

export function newReader({ disk, cacheBytes = 0, clock = new NodeClock(), isMemoryOnly = false }: ReaderOptions = {}) {
  const warnings: string[] = []
  const logger: Logger = { log: (_level, message) => void warnings.push(message), scope: () => logger }
  const metrics = new SimMetrics()
  return {
    reader: new PackReader(
      { clock, disk, metrics, logger },
      () => cacheBytes,
      () => isMemoryOnly,
    ),
    metrics,
    warnings,
  }
}

export interface Reading {
  readonly from?: number
  readonly to?: number
  readonly bytesMax?: number
  readonly recordsMax?: number
}

/** Reads page by page, as a session does. */
export async function readAll(reader: PackReads, placed: LocatedPack, filters: readonly string[] | 'all', reading: Reading = {}) {
  const { to = placed.pack.to, bytesMax = 256 * 1024, recordsMax = Number.POSITIVE_INFINITY } = reading
  const batches: RecordBatch[] = []
  for (let from = reading.from ?? placed.pack.from; from < to; ) {
    const page = await reader.read(placed, { filters: new FilterSet(filters), from, to, bytesMax, recordsMax })
    assert.ok(page.next > from && page.next <= to, `a page from ${from} to ${to} continues at ${page.next}`)
    for (const batch of page.batches) batches.push(batch)
    from = page.next
  }
  return batches
}

export const countOf = (batches: readonly RecordBatch[]): number => batches.reduce((sum, batch) => sum + batch.recordCount, 0)
