// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { must } from '#base/assert'
import { HalfStore } from '../../../../src/protocol/rocketmq/produce/half-store.ts'
import { createMetaNode } from '../../meta/meta-node.ts'

const HALF = { headers: Buffer.alloc(0), payload: Buffer.from('half') }
const AUTHOR = { clientId: 'producer', address: 'host' }

const begin = (store: HalfStore, id: string): Promise<boolean> =>
  store.create({ id, state: 'open', dueMs: 0, topicName: 't', storedTopic: 't', author: AUTHOR, headerBytes: 0, bytes: 4 }, HALF)

const statesIn = async (store: HalfStore): Promise<readonly string[]> => (await store.list()).map(({ id, state }) => `${id} ${state}`)

async function setUp(t: TestContext) {
  const shard = (await createMetaNode()).service.defaultTenant.kvShards.of('rocketmq/txn')
  const ranges = t.mock.method(shard, 'range').mock
  return { shard, ranges }
}

test('a list follows each change of another broker', async (t) => {
  const { shard, ranges } = await setUp(t)
  const [reader, writer] = [new HalfStore(shard), new HalfStore(shard)]
  assert.deepEqual(await statesIn(reader), [])
  await begin(writer, 'a')
  assert.deepEqual(await statesIn(reader), ['a open'])
  const transaction = must(await writer.get('a'), 'it was created')
  await writer.update(transaction, 'committed', 0)
  assert.equal(await writer.update(transaction, 'aborted', 0), false)
  assert.deepEqual(await statesIn(reader), ['a committed'])
  await writer.remove(transaction)
  assert.deepEqual([await statesIn(reader), await statesIn(reader), ranges.callCount()], [[], [], 4])
})

test('other writes to the shard do not make a broker read the transactions again', async (t) => {
  const { shard, ranges } = await setUp(t)
  const store = new HalfStore(shard)
  await begin(store, 'a')
  await store.list()
  await shard.transaction({ compares: [], success: [{ kind: 'put', key: Buffer.from('kafka/offset'), value: Buffer.of(1) }], failure: [] })
  assert.deepEqual([await statesIn(store), ranges.callCount()], [['a open'], 1])
})
