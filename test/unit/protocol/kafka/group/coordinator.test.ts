// SPDX-License-Identifier: Apache-2.0
// Group requests: stored state, coordinator failover, and fencing of the previous coordinator.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { readRequest } from '../../../../../src/protocol/kafka/codec/api.ts'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { WireReader } from '../../../../../src/protocol/kafka/codec/wire-reader.ts'
import { decodeAssignment, encodeAssignment, encodeSubscription } from '../../../../../src/protocol/kafka/group/core/consumer-protocol.ts'
import {
  CONSUMER_GROUP_DESCRIBE,
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from '../../../../../src/protocol/kafka/group/message/admin-messages.ts'
import {
  CONSUMER_GROUP_HEARTBEAT,
  FIND_COORDINATOR,
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  SYNC_GROUP,
} from '../../../../../src/protocol/kafka/group/message/member-messages.ts'
import { OFFSET_COMMIT, OFFSET_DELETE, OFFSET_FETCH } from '../../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { GroupMetrics } from '../../../../../src/protocol/kafka/group/operator/group-metrics.ts'
import { LagCalculator } from '../../../../../src/protocol/kafka/group/operator/lag.ts'
import { LocalGroups } from '../../../../../src/protocol/kafka/group/operator/local-groups.ts'
import { claimKey, GROUP_KEYS, spanOf } from '../../../../../src/protocol/kafka/group/store/group-keys.ts'
import { CLUSTER_NAME } from '../../../../../src/protocol/kafka/service.ts'
import { NO_HOMES } from '../record/fake-logs.ts'
import { type GroupNode, GroupWorld, NO_SHARES, type Tap } from './group-nodes.ts'

const DAY_MS = 86_400_000
const OUTSIDER = { groupId: 'g', memberId: '', generation: -1 }
const JOIN = {
  groupId: 'g',
  memberId: '',
  sessionTimeoutMs: 30_000,
  protocolType: 'consumer',
  protocols: [{ name: 'range', metadata: encodeSubscription(['t']) }],
}
const CONSUMER = { groupId: 'g', memberId: 'm', epoch: 0, rebalanceTimeoutMs: 1000, topicNames: ['t'] }

const commitOf = (offset: number, sender = OUTSIDER, name = 't', metadata = '') => ({
  ...sender,
  topics: [{ name, partitions: [{ index: 0, offset, metadata }] }],
})

const commit = async (node: GroupNode, ...what: Parameters<typeof commitOf>): Promise<number | undefined> =>
  (await node.call(OFFSET_COMMIT, commitOf(...what))).topics[0]?.partitions[0]?.error

async function committed(node: GroupNode, groupId = 'g', name = 't'): Promise<number | string | undefined> {
  const { error, topics } = await node.call(OFFSET_FETCH, { groupId, topics: [{ name, partitions: [0] }] }, 7)
  return error === 0 ? topics[0]?.partitions[0]?.offset : `error ${error}`
}

/** The only member of a group, in a version that needs no second join. */
async function member(node: GroupNode, assignment = encodeAssignment([{ name: 't', partitions: [0, 1] }])): Promise<typeof OUTSIDER> {
  const { memberId, generation } = await node.call(JOIN_GROUP, JOIN, 3)
  const sender = { groupId: 'g', memberId, generation }
  assert.equal((await node.call(SYNC_GROUP, { ...sender, assignments: [{ memberId, assignment }] })).error, 0)
  return sender
}

const listed = async (node: GroupNode): Promise<string> =>
  (await node.call(LIST_GROUPS, {})).groups.map(({ groupId, state }) => `${groupId} ${state}`).join()

const coordinatorAt = async (node: GroupNode): Promise<number | undefined> =>
  (await node.call(FIND_COORDINATOR, { keys: ['g'] })).coordinators[0]?.nodeId

describe('a new coordinator after failover', () => {
  it('keeps members and offsets without a rebalance, and the old coordinator can neither commit nor fetch offsets', async () => {
    const world = await GroupWorld.create()
    const [one, two] = [await world.node(1), await world.node(2)]
    const sender = await member(one)
    assert.equal(await commit(one, 5, sender), 0)
    assert.equal((await two.call(HEARTBEAT, sender)).error, 0)
    assert.equal(await commit(one, 6, sender), KAFKA_ERROR.notCoordinator)
    assert.equal(await committed(two), 5)
    assert.equal(await commit(one, 7, sender), 0, 'the coordinator reloads the group')
    assert.equal(await committed(two), 'error 16')
    assert.equal(await committed(two), 7)
  })

  it('loads a group larger than one transaction, and deletes its chunks when it shrinks', async () => {
    const world = await GroupWorld.create()
    const [one, two] = [await world.node(1), await world.node(2)]
    const assignment = Buffer.alloc(2_000_000, 'large assignment')
    const sender = await member(one, assignment)
    assert.ok((await two.call(SYNC_GROUP, { ...sender, assignments: [] })).assignment.equals(assignment))
    await two.call(LEAVE_GROUP, sender, 0)
    assert.deepEqual(await world.storedKeys(), [1, 2])
  })

  it('loads the state from before an interrupted large write', async () => {
    const world = await GroupWorld.create()
    let left = Number.POSITIVE_INFINITY
    const dying: Tap = (run) => (left-- > 0 ? run() : Promise.reject(new PlatformError(ERROR_CODES.stopping, 'dies')))
    const one = await world.node(1, [], dying)
    const { memberId, generation } = await one.call(JOIN_GROUP, JOIN, 3)
    left = 2
    const sync = { groupId: 'g', memberId, generation, assignments: [{ memberId, assignment: Buffer.alloc(2_000_000) }] }
    assert.equal((await one.call(SYNC_GROUP, sync)).error, KAFKA_ERROR.notCoordinator)
    assert.equal(await listed(await world.node(2)), 'g CompletingRebalance')
  })

  it("waits for a restarted client's old member until 4 s after its node was lost, and at least 1.5 s", async () => {
    for (const [lostForMs, waitMs] of [
      [1000, 3000],
      [9000, 1500],
    ] as const) {
      const world = await GroupWorld.create()
      await member(await world.node(1))
      const two = await world.node(2)
      Object.assign(two.side.brokers, { missedAtMs: world.clock.monotonic() - lostForMs })
      const beganMs = world.clock.monotonic()
      assert.equal((await two.call(JOIN_GROUP, JOIN, 3)).members.length, 1)
      assert.equal(Math.floor((world.clock.monotonic() - beganMs) / 500) * 500, waitMs)
    }
  })

  it('is rediscovered by clients that were waiting on the old coordinator', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    await member(one)
    const waiting = one.send(JOIN_GROUP, JOIN, 3)
    assert.equal(await committed(await world.node(2)), -1)
    one.sees(1, 2)
    await world.pass(10_000)
    await world.pass(5000)
    assert.equal((await world.settle(waiting)).error, KAFKA_ERROR.notCoordinator)
    assert.equal(await coordinatorAt(one), 2)
    assert.equal(await listed(one), '')
  })

  it('keeps a group when the old coordinator returns, and moves it back after a minute without members', async () => {
    const world = await GroupWorld.create()
    const [one, two] = [await world.node(1), await world.node(2)]
    const sender = await member(two)
    await commit(two, 5, sender)
    for (const node of [one, two]) node.sees(1, 2)
    for (let seconds = 0; seconds < 180; seconds += 20) {
      await world.pass(20_000)
      assert.equal((await one.call(HEARTBEAT, sender)).error, KAFKA_ERROR.notCoordinator)
      assert.equal((await two.call(HEARTBEAT, sender)).error, 0)
    }
    assert.deepEqual([await coordinatorAt(one), await coordinatorAt(two)], [2, 2])
    await two.call(LEAVE_GROUP, sender, 0)
    for (const _minute of [1, 2]) await world.pass(60_000)
    assert.deepEqual([await coordinatorAt(one), await coordinatorAt(two)], [1, 1])
    assert.deepEqual([await committed(two), await committed(one)], ['error 16', 5])
  })

  it('expires the sessions of members that never reconnect', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    await member(one)
    await world.settle(one.side.coordinator.stop())
    const two = await world.node(2)
    await world.pass(5000)
    await world.pass(JOIN.sessionTimeoutMs)
    assert.equal(await listed(two), 'g Empty')
  })
})

describe('committed offsets', () => {
  it('are batched: a thousand commits of fifty groups take a few transactions, and keep their order', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    const commits = Array.from({ length: 50 }, (_, group) => ({ ...OUTSIDER, groupId: `g${group}` }))
    await world.settle(Promise.all(commits.flatMap((sender) => [1, 2].map((offset) => one.send(OFFSET_COMMIT, commitOf(offset, sender))))))
    assert.equal(await committed(one, 'g7'), 2)
    const entries = () => [world.meta.metadata.entries.length, world.meta.offset[0]?.entries.length ?? 0] as const
    const [inRoot, inShard] = entries()
    await world.settle(Promise.all(Array.from({ length: 1000 }, (_, at) => one.send(OFFSET_COMMIT, commitOf(at, commits[at % 50])))))
    assert.equal(entries()[0], inRoot)
    assert.ok(entries()[1] - inShard <= 2)
    assert.equal(await committed(await world.node(2), 'g49'), 999)
  })

  it('of one group are stored although another in the same transaction was taken over', async () => {
    const world = await GroupWorld.create()
    const [one, two] = [await world.node(1), await world.node(2)]
    const senders = [OUTSIDER, { ...OUTSIDER, groupId: 'other' }]
    for (const sender of senders) await commit(one, 1, sender)
    await commit(two, 2)
    const answers = await world.settle(Promise.all(senders.map((sender) => one.send(OFFSET_COMMIT, commitOf(3, sender)))))
    assert.deepEqual(
      answers.map(({ topics }) => topics[0]?.partitions[0]?.error),
      [KAFKA_ERROR.notCoordinator, 0],
    )
    assert.deepEqual([await committed(two), await committed(two, 'other')], [2, 3])
  })

  it('are not overwritten by an earlier commit whose outcome was unknown and that arrives late', async () => {
    const world = await GroupWorld.create()
    const late: Parameters<Tap>[0][] = []
    let isCutOff = false
    const slow: Tap = async (run) => {
      if (!isCutOff) return await run()
      late.push(run)
      throw new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer')
    }
    const one = await world.node(1, [], slow)
    await commit(one, 1)
    isCutOff = true
    assert.equal(await commit(one, 2), KAFKA_ERROR.notCoordinator)
    isCutOff = false
    assert.equal(await committed(one), 1)
    assert.equal(await commit(one, 3), 0)
    for (const run of late) await run()
    assert.equal(await committed(await world.node(2)), 3)
  })

  it('are acknowledged when only the answer of the store was lost', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    await commit(one, 1)
    for (const group of world.meta.offset) group.answer = new PlatformError(ERROR_CODES.outcomeUnknown, 'the leader has changed')
    assert.equal(await commit(one, 2), 0)
  })

  it('of many partitions with the largest metadata are stored, read and deleted', async () => {
    const world = await GroupWorld.create()
    world.topics.create('wide', 1000)
    const partitions = Array.from({ length: 1000 }, (_, index) => ({ index, offset: index, metadata: 'm'.repeat(4096) }))
    await (await world.node(1)).call(OFFSET_COMMIT, { ...OUTSIDER, topics: [{ name: 'wide', partitions }] })
    const two = await world.node(2)
    const { groups } = await two.call(OFFSET_FETCH, {
      groups: [
        { groupId: 'g', topics: null },
        { groupId: 'none', topics: null },
      ],
    })
    assert.deepEqual(
      groups.map(({ error, topics }) => [error, topics[0]?.partitions.at(-1)?.offset]),
      [
        [0, 999],
        [0, undefined],
      ],
    )
    const { results } = await two.call(DELETE_GROUPS, { groupIds: ['g', 'none'] })
    assert.deepEqual(
      [results.map(({ error }) => error), await world.storedKeys()],
      [
        [0, KAFKA_ERROR.groupIdNotFound],
        [0, 0],
      ],
    )
  })

  it('are accepted in version 1, which has per-partition timestamps and no retention', async () => {
    const node = await (await GroupWorld.create()).node(1)
    // Group 'g', no generation, no member; topic 't', partition 0, offset 5, no time, no metadata.
    const bytes = Buffer.from(
      '000167 ffffffff 0000 00000001 000174 00000001 00000000 0000000000000005 ffffffffffffffff 0000'.replaceAll(' ', ''),
      'hex',
    )
    await node.call(OFFSET_COMMIT, readRequest(OFFSET_COMMIT, 1, new WireReader(bytes)), 1)
    assert.equal(await committed(node), 5)
  })

  it('are deleted with their topic', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    await commit(one, 5)
    world.topics.create('t', 4)
    assert.deepEqual([await committed(one), await world.storedKeys()], [-1, [1, 1]])
  })

  it('outlast a year without members by default', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    await commit(one, 5)
    world.clock.realtime = () => world.clock.nowMs + 365 * DAY_MS
    await world.pass(120_000)
    assert.equal(await committed(one), 5)
  })

  it('expire kafka.offsets_retention after the last member has left, or when no member reads their topic', async () => {
    const world = await GroupWorld.create()
    world.topics.create('unread', 1)
    const one = await world.node(1, ['kafka.consumer_session_timeout=1h', 'kafka.offsets_retention=7d'])
    const sender = { ...OUTSIDER, memberId: 'm', generation: (await one.call(CONSUMER_GROUP_HEARTBEAT, CONSUMER)).epoch }
    for (const name of ['t', 'unread']) await commit(one, 5, sender, name)
    let daysMs = 0
    world.clock.realtime = () => world.clock.nowMs + daysMs
    const afterDays = async (days: number): Promise<readonly unknown[]> => {
      daysMs += days * DAY_MS
      await world.pass(60_000)
      return [await committed(one), await committed(one, 'g', 'unread')]
    }
    assert.deepEqual(await afterDays(6), [5, 5])
    assert.deepEqual(await afterDays(2), [5, -1])
    await one.call(CONSUMER_GROUP_HEARTBEAT, { ...CONSUMER, epoch: -1 })
    assert.deepEqual(await afterDays(6), [5, -1])
    assert.deepEqual(await afterDays(2), [-1, -1])
    await afterDays(1)
    assert.deepEqual(await world.storedKeys(), [0, 0])
  })

  it('cannot be deleted while a member reads their topic', async () => {
    const world = await GroupWorld.create()
    world.topics.create('unread', 1)
    const one = await world.node(1)
    const sender = await member(one)
    for (const name of ['t', 'unread']) await commit(one, 5, sender, name)
    const topics = ['t', 'unread', 'none'].map((name) => ({ name, partitions: [{ index: 0 }] }))
    const errors = (await one.call(OFFSET_DELETE, { groupId: 'g', topics })).topics.map(({ partitions }) => partitions[0]?.error)
    assert.deepEqual(errors, [KAFKA_ERROR.groupSubscribedToTopic, 0, KAFKA_ERROR.unknownTopicOrPartition])
    assert.deepEqual([await committed(one), await committed(one, 'g', 'unread')], [5, -1])
    assert.equal((await one.call(DELETE_GROUPS, { groupIds: ['g'] })).results[0]?.error, KAFKA_ERROR.nonEmptyGroup)
  })
})

describe('a group that an early release stored in the root store', () => {
  /** Moves the state of group 'g' from its shard to the root store, under a claim of the old form. */
  async function moveToRoot(world: GroupWorld): Promise<void> {
    const { items } = await world.shard.range(spanOf(Buffer.from(GROUP_KEYS.states)))
    const claim = { key: claimKey(GROUP_KEYS, 'g'), value: Buffer.from('{"node":1}') }
    for (const { key, value } of [...items, claim]) {
      await world.meta.service.kv.put(key, value)
      await world.shard.transaction({ compares: [], success: [{ kind: 'delete', key }], failure: [] })
    }
    assert.deepEqual(await world.storedKeys(), [items.length + 1, 0])
  }

  const dyingAfter =
    (budget: { left: number }): Tap =>
    (run) =>
      budget.left-- > 0 ? run() : Promise.reject(new PlatformError(ERROR_CODES.stopping, 'dies'))

  it('keeps its members and offsets if the move stops after any transaction', async () => {
    const assignment = Buffer.alloc(500_000, 'needs two transactions')
    for (const left of [0, 1, 2, 3, 4]) {
      const world = await GroupWorld.create()
      const one = await world.node(1)
      const sender = await member(one, assignment)
      await commit(one, 5, sender)
      await moveToRoot(world)
      assert.equal(await committed(await world.node(2, [], dyingAfter({ left }))), left < 4 ? 'error 16' : 5)
      const three = await world.node(3)
      assert.equal(await committed(three), 5)
      await commit(three, 7, sender)
      const four = await world.node(4)
      assert.equal(await committed(four), 7)
      assert.ok((await four.call(SYNC_GROUP, { ...sender, assignments: [] })).assignment.equals(assignment))
    }
  })

  it('keeps newer commits when a delayed move resumes at any transaction', async () => {
    for (const delayed of [0, 1, 2]) {
      const world = await GroupWorld.create()
      await commit(await world.node(1), 5)
      await moveToRoot(world)
      let count = 0
      let resume = (): void => assert.fail('the move is delayed')
      const two = await world.node(2, [], async (run) => {
        if (count++ === delayed)
          await new Promise<void>((resolve) => {
            resume = resolve
          })
        return await run()
      })
      const moving = two.side.coordinator.ensureLoaded('g', 'find')
      await world.pass(0)
      const three = await world.node(3)
      assert.equal(await commit(three, 6), 0)
      resume()
      assert.equal(await world.settle(moving), KAFKA_ERROR.notCoordinator)
      assert.equal(await committed(await world.node(4)), 6)
    }
  })

  it('never returns to its old offsets if its deletion stops after any transaction', async () => {
    for (const left of [0, 1, 2, 3, 4]) {
      const world = await GroupWorld.create()
      await commit(await world.node(1), 5)
      await moveToRoot(world)
      const budget = { left: Number.POSITIVE_INFINITY }
      const two = await world.node(2, [], dyingAfter(budget))
      await commit(two, 6)
      budget.left = left
      await two.call(DELETE_GROUPS, { groupIds: ['g'] })
      const three = await world.node(3)
      assert.equal(await committed(three), left < 2 ? 6 : -1)
      await three.call(DELETE_GROUPS, { groupIds: ['g'] })
      assert.deepEqual(await world.storedKeys(), [0, 0])
    }
  })
})

describe('requests about groups', () => {
  it('are refused beyond the limits', async () => {
    const world = await GroupWorld.create()
    world.topics.create('wide', 300)
    const one = await world.node(1, ['kafka.groups_max=1', 'kafka.groups_memory_max=1MiB'])
    assert.equal(await commit(one, 1, OUTSIDER, 't', 'm'.repeat(4097)), KAFKA_ERROR.offsetMetadataTooLarge)
    assert.equal(await commit(one, 1, { ...OUTSIDER, groupId: 'second' }), KAFKA_ERROR.policyViolation)
    assert.equal(await commit(one, 1, { ...OUTSIDER, groupId: 'g'.repeat(3000) }), KAFKA_ERROR.invalidGroupId)
    assert.equal((await one.call(JOIN_GROUP, { ...JOIN, sessionTimeoutMs: 999 })).error, KAFKA_ERROR.invalidSessionTimeout)
    const partitions = Array.from({ length: 300 }, (_, index) => ({ index, offset: 1, metadata: 'm'.repeat(4096) }))
    const { topics } = await one.call(OFFSET_COMMIT, { ...OUTSIDER, topics: [{ name: 'wide', partitions }] })
    assert.deepEqual([topics[0]?.partitions[0]?.error, topics[0]?.partitions[299]?.error], [0, KAFKA_ERROR.invalidCommitOffsetSize])
    await one.call(DELETE_GROUPS, { groupIds: ['g'] })
    assert.equal(one.side.coordinator.freeBytes, 1 << 20)
  })

  it('enforce group and topic permissions', async () => {
    const world = await GroupWorld.create()
    world.topics.create('t2', 1)
    const one = await world.node(1)
    await commit(one, 1)
    one.denied.add('t')
    assert.equal(await commit(one, 2), KAFKA_ERROR.topicAuthorizationFailed)
    assert.equal(await committed(one), -1)
    assert.equal((await one.call(CONSUMER_GROUP_HEARTBEAT, CONSUMER)).error, KAFKA_ERROR.topicAuthorizationFailed)
    const { assignment } = await one.call(CONSUMER_GROUP_HEARTBEAT, { ...CONSUMER, topicNames: [], regex: 't.*' })
    assert.deepEqual(
      assignment?.topics.map(({ topicId }) => world.topics.byId(topicId)?.name),
      ['t2'],
    )
    one.denied.add('g')
    assert.equal(await committed(one), 'error 30')
    assert.equal((await one.call(JOIN_GROUP, JOIN)).error, KAFKA_ERROR.groupAuthorizationFailed)
    assert.equal((await one.call(DELETE_GROUPS, { groupIds: ['g'] })).results[0]?.error, KAFKA_ERROR.groupAuthorizationFailed)
    assert.equal(await listed(one), 'g Stable', 'Describe on the cluster shows all groups')
    one.denied.add(CLUSTER_NAME)
    assert.equal(await listed(one), '')
  })

  it('change the protocol of a group that is empty, and its offsets stay', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    const sender = await member(one)
    await commit(one, 5, sender)
    await one.call(LEAVE_GROUP, { groupId: 'g', members: [{ memberId: sender.memberId, instanceId: null }] })
    assert.equal((await one.call(CONSUMER_GROUP_HEARTBEAT, CONSUMER)).error, 0)
    const two = await world.node(2)
    assert.equal(await committed(two), 5)
    const [modern] = (await two.call(CONSUMER_GROUP_DESCRIBE, { groupIds: ['g'] })).groups
    assert.deepEqual(
      [modern?.state, modern?.assignor, modern?.members[0]?.target.topics[0]?.partitions],
      ['Stable', 'uniform', [0, 1, 2, 3]],
    )
    const [classic, none] = (await two.call(DESCRIBE_GROUPS, { groupIds: ['g', 'none'] }, 5)).groups
    assert.deepEqual(decodeAssignment(classic?.members[0]?.assignment ?? Buffer.alloc(0)), [{ name: 't', partitions: [0, 1, 2, 3] }])
    assert.equal(none?.state, 'Dead')
  })

  it("use the group's own timeouts, also after a failover", async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    const changes = [
      { name: 'consumer.session.timeout.ms', operation: 'set', value: '90000' },
      { name: 'consumer.heartbeat.interval.ms', operation: 'set', value: '7000' },
    ] as const
    const alter = () => world.settle(one.groupSettings.alter('g', changes, { validateOnly: false, replacesAll: false }))
    assert.equal(await alter(), undefined)
    assert.equal((await one.call(CONSUMER_GROUP_HEARTBEAT, CONSUMER)).heartbeatIntervalMs, 7000)
    await world.settle(one.side.coordinator.stop())
    const two = await world.node(2)
    assert.equal(await world.settle(two.side.coordinator.ensureLoaded('g', 'find')), 0)
    await world.pass(80_000)
    assert.equal(two.side.coordinator.loaded('g')?.members.size, 1)
    await world.pass(10_000)
    assert.equal(two.side.coordinator.loaded('g')?.members.size, 0)
  })

  it('match a regular expression against whole names, also of topics that come later', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    const join = { ...CONSUMER, topicNames: null, regex: '(?i)a|B.' }
    assert.equal((await one.call(CONSUMER_GROUP_HEARTBEAT, { ...join, regex: 'a)(b' })).error, KAFKA_ERROR.invalidRegularExpression)
    assert.equal((await one.call(CONSUMER_GROUP_HEARTBEAT, { ...join, assignor: 'other' })).error, KAFKA_ERROR.unsupportedAssignor)
    const { epoch } = await one.call(CONSUMER_GROUP_HEARTBEAT, join)
    for (const name of ['ab', 'b1', 'b12']) world.topics.create(name, 1)
    const { assignment } = await one.call(CONSUMER_GROUP_HEARTBEAT, { groupId: 'g', memberId: 'm', epoch })
    assert.deepEqual(
      assignment?.topics.map(({ topicId }) => world.topics.byId(topicId)?.name),
      ['b1'],
    )
  })
})

describe('an operator', () => {
  const ends = {
    of: async () => ({ first: 10, end: 100 }),
    count: async (_topic: unknown, _index: number, from: number, end: number) => ({ messages: end - from, isEstimate: false }),
    catchUp: async () => {},
    ofUnavailable: () => undefined,
    startRound: () => {},
  }

  it('sees assignments and lag, and resets the offsets once the members have left', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    const groups = new LocalGroups(one.side, {
      ends,
      shares: NO_SHARES,
      topics: { stored: () => undefined },
      search: { firstSince: async () => undefined },
      homeQueries: NO_HOMES,
    })
    const sender = await member(one)
    const [uncommitted] = (await world.settle(groups.page(undefined, 1, 't'))).groups
    assert.deepEqual([uncommitted?.topics, uncommitted?.lag, uncommitted?.isLagEstimated], [['t'], 4 * 90, true])
    await commit(one, 40, sender)
    const { lag, offsets } = await world.settle(groups.describe(JOIN.groupId))
    assert.deepEqual(
      [lag, offsets.map((row) => [row.partition, row.lag, row.memberId])],
      [
        330,
        [
          [0, 60, sender.memberId],
          // A partition without an offset counts from its start.
          [1, 90, sender.memberId],
          [2, 90, undefined],
          [3, 90, undefined],
        ],
      ],
    )
    await assert.rejects(world.settle(groups.resetOffsets('g', { to: 'earliest' })), { code: ERROR_CODES.conflict })
    await one.call(LEAVE_GROUP, sender, 0)
    await assert.rejects(world.settle(groups.resetOffsets('g', { topic: 't', partitions: [4], to: 'latest' })), {
      code: ERROR_CODES.notFound,
    })
    await world.settle(groups.resetOffsets('g', { to: 'earliest' }))
    assert.equal(await committed(one), 10)
    await world.settle(groups.delete('g'))
    await assert.rejects(world.settle(groups.describe(JOIN.groupId)), { code: ERROR_CODES.notFound })
  })

  it('copies offsets only into an unfinished topic, and only while no member can see it', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    const topic = { ...(one.side.topics.byName('t') ?? assert.fail()), replicas: undefined, settings: {} }
    const copy = (offset: number, unfinished: typeof topic.unfinished, isShare = false): Promise<void> => {
      const topics = { stored: () => ({ ...topic, unfinished }) }
      const groups = new LocalGroups(one.side, {
        ends,
        shares: NO_SHARES,
        topics,
        search: { firstSince: async () => undefined },
        homeQueries: NO_HOMES,
      })
      return world.settle(groups.copyOffsets('g', { topic, isShare, offsets: [{ partition: 0, offset, metadata: '' }] }))
    }
    await copy(2, 'read-only')
    await copy(0, 'read-only')
    assert.equal(await committed(one), 0, 'a copied offset follows a reset in the source')
    await commit(one, 1)
    await copy(0, 'read-only')
    await assert.rejects(copy(2, undefined), /no longer being copied/)
    await assert.rejects(copy(2, 'hidden', true), /no longer a share group/)
    await member(one)
    await assert.rejects(copy(2, 'read-only'), /has members/)
    assert.equal(await committed(one), 1)
    await copy(3, 'hidden')
    assert.equal(await committed(one), 3)
  })

  it('finds the lag of a group in the metrics, until the group is gone', async () => {
    const world = await GroupWorld.create()
    const one = await world.node(1)
    const backlogs: string[] = []
    await new GroupMetrics(
      { clock: world.clock, metrics: one.metrics },
      one.side.coordinator,
      () => new LagCalculator(world.topics, ends, NO_SHARES),
      { startRound: () => ({ add: ({ name, messages }) => backlogs.push(`${name} ${messages}`), end: () => backlogs.push('end') }) },
    ).start()
    const lag = (): number => one.metrics.value('robustmq_kafka_group_lag', { group: 'g', topic: 't' })
    await commit(one, 3)
    await world.pass(5000)
    assert.equal(lag(), 4 * 90)
    await one.call(DELETE_GROUPS, { groupIds: ['g'] })
    await world.pass(5000)
    assert.equal(lag(), 0)
    assert.deepEqual(backlogs, ['g 360', 'end', 'end'])
  })
})
