// SPDX-License-Identifier: Apache-2.0
// The records of __consumer_offsets, collected from two coordinators.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runSync } from '#base/async/slicer'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { NodeCompression } from '#runtime'
import { WireReader } from '../../../../../src/protocol/kafka/codec/wire-reader.ts'
import { DELETE_GROUPS } from '../../../../../src/protocol/kafka/group/message/admin-messages.ts'
import { OFFSET_COMMIT } from '../../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { OffsetsCollector } from '../../../../../src/protocol/kafka/offsets-topic/offsets-collector.ts'
import { OffsetsReader } from '../../../../../src/protocol/kafka/offsets-topic/offsets-reader.ts'
import { OFFSET_KEY, OFFSET_VALUE } from '../../../../../src/protocol/kafka/offsets-topic/record-format.ts'
import { openRecords } from '../../../../../src/protocol/kafka/record/kafka-record-cursor.ts'
import { FakeCaller } from '../record/fake-logs.ts'
import { messagesIn } from '../record/sent-batch.ts'
import { GroupWorld } from './group-nodes.ts'

type Handlers = Record<string, (...parameters: unknown[]) => Promise<unknown>>

function* decode(batch: Buffer): Generator<string> {
  for (const cursor = runSync(openRecords(new NodeCompression(), batch)); cursor.next(); ) {
    const readerOf = ({ start, end }: typeof cursor.key) => new WireReader(cursor.bytes.subarray(start, end))
    const { group, topic, partition } = OFFSET_KEY.read(readerOf(cursor.key))
    yield `${group} ${topic}/${partition} ${cursor.value.isNull ? 'deleted' : OFFSET_VALUE.read(readerOf(cursor.value)).offset}`
  }
}

async function rig() {
  const world = await GroupWorld.create()
  const reachable = new Map<number, Handlers>()
  const queries: string[] = []
  const at = (node: number, method: string, parameters: unknown[]) => {
    queries.push(method)
    return reachable.get(node)?.[method]?.(...parameters)
  }
  const all = async (method: string, parameters: unknown[]) => ({
    answers: await Promise.all([...reachable.keys()].map(async (node) => ({ node, value: await at(node, method, parameters) }))),
  })
  const brokerOf = async (id: number) => {
    const node = await world.node(id)
    node.sees(id, 3 - id)
    const share = (_name: string, handlers: Handlers) => reachable.set(id, handlers) && { at, all }
    const commit = (groupId: string, offset: number, { name = 't', count = 1, metadata = '' } = {}) => {
      const partitions = Array.from({ length: count }, (_, index) => ({ index, offset, metadata }))
      return node.call(OFFSET_COMMIT, { groupId, generation: -1, memberId: '', topics: [{ name, partitions }] })
    }
    return { node, commit, reader: new OffsetsReader(node.side, new OffsetsCollector(node.side, { share } as unknown as ClusterQueries)) }
  }
  const [one, two] = [await brokerOf(1), await brokerOf(2)]
  const consumer = { caller: new FakeCaller(), position: 0 }
  /** Reads to the high watermark, a second later. */
  const poll = async ({ reader } = one): Promise<readonly string[]> => {
    await world.pass(1000)
    for (const records: string[] = []; ; ) {
      const { batch, end } = (await world.settle(reader.read(consumer.caller, consumer.position, 1 << 18))) ?? assert.fail('out of range')
      if (batch === undefined) return records
      records.push(...decode(batch))
      consumer.position = (messagesIn(batch).at(-1)?.offset ?? 0) + 1
      if (consumer.position === end) return records
    }
  }
  return { world, reachable, queries, one, two, consumer, poll }
}

test('a consumer gets the state and then the changes, and nothing is collected without one', async () => {
  const { world, queries, one, two, poll } = await rig()
  await one.commit('a', 1, { count: 2 })
  await two.commit('b', 2)
  await world.pass(2000)
  assert.equal(queries.length, 0)
  assert.deepEqual(await poll(), ['a t/0 1', 'a t/1 1', 'b t/0 2'])
  await one.commit('a', 1)
  await two.node.call(DELETE_GROUPS, { groupIds: ['b'] })
  assert.deepEqual(await poll(), ['a t/0 1', 'b t/0 deleted'])
  queries.length = 0
  assert.deepEqual(await poll(), [])
  await world.pass(2000)
  assert.deepEqual(queries, ['versions', 'versions'])
})

test('the groups of an unreachable coordinator are not reported as deleted, and continue on the next one', async () => {
  const { reachable, one, two, poll } = await rig()
  await two.commit('b', 2)
  await poll()
  reachable.delete(2)
  assert.deepEqual(await poll(), [])
  one.node.sees(1)
  await one.commit('b', 3)
  assert.deepEqual(await poll(), ['b t/0 3'])
})

test('a consumer that changes brokers, in either direction, gets the state again at higher offsets', async () => {
  const { world, one, two, consumer, poll } = await rig()
  await one.commit('a', 1)
  for (const broker of [one, two, one]) {
    const before = consumer.position
    assert.deepEqual(await poll(broker), ['a t/0 1'])
    assert.ok(consumer.position > before)
  }
  assert.equal(await world.settle(one.reader.read(consumer.caller, 2 ** 53, 1000)), undefined)
})

test('groups and topics that the client may not describe are left out, also of the end offset', async () => {
  const { world, one, consumer, poll } = await rig()
  world.topics.create('secret', 1)
  consumer.caller.permissions.can = (_operation, _type, name) => name !== 'secret'
  await one.commit('a', 1)
  await one.commit('a', 2, { name: 'secret' })
  await one.commit('secret', 3)
  assert.deepEqual(await poll(), ['a t/0 1'])
  assert.equal(await world.settle(one.reader.end(consumer.caller)), consumer.position)
})

test('groups that take several pages and fetches arrive whole', async () => {
  const { world, two, poll } = await rig()
  const expected: string[] = []
  for (const name of ['x', 'y']) world.topics.create(name, 150)
  for (const group of ['a', 'b'])
    for (const name of ['x', 'y']) {
      await two.commit(group, 7, { name, count: 150, metadata: 'm'.repeat(4000) })
      expected.push(...Array.from({ length: 150 }, (_, index) => `${group} ${name}/${index} 7`))
    }
  assert.deepEqual(await poll(), expected)
})
