// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CACHE_IDLE_MS } from '#base/collection/idle-keys'
import type { LogId } from '#contract/client/engine-client'
import { Unpacker } from '../../../../../src/engine/log/read/unpacker.ts'
import { HandClock } from '../../../hand-clock.ts'
import { EngineNode, RecordingSink, recordsOf, STORED_LOGS } from '../../engine-node.ts'
import { JsonFormat, packedBatch } from '../../packed-samples.ts'

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at)
const positionsOf = (records: readonly { readonly position: number }[]): number[] => records.map(({ position }) => position)

/** Appends records of `size` messages each, whose values are their positions. */
async function fill(node: EngineNode, log: LogId, count: number, size: number, padding = ''): Promise<void> {
  for (let at = 0; at < count; at++) {
    const { end } = node.engine.defaultTenant.extent(log)
    node.append(
      log,
      packedBatch(
        't',
        range(end, end + size).map((position) => `k${position % 7}=${position}${padding}`),
      ),
    )
    await node.group(log).commit()
  }
}

async function started(): Promise<{ node: EngineNode; format: JsonFormat }> {
  const node = await EngineNode.start()
  const format = new JsonFormat()
  node.engine.useFormat(format)
  return { node, format }
}

for (const { storage, log } of STORED_LOGS)
  for (const place of ['tail', 'store'] as const) {
    const filled = async (count: number, size: number, padding = ''): Promise<{ node: EngineNode; format: JsonFormat }> => {
      let node = await EngineNode.start()
      await fill(node, log, count, size, padding)
      await node.flush()
      if (place === 'store') node = await node.restart()
      const format = new JsonFormat()
      node.engine.useFormat(format)
      return { node, format }
    }

    test(`${storage}, ${place}: a raw read from inside a packed record starts with that whole record`, async () => {
      const { node, format } = await filled(3, 10)
      assert.equal(node.engine.defaultTenant.extent(log).end, 30)
      for (const from of range(0, 30)) {
        const { batches, next } = await node.engine.defaultTenant.read({ log, from, filters: ['t'], bytesMax: 1 << 20, asStored: true })
        assert.deepEqual(positionsOf(recordsOf(batches)), [0, 10, 20].slice(Math.floor(from / 10)))
        assert.equal(next, 30)
      }
      assert.equal(format.unpacked, 0)
    })

    test(`${storage}, ${place}: a reader of a few messages at a time gets each once, and each record is unpacked once`, async () => {
      const { node, format } = await filled(3, 50)
      const seen: string[] = []
      for (let from = 3, atEnd = false; !atEnd; ) {
        const page = await node.engine.defaultTenant.read({ log, from, filters: ['t'], bytesMax: 1 << 20, recordsMax: 20 })
        const records = recordsOf(page.batches)
        assert.ok(records.length > 0 && records.length <= 20)
        seen.push(...records.map(({ payload }) => payload))
        ;({ next: from, atEnd } = page)
      }
      assert.deepEqual(seen, range(3, 150).map(String))
      assert.deepEqual(positionsOf(await node.readAll(log, ['t'], 0, 1)), range(0, 150))
      assert.equal(format.unpacked, 3)
    })

    test(`${storage}, ${place}: a fetch gives the messages at its positions and no others`, async () => {
      const { node } = await filled(3, 10)
      assert.deepEqual(positionsOf(recordsOf(await node.engine.defaultTenant.fetch(log, [4, 9, 25, 30]))), [4, 9, 25])
    })

    test(`${storage}, ${place}: one read unpacks a bounded amount, even below its size limit`, async () => {
      const { node, format } = await filled(6, 100, 'x'.repeat(2000))
      const page = await node.engine.defaultTenant.read({ log, from: 0, filters: ['t'], bytesMax: 1 << 24 })
      assert.deepEqual([format.unpacked, page.next, page.atEnd], [3, recordsOf(page.batches).length, false])
    })
  }

test('the live feed unpacks a record only when its topic is wanted', async () => {
  const { node, format } = await started()
  const sink = new RecordingSink()
  node.engine.defaultTenant.attach(sink)
  await node.engine.defaultTenant.register('other')
  await fill(node, 2, 1, 5)
  assert.equal(format.unpacked, 0)
  await node.engine.defaultTenant.register('t')
  await fill(node, 2, 1, 5)
  assert.deepEqual(positionsOf(sink.seen), range(5, 10))
})

test('an engine without a format skips packed records', async () => {
  const node = await EngineNode.start()
  await fill(node, 2, 2, 5)
  await node.write(2, [{ topic: 't' }])
  assert.deepEqual(positionsOf(await node.readAll(2, ['t'])), [10])
})

test('unpacked records are kept within a bound, the last one whatever its size', () => {
  const unpacker = new Unpacker(new HandClock(), 1)
  const format = new JsonFormat()
  unpacker.format = format
  const batch = packedBatch('t', ['a=1'])
  for (const log of [1, 1, 2, 2, 1])
    assert.equal(
      unpacker.feed(
        log,
        batch,
        () => true,
        () => {},
      ),
      undefined,
    )
  assert.equal(format.unpacked, 3)
})

test('unpacked records leave the cache when they are no longer read', () => {
  const [clock, format, batch] = [new HandClock(), new JsonFormat(), packedBatch('t', ['a=1'])]
  const unpacker = new Unpacker(clock)
  unpacker.format = format
  const unpacked = [1, 2, 2, 2, 1].map((log) => {
    unpacker.feed(
      log,
      batch,
      () => true,
      () => {},
    )
    clock.pass(CACHE_IDLE_MS)
    return format.unpacked
  })
  assert.deepEqual(unpacked, [1, 2, 2, 2, 3])
})
