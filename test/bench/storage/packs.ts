// SPDX-License-Identifier: Apache-2.0
// What it costs to write packs of 16 MiB and to read them from a store in memory, with the cache on a real disk. Rates are per CPU second,
// all threads together.
//
//   node dist/test/bench/storage/packs.js [PAYLOAD-BYTES TOPICS [RECORDS-IN-A-BATCH]]
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { NodeClock, NodeDisk } from '#runtime'
import { writePack } from '../../../src/engine/archive/pack/pack-writer.ts'
import { MemoryStore } from '../../unit/engine/archive/memory-store.ts'
import { copyPack, headOf, newReader, putPack, readAll, sensorBatches, sensorTopic } from '../../unit/engine/archive/pack/pack-samples.ts'

const PACK_BYTES = 16 * 1024 * 1024
const PACKS = 6

/** Measures pack throughput in MB/s, and the p99 duration of event-loop turns. */
async function measure(bytes: number, work: () => Promise<unknown>): Promise<string> {
  const turnsMs: number[] = []
  let lastMs = performance.now()
  const note = (): void => {
    turnsMs.push(performance.now() - lastMs)
    lastMs = performance.now()
    timer = setTimeout(note, 0)
  }
  let timer = setTimeout(note, 0)
  const before = process.cpuUsage()
  await work()
  const { user, system } = process.cpuUsage(before)
  clearTimeout(timer)
  const turnMs = turnsMs.sort((a, b) => a - b)[Math.floor(0.99 * turnsMs.length)] ?? 0
  return `${Math.round(bytes / (user + system))} MB/s (${turnMs.toFixed(0)} ms)`
}

async function run(payloadBytes: number, topics: number, batchRecords = 100): Promise<void> {
  const batches = sensorBatches({ topics, payloadBytes, batchRecords, records: Math.floor(PACK_BYTES / (20 + payloadBytes)) })
  const store = new MemoryStore()
  const first = await putPack(store, batches)
  const packs = Array.from({ length: PACKS }, () => copyPack(store, first))
  const bytes = PACKS * first.pack.bytes
  const write = await measure(bytes, async () => {
    for (const _ of packs) await writePack(new NodeClock(), headOf(batches), batches)
  })
  const directory = mkdtempSync(join(tmpdir(), 'packs-'))
  const { reader } = newReader({ disk: await NodeDisk.open(directory), cacheBytes: 2 * bytes })
  await reader.start()
  await readAll(reader, first, [sensorTopic(0)])
  const sparse = `${store.reads.length} requests, ${Math.round(store.bytesRead / 1024)} KiB`
  const readEverything = async (): Promise<void> => {
    for (const placed of packs) await readAll(reader, placed, ['#'])
  }
  const [cold, cached] = [await measure(bytes, readEverything), await measure(bytes, readEverything)]
  await reader.stop()
  rmSync(directory, { recursive: true })
  const size = `pack ${(first.pack.bytes / 2 ** 20).toFixed(1)} MiB, directory ${Math.round(first.pack.directoryBytes / 1024)} KiB`
  console.log(`${payloadBytes} B, ${topics} topics: ${size}; write ${write}; '#' ${cold}, from the disk ${cached}; one topic ${sparse}`)
}

const [payloadBytes, topics, batchRecords] = process.argv.slice(2).map(Number)
if (payloadBytes !== undefined) await run(payloadBytes, topics ?? 1, batchRecords)
else for (const size of [64, 1024]) for (const count of [1, 1000, 100_000]) await run(size, count)
