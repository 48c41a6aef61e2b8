// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { BACKLOG_ENTRIES_MAX } from '../../../../../src/engine/log/store/state-writer.ts'
import { EngineNode, STORED_LOGS } from '../../engine-node.ts'
import { standaloneStripe } from '../standalone-stripe.ts'

test('many tiny entries cause backpressure before their bytes do', async () => {
  const { writer } = must(standaloneStripe({ storage: 'rocksdb' }).machine.stored, 'the log is stored')
  for (let count = 0; count < BACKLOG_ENTRIES_MAX; count++) writer.add([], 0)
  assert.equal(writer.backpressure(), undefined)

  writer.add([], 0)
  const backpressure = writer.backpressure()
  assert.notEqual(backpressure, undefined)

  await Promise.all([writer.flush(), backpressure])
  assert.equal(writer.backpressure(), undefined)
})

for (const { storage, log } of STORED_LOGS)
  test(`${storage}: a record counts once towards the log's size before, during and after its write`, async () => {
    const record = { topic: 'a', payload: 'x'.repeat(100_000) }
    const node = await EngineNode.start()
    const recordCount = (): number => Math.round(node.engine.storedBytesOf(log) / record.payload.length)
    await node.write(log, [record])
    await node.flush()

    node.kv.hold()
    await node.write(log, [record])
    assert.equal(recordCount(), 2)
    await node.flush()
    assert.equal(recordCount(), 2)
    await node.write(log, [record])
    assert.equal(recordCount(), 3)

    node.kv.release()
    await node.flush()
    assert.equal(recordCount(), 3)
  })
