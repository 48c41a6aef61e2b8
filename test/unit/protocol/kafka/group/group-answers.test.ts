// SPDX-License-Identifier: Apache-2.0
// Answers of the group coordinator that clients know from Apache Kafka: what is hidden, what is not found, and which offset counts.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { must } from '#base/assert'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import {
  CONSUMER_GROUP_DESCRIBE,
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from '../../../../../src/protocol/kafka/group/message/admin-messages.ts'
import { CONSUMER_GROUP_HEARTBEAT, JOIN_GROUP } from '../../../../../src/protocol/kafka/group/message/member-messages.ts'
import { OFFSET_COMMIT, OFFSET_DELETE, OFFSET_FETCH } from '../../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { endInGroup } from '../../../../../src/protocol/kafka/transaction/participant-writer.ts'
import { type GroupNode, GroupWorld } from './group-nodes.ts'

const CONSUMER = { groupId: 'g', memberId: 'm', epoch: 0, rebalanceTimeoutMs: 1000, topicNames: ['t'] }
const TRANSACTION = { producer: 1, token: 1 }

async function start(): Promise<{ readonly world: GroupWorld; readonly node: GroupNode }> {
  const world = await GroupWorld.create()
  return { world, node: await world.node(1) }
}

async function commit(node: GroupNode, offset: number, name = 't'): Promise<number | undefined> {
  const topics = [{ name, partitions: [{ index: 0, offset, metadata: '' }] }]
  return (await node.call(OFFSET_COMMIT, { groupId: 'g', memberId: '', generation: -1, topics })).topics[0]?.partitions[0]?.error
}

const allOffsets = async (node: GroupNode): Promise<readonly number[]> =>
  (await node.call(OFFSET_FETCH, { groupId: 'g', topics: null }, 7)).topics.flatMap(({ partitions }) =>
    partitions.map(({ offset }) => offset),
  )

describe('a client with few permissions', () => {
  it('learns nothing about the members of a group that reads a topic which it may not describe', async () => {
    const { node } = await start()
    await node.call(CONSUMER_GROUP_HEARTBEAT, CONSUMER)
    node.denied.add('t')
    const [described] = (await node.call(CONSUMER_GROUP_DESCRIBE, { groupIds: ['g'] })).groups
    assert.deepEqual([described?.error, described?.members], [KAFKA_ERROR.topicAuthorizationFailed, []])
    assert.deepEqual((await node.call(DESCRIBE_GROUPS, { groupIds: ['g'] }, 5)).groups[0]?.members, [])
  })

  it('gets no offsets of a topic that it may only write to', async () => {
    const { node } = await start()
    await commit(node, 5)
    node.denied.add('describeOffsets t')
    assert.deepEqual(await allOffsets(node), [])
  })

  it('is refused the group before its request is validated', async () => {
    const { node } = await start()
    node.denied.add('g').add('t')
    const join = { groupId: 'g', memberId: '', sessionTimeoutMs: 1, protocolType: 'consumer', protocols: [] }
    assert.equal((await node.call(JOIN_GROUP, join)).error, KAFKA_ERROR.groupAuthorizationFailed)
    assert.equal((await node.call(CONSUMER_GROUP_HEARTBEAT, CONSUMER)).error, KAFKA_ERROR.groupAuthorizationFailed)
  })
})

describe('an unknown group', () => {
  it('is dead to old clients, and not found from DescribeGroups 6 on', async () => {
    const { node } = await start()
    const errorIn = async (version: number) => (await node.call(DESCRIBE_GROUPS, { groupIds: ['g'] }, version)).groups[0]?.error
    assert.deepEqual([await errorIn(5), await errorIn(6)], [KAFKA_ERROR.none, KAFKA_ERROR.groupIdNotFound])
  })

  it('is not created by a commit that stores nothing', async () => {
    const { node } = await start()
    node.denied.add('t')
    assert.deepEqual(
      [await commit(node, 1), await commit(node, 1, 'none')],
      [KAFKA_ERROR.topicAuthorizationFailed, KAFKA_ERROR.unknownTopicOrPartition],
    )
    assert.deepEqual((await node.call(LIST_GROUPS, {})).groups, [])
  })
})

describe('a transaction that commits', () => {
  const overtakers: readonly (readonly [string, (node: GroupNode) => Promise<unknown>, readonly number[]])[] = [
    ['a later commit', (node) => commit(node, 3), [3]],
    [
      'a deletion of the offset',
      (node) => node.call(OFFSET_DELETE, { groupId: 'g', topics: [{ name: 't', partitions: [{ index: 0 }] }] }),
      [],
    ],
    ['a deletion of the group', (node) => node.call(DELETE_GROUPS, { groupIds: ['g'] }), []],
  ]
  for (const [name, overtake, expected] of overtakers)
    it(`does not undo ${name}`, async () => {
      const { world, node } = await start()
      await commit(node, 1)
      const group = must(node.side.coordinator.loaded('g'), 'the commit has created the group')
      const offset = { offset: 5, leaderEpoch: -1, metadata: '', committedAtMs: world.clock.realtime() }
      group.step(() => group.staged.stage(TRANSACTION, must(world.topics.byName('t'), 'the topic exists').id, 0, offset))
      await overtake(node)
      const successor = await world.node(2)
      assert.ok(await world.settle(endInGroup(successor.side.coordinator, 'g', TRANSACTION, true)))
      assert.deepEqual(await allOffsets(successor), expected)
    })
})

it('a static member that has left for now keeps its partitions, and its group is reconciling', async () => {
  const { node } = await start()
  await node.call(CONSUMER_GROUP_HEARTBEAT, { ...CONSUMER, instanceId: 'i' })
  await node.call(CONSUMER_GROUP_HEARTBEAT, { groupId: 'g', memberId: 'm', epoch: -2, instanceId: 'i' })
  const [group] = (await node.call(CONSUMER_GROUP_DESCRIBE, { groupIds: ['g'] })).groups
  assert.deepEqual([group?.state, group?.members[0]?.assignment.topics[0]?.partitions], ['Reconciling', [0, 1, 2, 3]])
})
