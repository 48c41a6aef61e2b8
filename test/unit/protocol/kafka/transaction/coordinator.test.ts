// SPDX-License-Identifier: Apache-2.0
// Coordinators on one real key-value store, with a clock that the test moves. Writes to partitions are recorded.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import type { WriteGate } from '#base/async/write-gate'
import { uint64Bytes } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { TransactionMarker, TransactionOutcome } from '#contract/client/partition-client'
import { PRODUCER_IDS_SKIPPED } from '#contract/record/packed-record'
import { AllNodes } from '#server'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { partitionKey } from '../../../../../src/protocol/kafka/group/core/partition-set.ts'
import { ProducerIds } from '../../../../../src/protocol/kafka/produce/producer-ids.ts'
import { ClusterBarrier } from '../../../../../src/protocol/kafka/transaction/cluster-barrier.ts'
import { type Outcome, TransactionCoordinator } from '../../../../../src/protocol/kafka/transaction/coordinator.ts'
import { OrphanSweeper } from '../../../../../src/protocol/kafka/transaction/orphan-sweeper.ts'
import { endInGroup, refOf } from '../../../../../src/protocol/kafka/transaction/participant-writer.ts'
import { slotOfId, slotOfProducer } from '../../../../../src/protocol/kafka/transaction/slot.ts'
import { Slots } from '../../../../../src/protocol/kafka/transaction/slots.ts'
import {
  EPOCH_MAX,
  GROUPS_MAX,
  PARTITIONS_MAX,
  type TransactionState,
} from '../../../../../src/protocol/kafka/transaction/transaction-state.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { GroupWorld, type Tap } from '../group/group-nodes.ts'

const { concurrentTransactions, notCoordinator, producerFenced, policyViolation, invalidProducerIdMapping } = KAFKA_ERROR
const TOPIC_ID = '1'.padStart(32, '0')
const PARTITION = { partitions: new Set([partitionKey(TOPIC_ID, 0)]), groups: [] }
const COMMIT = { isCommit: true, bumpsEpoch: true }
const TIMEOUT_MS = 60_000
const WEEK_MS = 7 * 24 * 3_600_000

/** Each node believes that it is the only live one, until `node.sees` others. */
async function start(world: GroupWorld, id: number, settings: readonly string[] = [], tap?: Tap) {
  const node = await world.node(id, settings, tap)
  const producerIds = new ProducerIds(world.meta.service.kv)
  const logs = { isUp: true, begin: 'done' as TransactionOutcome | undefined, markers: [] as string[] }
  const coordinator = new TransactionCoordinator(node.context, new Slots(node.context, node.side.brokers, producerIds), producerIds, {
    begin: async () => new Set([logs.begin]),
    end: async ({ status, inLogs }) => logs.isUp && logs.markers.push(`${status} ${inLogs.producer}/${inLogs.epoch}`) > 0,
  })
  await coordinator.start()
  const stateOf = async (call: Promise<Outcome>): Promise<TransactionState> => {
    const outcome = await world.settle(call)
    return typeof outcome === 'number' ? assert.fail(`error ${outcome}`) : outcome
  }
  const init = () => stateOf(coordinator.initialize('app', undefined, TIMEOUT_MS))
  const begin = async () => (await stateOf(coordinator.enlist('app', (await init()).current, PARTITION))).current
  return { node, coordinator, logs, stateOf, init, begin }
}

test('a successor writes the missing markers of a commit, which can no longer be aborted', async () => {
  const world = await GroupWorld.create()
  const first = await start(world, 1)
  const sender = await first.begin()
  first.logs.isUp = false
  assert.equal(await world.settle(first.coordinator.end('app', sender, COMMIT)), concurrentTransactions)
  assert.equal(await world.settle(first.coordinator.abort('app')), KAFKA_ERROR.invalidTxnState)
  const halfEnded = refOf({ log: 0, producer: sender.producer + 1, epoch: 1, coordinatorEpoch: 3 })
  assert.equal(await world.settle(first.coordinator.idOf(halfEnded)), 'app', 'a log that has only the token of the marker has no orphan')
  await world.settle(first.coordinator.stop())
  const second = await start(world, 2)
  await world.pass(2 * TIMEOUT_MS)
  assert.deepEqual(second.logs.markers, [`PrepareCommit ${sender.producer}/1`])
  assert.equal((await second.stateOf(second.coordinator.end('app', sender, COMMIT))).status, 'CompleteCommit')
})

test('a successor times a transaction out, counting from its start, and the producer can recover', async () => {
  const world = await GroupWorld.create()
  const first = await start(world, 1)
  const sender = await first.begin()
  await world.pass(TIMEOUT_MS - 3000)
  await world.settle(first.coordinator.stop())
  const { coordinator, logs, stateOf } = await start(world, 2)
  await world.pass(1000)
  assert.deepEqual(logs.markers, [])
  await world.pass(2000)
  assert.deepEqual(logs.markers, [`PrepareAbort ${sender.producer}/1`])
  assert.equal(await world.settle(coordinator.end('app', sender, COMMIT)), producerFenced)
  for (const attempt of ['first', 'retry'])
    assert.equal((await stateOf(coordinator.initialize('app', sender, TIMEOUT_MS))).current.epoch, 2, attempt)
})

test('a commit that bumped the epoch can be repeated in the classic protocol, as a recovering Flink job does', async () => {
  const world = await GroupWorld.create()
  const { coordinator, logs, stateOf, init, begin } = await start(world, 1)
  const repeat = (sender: TransactionState['current'], isCommit = true) => coordinator.end('app', sender, { isCommit, bumpsEpoch: false })
  const committed = await begin()
  await stateOf(coordinator.end('app', committed, COMMIT))
  assert.equal((await stateOf(repeat(committed))).status, 'CompleteCommit')
  assert.deepEqual(logs.markers, [`PrepareCommit ${committed.producer}/1`])
  assert.equal(await world.settle(repeat(committed, false)), producerFenced, 'an abort')
  await init()
  assert.equal(await world.settle(repeat(committed)), producerFenced, 'another instance has started')
  const aborted = await begin()
  await stateOf(coordinator.end('app', aborted, { isCommit: false, bumpsEpoch: true }))
  assert.equal(await world.settle(repeat(aborted)), producerFenced, 'the transaction was aborted')
})

test('a deposed coordinator neither decides nor answers from its stale state', async () => {
  for (const request of ['end', 'verify', 'idOf'] as const) {
    const world = await GroupWorld.create()
    const { coordinator, logs, begin } = await start(world, 1)
    const sender = await begin()
    await (await start(world, 2)).begin()
    const calls = {
      end: () => coordinator.end('app', sender, COMMIT),
      verify: () => coordinator.verify('app', sender, PARTITION),
      idOf: () => coordinator.idOf({ producer: sender.producer, token: 4 }),
    }
    assert.deepEqual([await world.settle<unknown>(calls[request]()), logs.markers], [notCoordinator, []], request)
  }
})

test('a commit whose write has an unknown outcome gets a retriable error, and succeeds when retried', async () => {
  const world = await GroupWorld.create()
  let losesReplies = false
  const { coordinator, logs, stateOf, begin } = await start(world, 1, [], async (run) => {
    const reply = await run()
    if (losesReplies) throw new PlatformError(ERROR_CODES.outcomeUnknown, 'no reply')
    return reply
  })
  const sender = await begin()
  losesReplies = true
  assert.deepEqual([await world.settle(coordinator.end('app', sender, COMMIT)), logs.markers], [notCoordinator, []])
  losesReplies = false
  await stateOf(coordinator.end('app', sender, COMMIT))
  assert.deepEqual(logs.markers, [`PrepareCommit ${sender.producer}/1`])
})

test('the last epoch ends under the old producer id, and the producer gets a new one', async () => {
  for (const request of ['end', 'initialize'] as const) {
    const world = await GroupWorld.create()
    const { coordinator, logs, stateOf, init } = await start(world, 1)
    const state = await init()
    const last = { ...state.current, epoch: EPOCH_MAX }
    must(coordinator.slots.loaded[0], 'the slot is loaded').set('app', { ...state, current: last })
    await stateOf(coordinator.enlist('app', last, PARTITION))
    const call = () => stateOf(request === 'end' ? coordinator.end('app', last, COMMIT) : coordinator.initialize('app', last, TIMEOUT_MS))
    const { current } = await call()
    assert.deepEqual((await call()).current, current, 'a retry gets the same answer')
    assert.deepEqual([current.producer > last.producer, slotOfProducer(current.producer)], [true, slotOfId('app')])
    assert.deepEqual(logs.markers, [`${request === 'end' ? 'PrepareCommit' : 'PrepareAbort'} ${last.producer}/32767`])
    assert.equal(await world.settle(coordinator.enlist('app', last, PARTITION)), producerFenced)
  }
})

test('an unused id expires and frees its slot, but not while markers are missing', async () => {
  const world = await GroupWorld.create()
  const { coordinator, logs, stateOf, begin } = await start(world, 1, ['kafka.transactional_ids_max=1'])
  const sender = await begin()
  logs.isUp = false
  for (const ms of [TIMEOUT_MS, 2 * WEEK_MS]) await world.pass(ms)
  assert.equal(await world.settle(coordinator.initialize('other', undefined, TIMEOUT_MS)), policyViolation)
  logs.isUp = true
  for (const ms of [1000, 2 * WEEK_MS, TIMEOUT_MS]) await world.pass(ms)
  assert.equal(await world.settle(coordinator.enlist('app', sender, PARTITION)), invalidProducerIdMapping)
  await stateOf(coordinator.initialize('other', undefined, TIMEOUT_MS))
})

test('the largest transaction is stored, and a larger one is refused', async () => {
  const world = await GroupWorld.create()
  const { coordinator, stateOf, init } = await start(world, 1)
  const { current } = await init()
  const partitions = new Set(Array.from({ length: PARTITIONS_MAX }, (_, topic) => partitionKey(String(topic).padStart(32, 'a'), 0)))
  const groups = Array.from({ length: GROUPS_MAX }, (_, group) => String(group).padStart(2048))
  const state = await stateOf(coordinator.enlist('app', current, { partitions, groups }))
  assert.equal(await world.settle(coordinator.enlist('app', current, PARTITION)), policyViolation)
  assert.deepEqual(await stateOf((await start(world, 2)).coordinator.describe('app')), state)
})

test('a producer whose log is ahead of its state gets a new id', async () => {
  const world = await GroupWorld.create()
  const { coordinator, logs, stateOf, init } = await start(world, 1)
  const { current } = await init()
  logs.begin = 'producer-epoch'
  assert.equal(await world.settle(coordinator.enlist('app', current, PARTITION)), invalidProducerIdMapping)
  assert.notEqual((await stateOf(coordinator.initialize('app', current, TIMEOUT_MS))).current.producer, current.producer)
})

test('staged offsets outlive the retention and their coordinator, and ignore the marker of another transaction', async () => {
  const world = await GroupWorld.create()
  const first = (await world.node(1)).side.coordinator
  await world.settle(first.ensureLoaded('g', 'create'))
  const group = must(first.loaded('g'), 'the group is loaded')
  const offset = { offset: 7, leaderEpoch: -1, metadata: '', committedAtMs: world.clock.realtime() }
  group.step(() => group.staged.tableOf({ producer: 2 ** 33, token: 4 }).set(TOPIC_ID, 0, offset))
  for (const ms of [2 * WEEK_MS, TIMEOUT_MS]) await world.pass(ms)
  const second = (await world.node(2)).side.coordinator
  for (const [token, expected] of [
    [2, undefined],
    [4, offset],
  ] as const) {
    assert.ok(await world.settle(endInGroup(second, 'g', { producer: 2 ** 33, token }, true)))
    assert.deepEqual(second.loaded('g')?.offsets.get(TOPIC_ID, 0), expected)
  }
})

test('the sweep aborts an open transaction after a restore that skipped producer ids, but not after a failover', async () => {
  for (const isRestored of [false, true]) {
    const world = await GroupWorld.create()
    const first = await start(world, 1)
    const owner = { producer: (await first.begin()).producer + 1, epoch: 0, coordinatorEpoch: 2 }
    await world.settle(first.coordinator.stop())
    if (isRestored) await world.meta.service.kv.put(Buffer.from('kafka-producer-ids'), uint64Bytes(1000 + PRODUCER_IDS_SKIPPED))
    const { node, coordinator } = await start(world, 2)
    const markers: TransactionMarker[] = []
    const partitions = {
      openTransactions: () => (markers.length === 0 ? [{ ...owner, log: 0, first: 0, sinceMs: 0 }] : []),
      endTransaction: async (_log: number, marker: TransactionMarker) => {
        markers.push(marker)
        return 'done' as const
      },
    }
    await new OrphanSweeper({ ports: node.context.ports, partitions }, coordinator, undefined).start()
    for (let sweep = 0; sweep < 3; sweep++) await world.pass(3000)
    assert.deepEqual(markers, isRestored ? [{ ...owner, coordinatorEpoch: 3, isCommit: false }] : [])
  }
})

test('the sweep logs an abort only if it discards records', async () => {
  const cases = [
    { name: 'ended during the check', first: 0, outcome: 'done', lines: 0, endsNormally: true },
    { name: 'without records', first: undefined, outcome: 'done', lines: 0 },
    { name: 'fenced', first: 0, outcome: 'coordinator-epoch', lines: 0 },
    { name: 'an orphan', first: 0, outcome: 'done', lines: 1 },
  ] as const
  for (const { name, first, outcome, lines, ...rest } of cases) {
    const world = await GroupWorld.create()
    let open = [{ producer: 8, epoch: 0, coordinatorEpoch: 2, log: 0, first, sinceMs: 0 }]
    const logged: unknown[] = []
    const logger = { log: (_level: string, _message: string, fields: unknown) => void logged.push(fields), scope: () => logger }
    const endTransaction = async () => {
      open = []
      return outcome
    }
    const idOf = async () => {
      if ('endsNormally' in rest) open = []
      return KAFKA_ERROR.transactionalIdNotFound
    }
    const context = { ports: { clock: world.clock, logger }, partitions: { openTransactions: () => open, endTransaction } }
    await new OrphanSweeper(context, { idOf }, undefined).start()
    for (let sweep = 0; sweep < 3; sweep++) await world.pass(3000)
    assert.deepEqual([open.length, logged], [0, Array(lines).fill({ producerId: 7, partitions: 1, groups: 0 })], name)
  }
})

test('adding a partition waits for its log to elect a leader, but not indefinitely', async () => {
  const world = await GroupWorld.create()
  const { coordinator, logs, stateOf, init } = await start(world, 1)
  const { current } = await init()
  logs.begin = undefined
  assert.equal(await world.settle(coordinator.enlist('app', current, PARTITION)), concurrentTransactions)
  const adding = coordinator.enlist('app', current, PARTITION)
  await world.pass(1000)
  logs.begin = 'done'
  assert.equal((await stateOf(adding)).status, 'Ongoing')
})

const LIMITS = { maxMs: 10_000, silent: [] }

const barrierOf = (world: GroupWorld, gate: WriteGate | undefined): ClusterBarrier =>
  new ClusterBarrier(new SimRandom(1), world.meta.service.defaultTenant.kvShards, new AllNodes(1, world.clock), gate)

test('a backup delays a commit without an error, until it resumes transactions or its time is up', async () => {
  for (const isResumed of [true, false]) {
    const world = await GroupWorld.create()
    const { coordinator, logs, stateOf, begin } = await start(world, 1)
    const sender = await begin()
    const pause = await world.settle(barrierOf(world, coordinator.slots.gate).pause(LIMITS))
    const ending = coordinator.end('app', sender, COMMIT)
    await world.pass(0)
    await world.pass(LIMITS.maxMs - 1000)
    assert.deepEqual([logs.markers, await world.settle(pause.isUnchanged())], [[], true])
    if (isResumed) await pause.resume()
    await stateOf(ending)
    assert.deepEqual([logs.markers, await world.settle(pause.isUnchanged())], [[`PrepareCommit ${sender.producer}/1`], false])
  }
})

test('a backup notices the commit of a coordinator that its pause did not reach', async () => {
  const world = await GroupWorld.create()
  const { coordinator, stateOf, begin } = await start(world, 1)
  const sender = await begin()
  const pause = await world.settle(barrierOf(world, undefined).pause(LIMITS))
  await stateOf(coordinator.end('app', sender, COMMIT))
  assert.equal(await world.settle(pause.isUnchanged()), false)
})

test('a producer that missed the response to its commit gets the epoch of that response, and no start time', async () => {
  const world = await GroupWorld.create()
  const { coordinator, begin, stateOf } = await start(world, 1)
  const sender = await begin()
  const ended = await stateOf(coordinator.end('app', sender, COMMIT))
  assert.ok(ended.startedAtMs >= 0)
  const { current, startedAtMs } = await stateOf(coordinator.initialize('app', sender, TIMEOUT_MS))
  assert.deepEqual([current, startedAtMs], [ended.current, -1])
})
