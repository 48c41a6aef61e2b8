// SPDX-License-Identifier: Apache-2.0
// The timestamp index of a partition with more spans than it keeps in memory.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { writeUint64 } from '#base/binary/bytes'
import { LogKeys } from '../../../../src/engine/log/store/key-layout.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { EngineNode } from '../engine-node.ts'
import { partitionOf, produce } from './partition-node.ts'

const RECORDS = 4200

test('merged spans still lead to the first record at or after a time', async () => {
  const first = await EngineNode.start()
  const log = await first.engine.defaultTenant.partitions.create(partitionOf('orders', 0), undefined)
  const random = new SimRandom(1)
  const times = Array.from({ length: RECORDS }, (_, at) => 10 * at + random.range(0, 200))
  for (const newestMs of times) await produce(first, log, { newestMs })
  await first.flush()
  // A span for each record stands for a log that is 256 times as long.
  const spans = times.map((newestMs, at) => {
    const value = Buffer.alloc(16)
    writeUint64(value, at + 1, 0)
    writeUint64(value, newestMs + 1, 8)
    return { key: new LogKeys(log).span(at), value }
  })
  await first.kv.write(spans, { sync: true })
  const { partitions } = (await first.restart()).engine.defaultTenant
  for (let query = 0; query < 100; query++) {
    const timeMs = random.range(0, 10 * RECORDS - 10)
    assert.equal(
      await partitions.packedAt(log, timeMs),
      times.findIndex((newestMs) => newestMs >= timeMs),
    )
  }
  assert.equal(await partitions.packedAt(log, Number.POSITIVE_INFINITY), times.indexOf(Math.max(...times)))
})
