// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { FileScrub, ScrubTargets } from '#engine'
import type { ScrubCursors } from '#raft'
import { corruptEntry, corruptRecordsOf, corruptReference } from '../../corrupt-records.ts'
import { EngineNode, STORED_LOGS, settled } from '../../engine-node.ts'
import { ModelKv } from '../../model-kv.ts'
import { partitionOf, produce } from '../../partition/partition-node.ts'

const RATE = 1 << 20
const ROUND_MS = 60_000
const SEGMENT_LOG = 2

async function oneRecordEach(node: EngineNode, log: number, ...topics: readonly string[]): Promise<void> {
  for (const topic of topics) {
    await node.write(log, [{ topic, payload: topic.repeat(100) }])
    await node.flush()
  }
}

/** Runs scrub rounds. */
async function rounds(node: EngineNode, count = 2): Promise<void> {
  for (let round = 0; round < count; round++) await node.clock.pass(ROUND_MS)
}

/** Fake files whose scrub results the test sets. */
class FakePlaces implements ScrubTargets {
  readonly ranges = [{ name: 'metadata', range: { gte: Buffer.from('m'), lt: Buffer.from('n') } }]
  found: FileScrub = { damaged: [], verified: new Map() }
  bytes = 0
  scrubs = 0

  hasPeers = () => false

  async files(cursorOf: ScrubCursors): Promise<FileScrub> {
    this.scrubs++
    if (this.bytes > 0) await cursorOf('wal').pace(this.bytes, 1)
    return this.found
  }
}

for (const { storage, log } of STORED_LOGS) {
  describe(`scrubber of a log of type ${storage}`, () => {
    test('L29: corrupt records are detected, reported with their location and withheld, while the rest are served', async () => {
      const node = await EngineNode.start({ tailBytes: 0, scrubRate: RATE })
      await oneRecordEach(node, log, 'a', 'b', 'c')
      await corruptRecordsOf(node, log, 1)
      await rounds(node)
      const [damaged, ...others] = node.engine.storage()[log]?.damaged ?? []
      assert.deepEqual(others, [])
      assert.deepEqual(damaged, { log, from: 1, to: 2, topics: ['b'] })
      assert.equal(node.engine.warnings().length, 1)
      assert.equal(node.engine.unready(), undefined)
      await assert.rejects(node.engine.defaultTenant.read({ log, from: 0, filters: ['b'], bytesMax: 1000 }), { name: 'PlatformError' })
      assert.equal((await node.readAll(log, ['a'])).length, 1)
      assert.equal((await node.readAll(log, ['c'])).length, 1)
      await rounds(node)
      assert.equal(node.engine.warnings().length, 1, 'told once')
    })

    test('E6: corruption hit by a reader triggers an immediate scrub, even with background scrubbing off', async () => {
      const node = await EngineNode.start({ tailBytes: 0 })
      await oneRecordEach(node, log, 'a', 'b', 'c')
      await corruptRecordsOf(node, log, 1)
      assert.deepEqual(node.engine.warnings(), [])
      await assert.rejects(node.engine.defaultTenant.read({ log, from: 0, filters: ['b'], bytesMax: 1000 }), { name: 'PlatformError' })
      await settled()
      assert.deepEqual(node.engine.storage()[log]?.damaged, [{ log, from: 1, to: 2, topics: ['b'] }])
      await node.engine.defaultTenant.removeTopic(storage, 'b')
      assert.equal((await node.readAll(log, ['#'])).length, 2, 'the log is intact once the corrupt topic is removed')
    })

    test('a log that grows faster than the rate limit does not keep a round from ending', async () => {
      const scrubbed = new FakePlaces()
      const node = await EngineNode.start({ tailBytes: 0, scrubRate: 1000, scrubbed })
      for (let step = 0; step < 30; step++) {
        await node.write(log, [{ topic: 'a', payload: 'x'.repeat(20_000) }])
        await node.flush()
        await node.clock.pass(10_000)
      }
      assert.ok(scrubbed.scrubs >= 3, `${scrubbed.scrubs} rounds began, the first with an empty log`)
    })

    test('a rate of 0 reads nothing', async () => {
      const node = await EngineNode.start({ tailBytes: 0, retention: { maxAgeMs: 0, maxBytes: 0, intervalMs: 100 * ROUND_MS } })
      await oneRecordEach(node, log, 'a')
      const before = node.kv.pairsRead
      await rounds(node, 10)
      assert.equal(node.kv.pairsRead, before)
    })
  })
}

describe('scrubber of segment logs', () => {
  test('a corruption report lists only the positions and topics of the corrupt entry, not its whole chunk', async () => {
    const node = await EngineNode.start({ tailBytes: 0, scrubRate: RATE })
    for (const topics of [
      ['a', 'b'],
      ['b', 'c', 'c'],
      ['a', 'd'],
    ])
      await node.write(
        SEGMENT_LOG,
        topics.map((topic) => ({ topic })),
      )
    await node.flush()
    assert.equal(node.kv.count(SEGMENT_LOG, 'p'), 1)
    corruptEntry(node, SEGMENT_LOG, 3)
    await rounds(node)
    const [range] = node.engine.storage()[SEGMENT_LOG]?.damaged ?? []
    assert.deepEqual({ ...range, topics: [...(range?.topics ?? [])].sort() }, { log: SEGMENT_LOG, from: 2, to: 5, topics: ['b', 'c'] })
  })

  test('a log that is removed while a round pauses between its chunks is read no further', async () => {
    const node = await EngineNode.start({ tailBytes: 0, scrubRate: 100 })
    const partition = partitionOf('orders', 0)
    const log = await node.engine.defaultTenant.partitions.create(partition, undefined)
    for (let chunk = 0; chunk < 3; chunk++) {
      await produce(node, log, { count: 10, bytes: 10_000 })
      await node.flush()
    }
    const group = node.group(log)
    const read = group.read.bind(group)
    let reads = 0
    group.read = async (...range) => {
      if (!node.groups.has(log)) throw new PlatformError(ERROR_CODES.stopping, 'the log is closed')
      reads++
      return await read(...range)
    }
    while (reads === 0) await node.clock.pass(1000)
    await node.engine.defaultTenant.partitions.remove(partition)
    await rounds(node, 30)
    assert.deepEqual(node.crashes, [])
  })

  test('a corrupt reference is detected too', async () => {
    const node = await EngineNode.start({ tailBytes: 0, scrubRate: RATE })
    await oneRecordEach(node, SEGMENT_LOG, 'a', 'b')
    await corruptReference(node, SEGMENT_LOG, 1)
    await rounds(node)
    assert.deepEqual(node.engine.storage()[SEGMENT_LOG]?.damaged, [{ log: SEGMENT_LOG, from: 1, to: 2, topics: ['b'] }])
  })

  test('entries in verified files are not re-read, while those in corrupt files are read to identify their topics', async () => {
    const scrubbed = new FakePlaces()
    const node = await EngineNode.start({ tailBytes: 0, scrubbed })
    await oneRecordEach(node, SEGMENT_LOG, 'a', 'b', 'c')
    const group = node.group(SEGMENT_LOG)
    const asked = new Set<number>()
    const read = group.read.bind(group)
    group.read = (from, to, bytesMax) => {
      asked.add(from)
      return read(from, to, bytesMax)
    }
    // The first entry is that of the election.
    scrubbed.found = { damaged: [], verified: new Map([[SEGMENT_LOG, 4]]) }
    const engine = { scrubRate: RATE, retention: { maxAge: 0, maxBytes: 0, checkInterval: ROUND_MS } }
    node.engine.reload({ engine, limits: { diskFreeMin: 0, diskQueueMax: 0 } } as never)
    await rounds(node, 1)
    assert.deepEqual([...asked], [4])
    corruptEntry(node, SEGMENT_LOG, 2)
    const file = { path: '/data/segments/0.log', offset: 12, text: 'one bit of a record is flipped' }
    scrubbed.found = {
      damaged: [{ ...file, entries: [{ log: SEGMENT_LOG, from: 1, to: 4 }] }],
      verified: new Map([[SEGMENT_LOG, 4]]),
    }
    await rounds(node)
    assert.deepEqual(node.engine.storage()[SEGMENT_LOG]?.damaged, [{ log: SEGMENT_LOG, from: 0, to: 1, topics: ['a'] }])
    assert.equal(node.engine.warnings().length, 2)
    assert.ok(node.engine.warnings().some((text) => text.startsWith('log files: /data/segments/0.log at byte 12: ')))
  })
})

describe('scrubber of metadata and indexes', () => {
  test('corrupt metadata and index values are reported, and are not fatal', async () => {
    const scrubbed = new FakePlaces()
    const node = await EngineNode.start({ tailBytes: 0, scrubRate: RATE, scrubbed })
    await oneRecordEach(node, 0, 'a')
    await node.kv.write([{ key: Buffer.from('m/session'), value: Buffer.from('value') }], { sync: false })
    const topicKey = Buffer.concat([Buffer.from([0x65, 0, 0, 0, 0, 0x74]), Buffer.from('a')])
    node.kv.corruptKeys.add('m/session').add(topicKey.toString('latin1'))
    await rounds(node)
    const warnings = node.engine.warnings()
    assert.ok(warnings.some((text) => text.startsWith('metadata: the value of key 6d2f73657373696f6e')))
    assert.ok(warnings.some((text) => text.startsWith('index of log 0: ')))
    assert.equal(warnings.length, 2)
    assert.deepEqual(node.crashes, [])
    node.kv.corruptKeys.clear()
    await rounds(node)
    assert.deepEqual(node.engine.warnings(), [], 'what is whole again is told no more')
  })

  test('reads are counted as cache hits or misses', async () => {
    const node = await EngineNode.start({ tailBytes: 0, scrubRate: RATE })
    for (const { log } of STORED_LOGS) await oneRecordEach(node, log, 'a', 'b')
    await rounds(node)
    for (let read = 0; read < 2; read++) await node.readAll(SEGMENT_LOG, ['a'])
    assert.deepEqual(node.engine.storage()[SEGMENT_LOG]?.entries, { hits: 1, misses: 1 })
  })

  test('one rate limit covers all scrubber reads', async () => {
    const scrubbed = new FakePlaces()
    scrubbed.bytes = 10 * RATE
    const node = await EngineNode.start({ tailBytes: 0, scrubRate: RATE, scrubbed })
    await settled()
    const before = node.kv.pairsRead
    await node.clock.pass(9000)
    assert.equal(node.kv.pairsRead, before, 'ten seconds worth of files were read, and are waited for')
    await node.clock.pass(1100)
    assert.ok(node.counters.get('robustmq_engine_scrub_rounds_total') === 1)
  })

  test('stopping does not wait for the rate limiter', async () => {
    const scrubbed = new FakePlaces()
    scrubbed.bytes = 1000 * RATE
    const node = await EngineNode.start({ tailBytes: 0, scrubRate: RATE, scrubbed })
    await settled()
    assert.equal(scrubbed.scrubs, 1)
    await node.engine.stop()
    assert.deepEqual(node.crashes, [])
  })
})

describe('passes of the scrubber', () => {
  /** Files of 1,000 steps that each take a second at the rate limit. */
  class LongFiles extends FakePlaces {
    steps = 0

    override async files(cursorOf: ScrubCursors): Promise<FileScrub> {
      for (const cursor = cursorOf('segments'); cursor.position < 1000; this.steps++) {
        cursor.position++
        await cursor.pace(RATE, 1)
      }
      return this.found
    }
  }

  async function seconds(node: EngineNode, count: number, step = 1): Promise<void> {
    for (let second = 0; second < count; second += step) await node.clock.pass(1100 * step)
  }

  test('a pass continues after a restart, and the next begins only after ten times its duration', async () => {
    const scrubbed = new LongFiles()
    const first = await EngineNode.start({ scrubRate: RATE, scrubbed })
    await seconds(first, 700)
    await first.engine.stop()
    const node = await first.restart()
    await seconds(node, 400)
    assert.ok(scrubbed.steps >= 1000 && scrubbed.steps <= 1061, `${scrubbed.steps} steps`)
    const [steps, writes] = [scrubbed.steps, node.kv.writes]
    await seconds(node, 7000, 60)
    assert.deepEqual([scrubbed.steps, node.kv.writes], [steps, writes])
    await seconds(node, 2000, 60)
    assert.ok(scrubbed.steps > steps)
  })

  test('known corruption is checked again at once, also after a restart', async () => {
    const scrubbed = new LongFiles()
    scrubbed.found = { damaged: [{ path: 'segments/7', offset: 12, text: 'a frame is corrupt', entries: [] }], verified: new Map() }
    const first = await EngineNode.start({ scrubRate: RATE, scrubbed })
    await seconds(first, 1200)
    assert.ok(scrubbed.steps > 1100)
    await first.engine.stop()
    scrubbed.steps = 0
    await seconds(await first.restart(), 1005)
    assert.ok(scrubbed.steps >= 1000)
  })

  test('small items count as a kibibyte each, which bounds the CPU time', async () => {
    const scrubbed = new FakePlaces()
    scrubbed.files = async (cursorOf) => {
      await cursorOf('wal').pace(100, 10 * 1024)
      return scrubbed.found
    }
    const node = await EngineNode.start({ scrubRate: RATE, scrubbed })
    await settled()
    await node.clock.pass(9000)
    assert.equal(node.counters.get('robustmq_engine_scrub_rounds_total'), undefined)
    await node.clock.pass(1100)
    assert.equal(node.counters.get('robustmq_engine_scrub_rounds_total'), 1)
  })

  for (const hasPeers of [true, false])
    test(`a corrupt table ${hasPeers ? 'takes a member of a cluster out of service' : 'tells a standalone node what to do'}`, async () => {
      const flaw = '000007.sst: a block is corrupt'
      const kv = Object.assign(new ModelKv(), { scrub: async () => [flaw], knownFlaw: () => flaw })
      const node = await EngineNode.start({ kv, scrubRate: RATE, scrubbed: Object.assign(new FakePlaces(), { hasPeers: () => hasPeers }) })
      await settled()
      const [warning = ''] = node.engine.warnings()
      assert.match(warning, hasPeers ? /000007\.sst.*ctl cluster rejoin/ : /000007\.sst.*--as-it-is/)
      assert.equal(node.engine.unready(), hasPeers ? warning : undefined)
    })

  test('a corrupt table that a read has met is reported without a pass', async () => {
    const kv = Object.assign(new ModelKv(), { knownFlaw: () => '000007.sst: a block is corrupt' })
    const node = await EngineNode.start({ kv, scrubRate: 0 })
    assert.match(node.engine.warnings().join(), /^RocksDB tables: 000007\.sst.*--as-it-is/)
  })
})
