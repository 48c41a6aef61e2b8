// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdirSync, statSync, truncateSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import type { Logger } from '#base/port/logger'
import type { Memory } from '#base/port/memory'
import { type TrafficSplit, trafficOf } from '#contract/http/traffic'
import { NodeDisk, NodeFileReader } from '#runtime'
import { BucketRing, mergeBuckets } from '../../../src/server/history/bucket-ring.ts'
import { NodeHistory, RANGES, SERIES, withProtocols } from '../../../src/server/history/node-history.ts'
import { temporaryDirectory } from '../../cluster/server-process.ts'
import { HandClock } from '../hand-clock.ts'

const HOUR_MS = 3_600_000

/** A node that uses a quarter of a core, and whose counters all rise by a million per second. */
async function setUp(context: TestContext, split: (count: number) => TrafficSplit = () => ({})) {
  const clock = new HandClock(500_000 * HOUR_MS)
  const disk = await NodeDisk.open(temporaryDirectory(context))
  const warnings: string[] = []
  const logger = { scope: () => logger, log: (_level, text) => void warnings.push(text) } as Logger
  const memory = { residentBytes: () => 2 ** 33, machineBytes: 2 ** 34 } as Memory
  const cpu = { cores: 2, seconds: () => clock.nowMs / 4000 }
  const count = (): number => clock.nowMs * 1000
  const traffic = {
    connected: () => 7,
    messagesReceived: count,
    messagesSent: count,
    messagesDropped: count,
    bytesReceived: count,
    bytesSent: count,
    byProtocol: () => split(count()),
  }
  const start = async (): Promise<NodeHistory> => {
    const history = new NodeHistory({ clock, disk, files: new NodeFileReader(), logger, memory, cpu }, traffic)
    await history.start()
    return history
  }
  return { clock, file: disk.fullPath('chart-history'), warnings, start }
}

test('a sample is divided among the steps that it overlaps, and load that moves between nodes counts once', () => {
  const ring = (): BucketRing => new BucketRing({ stepMs: 100, length: 10 })
  const [staying, leaving] = [ring(), ring()]
  leaving.add(50, 125, [40])
  staying.add(50, 125, [10])
  staying.add(125, 200, [50])
  staying.add(300, 400, [8])
  assert.deepEqual(mergeBuckets([...staying.buckets(), ...leaving.buckets()], 0, 9), [
    { index: 0, means: [50], protocols: {} },
    { index: 1, means: [50], protocols: {} },
    { index: 3, means: [8], protocols: {} },
  ])
})

test('ten days leave a bounded history, which a restart keeps with a gap for the downtime', async (context) => {
  const { clock, file, warnings, start } = await setUp(context)
  const first = await start()
  for (let day = 0; day < 10; day++) {
    clock.pass(24 * HOUR_MS)
    assert.deepEqual(
      RANGES.map((range) => first.buckets(range).length),
      [151, 181, day === 0 ? 288 : 289],
    )
  }
  assert.equal(first.resources()?.cpuPercent, 25)
  await first.stop()
  assert.ok(statSync(file).size < 128 * 1024)

  clock.pass(2 * HOUR_MS)
  const second = await start()
  clock.pass(HOUR_MS)
  const end = clock.nowMs / 300_000
  const steps = mergeBuckets(second.buckets('24h'), end - 288, end - 1)
  await second.stop()
  assert.deepEqual(
    steps.map(({ means }) => means[SERIES.indexOf('messagesIn')]),
    new Array(22 * 12).fill(1e6),
  )
  assert.deepEqual(warnings, [])
})

test('rates by protocol survive a restart, and saved buckets without them count as MQTT', async (context) => {
  const kafkaAt = (count: number) => ({ connections: 3, messagesIn: count, messagesOut: 2 * count, bytesIn: 0, bytesOut: 0 })
  const { clock, start } = await setUp(context, (count) => ({ kafka: kafkaAt(count), amqp: trafficOf(() => 0) }))
  const first = await start()
  const index = clock.nowMs / 2000
  clock.pass(2000)
  await first.stop()
  const second = await start()
  const earlier = withProtocols({ index, coveredMs: 2000, sums: [0, 1, 2, 3, 4, 5, 6, 7, 8].map((mean) => mean * 2000) })
  const [step] = mergeBuckets([...second.buckets('5m'), earlier], index, index)
  await second.stop()
  assert.deepEqual(step?.protocols, {
    kafka: kafkaAt(1e6),
    mqtt: { connections: 6, messagesIn: 1, messagesOut: 2, bytesIn: 4, bytesOut: 5 },
  })
})

test('a file that is corrupt or cannot be written only causes a warning', async (context) => {
  const { clock, file, warnings, start } = await setUp(context)
  await (await start()).stop()
  truncateSync(file, 20)
  mkdirSync(`${file}.new`)
  const history = await start()
  clock.pass(HOUR_MS)
  await history.stop()
  assert.equal(history.buckets('24h').length, 12)
  assert.deepEqual(warnings, ['cannot read the chart history: starting a new one', 'cannot save the chart history'])
})
