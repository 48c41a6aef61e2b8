// SPDX-License-Identifier: Apache-2.0
// Requests to a group that changes its protocol while it has members.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { decodeAssignment, encodeAssignment, encodeSubscription } from '../../../../../src/protocol/kafka/group/core/consumer-protocol.ts'
import {
  CONSUMER_GROUP_DESCRIBE,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
  MEMBER_TYPE,
} from '../../../../../src/protocol/kafka/group/message/admin-messages.ts'
import {
  CONSUMER_GROUP_HEARTBEAT,
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  SYNC_GROUP,
} from '../../../../../src/protocol/kafka/group/message/member-messages.ts'
import { OFFSET_COMMIT } from '../../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { type GroupNode, GroupWorld } from './group-nodes.ts'
import { subscriptionOf } from './migration-model.ts'

const { illegalGeneration, rebalanceInProgress, unknownMemberId, inconsistentGroupProtocol, fencedInstanceId } = KAFKA_ERROR
const ALL = [{ name: 't', partitions: [0, 1, 2, 3] }]
const NEW = { groupId: 'g', memberId: 'new', epoch: 0, rebalanceTimeoutMs: 60_000, topicNames: ['t'], owned: [] }
const JOIN = {
  groupId: 'g',
  memberId: '',
  sessionTimeoutMs: 30_000,
  rebalanceTimeoutMs: 10_000,
  protocolType: 'consumer',
  protocols: [{ name: 'range', metadata: encodeSubscription(['t']) }],
}

type Sender = { readonly groupId: string; readonly memberId: string; readonly generation: number; readonly instanceId: string | null }

async function join(node: GroupNode, fields: Partial<typeof JOIN & { instanceId: string }> = {}): Promise<Sender> {
  const { error, memberId, generation } = await node.call(JOIN_GROUP, { ...JOIN, ...fields }, fields.instanceId === undefined ? 3 : 5)
  assert.equal(error, 0)
  return { groupId: 'g', memberId, generation, instanceId: fields.instanceId ?? null }
}

/** A classic group whose only member has all partitions. */
async function classicGroup(fields: Parameters<typeof join>[1] = {}, assignment = encodeAssignment(ALL), settings: readonly string[] = []) {
  const world = await GroupWorld.create()
  const node = await world.node(1, settings)
  const old = await join(node, fields)
  await node.call(SYNC_GROUP, { ...old, assignments: [{ memberId: old.memberId, assignment }] })
  return { world, node, old }
}

const synced = async (node: GroupNode, sender: Sender) =>
  decodeAssignment((await node.call(SYNC_GROUP, { ...sender, assignments: [] })).assignment).flatMap(({ partitions }) => partitions)

const beat = async (node: GroupNode, sender: Sender) => (await node.call(HEARTBEAT, sender)).error

async function commit(node: GroupNode, sender: Sender) {
  const topics = [{ name: 't', partitions: [{ index: 0, offset: 1, metadata: '' }] }]
  return (await node.call(OFFSET_COMMIT, { ...sender, topics })).topics[0]?.partitions[0]?.error
}

async function partitionsOfNew(node: GroupNode, epoch: number) {
  return (await node.call(CONSUMER_GROUP_HEARTBEAT, { ...NEW, epoch })).assignment?.topics.flatMap(({ partitions }) => partitions)
}

const listed = async (node: GroupNode) => (await node.call(LIST_GROUPS, {})).groups.map(({ type, state }) => `${type} ${state}`).join()

describe('a running classic group', () => {
  it('moves partitions to a new-protocol member once a cooperative member has revoked them, across failovers', async () => {
    const owning = (partitions: number[]) => [{ name: 'cooperative-sticky', metadata: subscriptionOf(['t'], [{ name: 't', partitions }]) }]
    const { world, node, old } = await classicGroup({ protocols: owning([]) })
    const { epoch } = await node.call(CONSUMER_GROUP_HEARTBEAT, NEW)
    const two = await world.node(2)
    assert.deepEqual([await listed(two), await beat(two, old), await commit(two, old)], ['consumer Reconciling', rebalanceInProgress, 0])
    const revoking = await join(two, { memberId: old.memberId, protocols: owning([0, 1, 2, 3]) })
    assert.deepEqual([revoking, await synced(two, old), await partitionsOfNew(two, epoch)], [old, [0, 1], []])

    const three = await world.node(3)
    const settled = await join(three, { memberId: old.memberId, protocols: owning([0, 1]) })
    assert.deepEqual(
      [await synced(three, settled), await partitionsOfNew(three, epoch)],
      [
        [0, 1],
        [2, 3],
      ],
    )
    assert.deepEqual([await commit(three, old), await commit(three, settled), await beat(three, settled)], [illegalGeneration, 0, 0])
    const [group] = (await three.call(CONSUMER_GROUP_DESCRIBE, { groupIds: ['g'] })).groups
    assert.deepEqual(
      [group?.state, group?.members.map(({ memberType }) => memberType)],
      ['Stable', [MEMBER_TYPE.classic, MEMBER_TYPE.consumer]],
    )
    const [described] = (await three.call(DESCRIBE_GROUPS, { groupIds: ['g'] }, 5)).groups
    assert.deepEqual(
      described?.members.map(({ assignment }) => decodeAssignment(assignment)[0]?.partitions),
      [
        [0, 1],
        [2, 3],
      ],
    )
  })

  it('is classic again when the last new-protocol member leaves, and a member that lagged behind can still commit', async () => {
    const { world, node, old } = await classicGroup()
    await node.call(CONSUMER_GROUP_HEARTBEAT, NEW)
    await node.call(CONSUMER_GROUP_HEARTBEAT, { ...NEW, epoch: -1 })
    const two = await world.node(2)
    assert.deepEqual(
      [await listed(two), await beat(two, old), await commit(two, old)],
      ['classic PreparingRebalance', rebalanceInProgress, 0],
    )
    assert.equal((await two.call(JOIN_GROUP, { ...JOIN, memberId: old.memberId })).leader, old.memberId)
    assert.equal(await commit(two, old), illegalGeneration)
  })

  it("hands a static member's partitions to its successor of the other protocol, and fences the predecessor", async () => {
    const { node, old } = await classicGroup({ instanceId: 'i' })
    const { epoch, assignment } = await node.call(CONSUMER_GROUP_HEARTBEAT, { ...NEW, instanceId: 'i' })
    assert.deepEqual(assignment?.topics[0]?.partitions, [0, 1, 2, 3])
    assert.deepEqual([await beat(node, old), await commit(node, old)], [fencedInstanceId, KAFKA_ERROR.unknownMemberId])
    await node.call(CONSUMER_GROUP_HEARTBEAT, { ...NEW, instanceId: 'i', epoch: -2 })
    assert.ok((await join(node, { instanceId: 'i' })).generation >= epoch)
    assert.equal(await listed(node), 'classic PreparingRebalance')
  })

  it('rebalances when a static cooperative member restarts before it has released its revoked partitions', async () => {
    const owning = (owned: typeof ALL) => ({
      instanceId: 'i',
      protocols: [{ name: 'cooperative-sticky', metadata: subscriptionOf(['t'], owned) }],
    })
    const settled = await classicGroup(owning(ALL))
    assert.equal((await join(settled.node, owning([]))).generation, settled.old.generation)
    const revoking = await classicGroup(owning(ALL), encodeAssignment([{ name: 't', partitions: [0, 1] }]))
    assert.equal((await join(revoking.node, owning([]))).generation, revoking.old.generation + 1)
  })

  it('removes a classic member that keeps up its heartbeats but does not rejoin', async () => {
    const { world, node, old } = await classicGroup()
    const { epoch } = await node.call(CONSUMER_GROUP_HEARTBEAT, NEW)
    for (let count = 0; count < 2; count++) {
      assert.equal(await beat(node, old), rebalanceInProgress)
      await world.pass(JOIN.rebalanceTimeoutMs / 2)
    }
    assert.deepEqual([await beat(node, old), await partitionsOfNew(node, epoch)], [unknownMemberId, [0, 1, 2, 3]])
  })

  it('keeps the requests of each member to its own protocol', async () => {
    const { node, old } = await classicGroup()
    const { epoch } = await node.call(CONSUMER_GROUP_HEARTBEAT, NEW)
    const joinError = async (fields: Partial<typeof JOIN>) => (await node.call(JOIN_GROUP, { ...JOIN, ...fields })).error
    assert.equal(await beat(node, { ...old, memberId: 'new', generation: epoch }), unknownMemberId)
    assert.equal((await node.call(CONSUMER_GROUP_HEARTBEAT, { ...NEW, memberId: old.memberId, epoch: 1 })).error, unknownMemberId)
    assert.equal(await joinError({ memberId: 'new' }), unknownMemberId)
    assert.equal(await joinError({ protocolType: 'connect' }), inconsistentGroupProtocol)
    assert.equal(await joinError({ protocols: [{ name: 'other', metadata: encodeSubscription(['t']) }] }), inconsistentGroupProtocol)
    assert.equal(await joinError({ protocols: [{ name: 'range', metadata: Buffer.of(0) }] }), inconsistentGroupProtocol)
    await node.call(LEAVE_GROUP, { groupId: 'g', members: [old] })
    assert.deepEqual(await partitionsOfNew(node, epoch), [0, 1, 2, 3])
  })

  it('is not disturbed by a new-protocol member that it refuses', async () => {
    const withUserData = Buffer.concat([encodeAssignment(ALL).subarray(0, -4), Buffer.of(0, 0, 0, 1, 7)])
    const streams = { protocols: [{ name: 'stream', metadata: encodeSubscription(['t']) }] }
    const cases = [
      [await classicGroup({ protocolType: 'connect' }), /^69 .*'connect'/],
      [await classicGroup({ protocols: [{ name: 'range', metadata: Buffer.of(0) }] }), /^69 .*malformed/],
      [await classicGroup(streams, withUserData), /^69 .*'stream' sends user data/],
      [await classicGroup({}, undefined, ['kafka.group_members_max=1']), /^81 /],
    ] as const
    for (const [{ node, old }, expected] of cases) {
      const { error, message } = await node.call(CONSUMER_GROUP_HEARTBEAT, NEW)
      assert.match(`${error} ${message}`, expected)
      assert.deepEqual([await listed(node), await beat(node, old)], ['classic Stable', 0])
    }
    const { node } = await classicGroup({}, withUserData)
    assert.equal((await node.call(CONSUMER_GROUP_HEARTBEAT, NEW)).error, 0)
  })
})
