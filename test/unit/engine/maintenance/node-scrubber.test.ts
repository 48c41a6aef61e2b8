// SPDX-License-Identifier: Apache-2.0
// Scrubbing on a node without engine logs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '#base/config/load'
import { NodeScrubber, type ScrubTargets } from '#engine'
import { ManualClock } from '../engine-node.ts'
import { ModelKv } from '../model-kv.ts'

const ROUND_MS = 60_000

function setUp(bytesPerSecond: number) {
  const kv = new ModelKv()
  const clock = new ManualClock()
  const gauges = new Map<string, () => number>()
  const logger = { log: () => {}, scope: () => logger }
  const metrics = {
    counter: () => ({ add: () => {} }),
    gauge: (name: string, _help: string, read: () => number) => void gauges.set(name, read),
    histogram: () => ({ observe: () => {} }),
  }
  const places: ScrubTargets = {
    files: async () => ({ damaged: [{ path: 'wal/7', offset: 12, text: 'a frame is damaged', entries: [] }], verified: new Map() }),
    hasPeers: () => true,
    ranges: [{ name: 'metadata', range: { gte: Buffer.from('m'), lt: Buffer.from('n') } }],
  }
  const crash = (reason: Error): void => assert.fail(reason)
  const scrubber = new NodeScrubber({ kv, clock, logger, metrics, crash }, places, bytesPerSecond)
  return { kv, clock, scrubber, corruptLocations: () => gauges.get('robustmq_engine_damaged_places')?.() }
}

const rate = (setting: string) => {
  const loading = loadConfig({ settings: [`engine.scrub_rate=${setting}`] })
  assert.ok(loading.kind === 'loaded')
  return loading.config
}

test('L29: corrupt log files and metadata are logged as warnings and counted', async () => {
  const { kv, clock, scrubber, corruptLocations } = setUp(1 << 20)
  await kv.write([{ key: Buffer.from('m1'), value: Buffer.from('value') }], { sync: true })
  kv.corruptKeys.add('m1')
  assert.deepEqual(scrubber.warnings(), [])
  await scrubber.start()
  await clock.pass(ROUND_MS)
  const [metadata, files, ...others] = scrubber.warnings()
  assert.match(files ?? '', /wal\/7 at byte 12: a frame is damaged/)
  assert.match(metadata ?? '', /metadata|m1/)
  assert.deepEqual([others, corruptLocations()], [[], 2])
  await scrubber.stop()
})

test('a rate of 0 disables scrubbing, and another rate applies at reload or startup', async () => {
  const { clock, scrubber } = setUp(0)
  await scrubber.start()
  await clock.pass(2 * ROUND_MS)
  assert.deepEqual(scrubber.warnings(), [])
  scrubber.reload(rate('1MiB'))
  await clock.pass(1)
  assert.equal(scrubber.warnings().length, 1)
  await scrubber.stop()
  const other = setUp(1 << 20)
  other.scrubber.reload(rate('0B'))
  await other.scrubber.start()
  await other.clock.pass(2 * ROUND_MS)
  assert.deepEqual(other.scrubber.warnings(), [])
  await other.scrubber.stop()
})
