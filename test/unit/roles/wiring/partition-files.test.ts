// SPDX-License-Identifier: Apache-2.0
// Partitions in the write-ahead log, in files of their own, and on the way from one to the other.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { diskLimits } from '#base/disk-limits'
import type { AppendOutcome } from '#contract/client/engine-client'
import { SimDisk } from '../../../sim/port/disk.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { settled } from '../../engine/engine-node.ts'
import { FakeCatalogue } from '../../engine/fake-log-groups.ts'
import { ModelKv } from '../../engine/model-kv.ts'
import { JsonFormat, packedBatch } from '../../engine/packed-samples.ts'
import { partitionOf } from '../../engine/partition/partition-node.ts'
import { CONFIG, FIRST, type Machine, PowerCut, PowerLossKv, Process, SEED, TURNS } from './engine-process.ts'

const FILE_BYTES = 16_384
/** One such value makes a partition busy. */
const LARGE = 'x'.repeat(FILE_BYTES / 16)
const ROUND_MS = CONFIG.engine.retention.checkInterval
const DAY_MS = 86_400_000

function newMachine(power = new PowerCut(Number.POSITIVE_INFINITY)): Machine & { readonly syncs: { count: number } } {
  const syncs = { count: 0 }
  const disk = new SimDisk({
    delay: (operation) => {
      if (operation === 'sync') syncs.count++
      return power.enter()
    },
  })
  return { disk, kv: new PowerLossKv(new ModelKv(), power.enter), catalogue: new FakeCatalogue(), syncs }
}

async function start(machine: Machine, segmentBytes = FILE_BYTES): Promise<Process> {
  const process = new Process(machine, { ...CONFIG, engine: { ...CONFIG.engine, segmentBytes } })
  process.engine.useFormat(new JsonFormat())
  await process.start()
  return process
}

async function produce({ engine }: Process, topic: string, value: string): Promise<void> {
  const log = await engine.defaultTenant.partitions.create(partitionOf(topic, 0), undefined)
  const { kind } = await new Promise<AppendOutcome>((resolve) =>
    engine.defaultTenant.append(log, packedBatch(topic, [`k=${value}`]), resolve),
  )
  assert.equal(kind, 'appended')
}

/** 'quiet' stays in the write-ahead log. 'busy' has records from before and after its move. */
async function produceToBoth(process: Process): Promise<void> {
  for (const value of ['first', LARGE, 'last']) {
    await produce(process, 'quiet', value.slice(0, 5))
    await produce(process, 'busy', value)
    await process.pass(200)
  }
}

const contents = (process: Process, ...topics: string[]): Promise<(readonly string[])[]> =>
  Promise.all(topics.map((topic) => process.content('segment', topic)))

test('partitions share one fsync, and a retention round with nothing due costs none', async () => {
  const machine = newMachine()
  const process = await start(machine)
  process.engine.defaultTenant.partitions.setRetentionLookup(() => ({ maxAgeMs: DAY_MS, maxBytes: 0 }))
  await process.pass(ROUND_MS)
  const topics = Array.from({ length: 50 }, (_, at) => `t${at}`)
  await Promise.all(topics.map((topic) => produce(process, topic, 'a')))
  machine.syncs.count = 0
  await Promise.all(topics.map((topic) => produce(process, topic, 'b')))
  assert.equal(machine.syncs.count, 1)

  const { synced } = machine.kv
  await process.pass(ROUND_MS)
  assert.ok(machine.kv.synced === synced, 'the store was synced')
  assert.deepEqual(await machine.disk.list('logs'), [])
})

test('a slow partition gets files of its own once it could fill one', async () => {
  const machine = newMachine()
  const process = await start(machine)
  let count = 0
  for (; count < 40 && (await machine.disk.list('logs')).length === 0; count++) {
    await produce(process, 'slow', LARGE.slice(LARGE.length / 2))
    await process.pass(11_000)
  }
  assert.ok(count > 20 && count <= 32, `it moved after ${count} records`)
})

test('32 large batches move a partition, and as many bytes in small batches do not', async () => {
  const machine = newMachine()
  const process = await start(machine, CONFIG.engine.segmentBytes)
  const produceBatches = async (topic: string, count: number, bytes: number): Promise<readonly string[]> => {
    for (let left = count; left > 0; left--) await produce(process, topic, 'x'.repeat(bytes))
    await process.pass(200)
    return await machine.disk.list('logs')
  }
  assert.deepEqual(await produceBatches('small', 64, 4096), [])
  assert.deepEqual(await produceBatches('large', 31, 8192), [])
  assert.deepEqual(await produceBatches('large', 1, 8192), [String(FIRST + 1)])
})

test('a power loss at any step of a move loses no acknowledged record', async () => {
  const values = ['before', LARGE, 'during', 'after']
  for (let operations = 0, isCut = true; isCut; operations++) {
    const power = new PowerCut(Number.POSITIVE_INFINITY)
    const machine = newMachine(power)
    const first = await start(machine)
    await produce(first, 'busy', 'before')
    await first.pass(200)
    power.left = operations
    let acknowledged = 1
    const produceRest = async (): Promise<void> => {
      for (; acknowledged < values.length; acknowledged++) await produce(first, 'busy', values[acknowledged] as string)
    }
    void produceRest()
    for (let turn = 0; turn < TURNS; turn++) await settled()
    await first.pass(200)
    isCut = power.isCut
    if (!isCut) assert.deepEqual(await machine.disk.clone().list('logs'), [String(FIRST)])

    const disk = machine.disk.crash(new SimRandom(SEED), 'none', {})
    const next = { ...machine, disk, kv: new PowerLossKv(machine.kv.content, () => undefined) }
    // The second start finds no record in memory, and none in the write-ahead log.
    const second = await start(next)
    await second.host.eraseDurable()
    await second.stop()
    const found = await (await start(next)).content('segment', 'busy')
    assert.deepEqual(found, values.slice(0, Math.max(acknowledged, found.length)), `after ${operations} operations`)
  }
})

test('retention and deletion remove records from both locations', async () => {
  const machine = newMachine()
  const process = await start(machine)
  await produceToBoth(process)
  assert.deepEqual(await machine.disk.list('logs'), [String(FIRST + 1)])
  process.engine.defaultTenant.partitions.setRetentionLookup(() => ({ maxAgeMs: 0, maxBytes: 'last'.length }))
  await process.pass(ROUND_MS)
  assert.deepEqual(await contents(process, 'quiet', 'busy'), [['last'], ['last']])

  for (const topic of ['quiet', 'busy']) await process.engine.defaultTenant.partitions.remove(partitionOf(topic, 0))
  assert.deepEqual(await process.traces(), new Set())
})

test('low disk space drops records from both locations, but none of a partition without limits', async () => {
  const machine = newMachine()
  const sizeBytes = 1024 ** 3
  Object.assign(machine.kv, { tableBytes: () => 64 })
  const process = await start(machine)
  process.engine.defaultTenant.partitions.setRetentionLookup(({ topic }) => ({ maxAgeMs: topic === 'kept' ? 0 : DAY_MS, maxBytes: 0 }))
  await produce(process, 'kept', 'oldest')
  await produceToBoth(process)
  // The records of the partitions explain this shortfall, which never ends.
  const freeBytes = diskLimits(sizeBytes, CONFIG.limits.diskFreeMin).reclaimBelow - LARGE.length / 2
  machine.disk.space = async () => ({ sizeBytes, freeBytes })
  process.engine.defaultTenant.setHoldSource(async () => {})
  for (let second = 0; second < 5; second++) await process.pass(1_000)
  assert.deepEqual(await contents(process, 'kept', 'quiet', 'busy'), [['oldest'], [], []])
})
