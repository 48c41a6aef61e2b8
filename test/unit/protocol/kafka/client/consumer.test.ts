// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '#base/async/sleep'
import type { ConsumerListener, GroupConsumer, GroupSubscription, RemoteRecord } from '#contract/client/kafka-gateway'
import { assignRoundRobin } from '../../../../../src/protocol/kafka/client/consumer/round-robin.ts'
import { createKafkaGateway } from '../../../../../src/protocol/kafka/client/gateway.ts'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { FETCH, LIST_OFFSETS } from '../../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { decodeAssignment } from '../../../../../src/protocol/kafka/group/core/consumer-protocol.ts'
import {
  FIND_COORDINATOR,
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  SYNC_GROUP,
} from '../../../../../src/protocol/kafka/group/message/member-messages.ts'
import { OFFSET_COMMIT, OFFSET_FETCH } from '../../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { REMOTE, ScriptedCluster } from './scripted-cluster.ts'
import { plainBatch } from './stored-batches.ts'

/** A group of one member, on a topic whose partitions are one batch each. */
class Rig implements ConsumerListener {
  readonly cluster = new ScriptedCluster()
  readonly logs: string[][]
  readonly committed = new Map<number, number>()
  readonly stored: string[] = []
  readonly lags: (number | undefined)[] = []
  trouble: string | undefined
  /** Storing fails beyond this number of records. */
  capacity = Number.POSITIVE_INFINITY
  generation = 0
  isRebalancing = false
  coordinator = 1

  constructor(...logs: string[][]) {
    this.logs = logs
    this.cluster.leaders = logs.map((_, index) => index + 1)
    this.#serveLogs()
    this.#serveGroup()
  }

  consume(start: GroupSubscription['start'] = 'earliest'): GroupConsumer {
    return createKafkaGateway(this.cluster.ports)
      .open(REMOTE)
      .consume({ group: 'g', topics: ['t'], start }, this)
  }

  async store(records: readonly RemoteRecord[]): Promise<boolean> {
    if (this.stored.length + records.length > this.capacity) return false
    this.stored.push(...records.map(({ value }) => String(value)))
    return true
  }

  onProgress(lag: number | undefined, trouble: string | undefined): void {
    if (lag !== this.lags.at(-1)) this.lags.push(lag)
    this.trouble = trouble
  }

  #serveLogs(): void {
    const { cluster, logs } = this
    cluster.on(LIST_OFFSETS, ({ topics }) => ({
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ index, timeMs }) => ({ index, error: 0, offset: timeMs === -2 ? 0 : logs[index]?.length })),
      })),
    }))
    const read = (broker: number, id: string, { index, offset }: { index: number; offset: number }) => {
      const log = logs[index] ?? []
      if (id !== cluster.topicId) return { index, error: KAFKA_ERROR.unknownTopicId, records: null }
      if (cluster.leaders[index] !== broker) return { index, error: KAFKA_ERROR.notLeaderOrFollower, records: null }
      if (offset > log.length) return { index, error: KAFKA_ERROR.offsetOutOfRange, records: null }
      return { index, error: 0, highWatermark: log.length, records: offset < log.length ? plainBatch(0, ...log) : null }
    }
    cluster.on(FETCH, async ({ topics, waitMsMax }, { broker }) => {
      await sleep(cluster.clock, waitMsMax)
      return { topics: topics.map(({ id, partitions }) => ({ id, partitions: partitions.map((each) => read(broker, id, each)) })) }
    })
  }

  #serveGroup(): void {
    const { cluster, committed } = this
    const errorAt = (broker: number): number => (broker === this.coordinator ? KAFKA_ERROR.none : KAFKA_ERROR.notCoordinator)
    cluster.on(FIND_COORDINATOR, () => ({ host: 'broker.test', port: this.coordinator }))
    cluster.on(JOIN_GROUP, ({ memberId, protocols }) => {
      const { name, metadata } = protocols[0] ?? assert.fail('no protocol')
      assert.equal(name, 'RoundRobinAssigner')
      const joined = { protocolName: name, leader: 'm', memberId: 'm', members: [{ memberId, metadata }] }
      if (memberId === '') return { ...joined, error: KAFKA_ERROR.memberIdRequired, generation: -1 }
      this.isRebalancing = false
      return { ...joined, error: 0, generation: ++this.generation }
    })
    cluster.on(SYNC_GROUP, ({ assignments }) => ({ error: 0, assignment: assignments[0]?.assignment ?? assert.fail('no assignment') }))
    cluster.on(HEARTBEAT, (_, { broker }) => ({ error: this.isRebalancing ? KAFKA_ERROR.rebalanceInProgress : errorAt(broker) }))
    cluster.on(LEAVE_GROUP, () => ({ error: 0 }))
    cluster.on(OFFSET_FETCH, () => ({
      topics: [{ name: 't', partitions: [...committed].map(([index, offset]) => ({ index, offset, metadata: '', error: 0 })) }],
    }))
    cluster.on(OFFSET_COMMIT, ({ topics }, { broker }) => {
      const partitions = topics.flatMap((topic) => topic.partitions)
      if (broker === this.coordinator) for (const { index, offset } of partitions) committed.set(index, offset)
      return { topics: [{ name: 't', partitions: partitions.map(({ index }) => ({ index, error: errorAt(broker) })) }] }
    })
  }
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, number) => String(number))

test('a consumer resumes inside a batch, reports its lag while it catches up, and leaves the group when closed', async () => {
  const rig = new Rig(numbers(1_300))
  rig.committed.set(0, 100)
  const consumer = rig.consume()
  await rig.cluster.until(() => rig.committed.get(0) === 1_300)
  assert.deepEqual(rig.stored, numbers(1_300).slice(100))
  assert.deepEqual(rig.lags, [1_200, 700, 200, 0])
  consumer.close()
  await rig.cluster.settle(consumer.ended)
  assert.ok(rig.cluster.requests.includes('LeaveGroup'))
})

test('only stored records are committed', async () => {
  const rig = new Rig(numbers(1_300))
  rig.capacity = 600
  assert.equal((await rig.cluster.settle(rig.consume().ended)).kind, 'retry')
  assert.deepEqual([rig.stored.length, rig.committed.get(0)], [500, 500])
})

test('a new leader, a new coordinator and a rebalance repeat no record', async () => {
  const rig = new Rig([])
  rig.consume()
  const changes = [() => {}, () => (rig.cluster.leaders = [2]), () => (rig.coordinator = 2), () => (rig.isRebalancing = true), () => {}]
  for (const [turn, change] of changes.entries()) {
    change()
    rig.logs[0]?.push(String(turn))
    await rig.cluster.until(() => rig.committed.get(0) === turn + 1 && !rig.isRebalancing)
  }
  assert.deepEqual(rig.stored, numbers(changes.length))
  assert.equal(rig.generation, 2)
})

test('a broker that is down is reported, and delays no other', async () => {
  const rig = new Rig(['a'], ['b'])
  rig.cluster.refusals.set(2, 'ECONNREFUSED')
  rig.consume()
  await rig.cluster.until(() => rig.trouble !== undefined)
  assert.match(rig.trouble ?? '', /broker.test:2 failed: ECONNREFUSED/)
  assert.deepEqual(rig.stored, ['a'])
  rig.cluster.refusals.clear()
  await rig.cluster.until(() => rig.trouble === undefined && rig.stored.length === 2)
})

test("'latest' commits the end at once, and a partition that is added later is read from its start", async () => {
  const rig = new Rig(['old'])
  rig.consume('latest')
  await rig.cluster.until(() => rig.committed.get(0) === 1)
  rig.logs.push(['added'])
  rig.cluster.leaders = [1, 2]
  await rig.cluster.until(() => rig.committed.get(1) === 1)
  assert.deepEqual(rig.stored, ['added'])
})

test('an offset out of range and a recreated topic start at the earliest record', async () => {
  const rig = new Rig(['a'])
  rig.committed.set(0, 9)
  rig.consume('latest')
  await rig.cluster.until(() => rig.committed.get(0) === 1)
  rig.logs[0] = ['b', 'c']
  rig.cluster.topicId = '2'.repeat(32)
  await rig.cluster.until(() => rig.committed.get(0) === 2)
  assert.deepEqual(rig.stored, ['a', 'b', 'c'])
})

test('a missing permission blocks', async () => {
  const rig = new Rig(['a'])
  rig.cluster.on(FIND_COORDINATOR, () => ({ error: KAFKA_ERROR.groupAuthorizationFailed }))
  assert.deepEqual(await rig.cluster.settle(rig.consume().ended), {
    kind: 'blocked',
    reason: 'finding the coordinator of the group g: GROUP_AUTHORIZATION_FAILED',
  })
})

test('the assignor gives each partition to one subscriber of its topic', () => {
  const subscribers = [
    { memberId: 'b', topics: ['t', 'u'] },
    { memberId: 'a', topics: ['t'] },
    { memberId: 'c', topics: [] },
  ]
  const assignments = assignRoundRobin(subscribers, new Map(Object.entries({ t: 3, u: 2 })))
  assert.deepEqual(
    assignments.map(({ memberId, assignment }) => [
      memberId,
      ...decodeAssignment(assignment).map(({ name, partitions }) => `${name} ${partitions}`),
    ]),
    [['a', 't 0,2'], ['b', 't 1', 'u 0,1'], ['c']],
  )
})
