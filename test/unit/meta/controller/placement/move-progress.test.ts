// SPDX-License-Identifier: Apache-2.0
// What operators are told about a move, how its rate is divided, and what the planner learns about the disks.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterQueries, QueryHandlers } from '#contract/client/cluster/cluster-queries'
import { DiskSurvey, type LocalLogSizes, MoveRate } from '#meta'
import { firstAssignment, reassigned } from '../../../../../src/meta/controller/placement/assignment.ts'
import type { Host } from '../../../../../src/meta/controller/placement/balancer.ts'
import { movesOf, type ReplicaReport, replicasOf } from '../../../../../src/meta/controller/placement/replica-view.ts'
import { HandClock } from '../../../hand-clock.ts'

const SETTLED = firstAssignment({ id: 4100, replicas: 3, voters: [1, 2, 3], learners: [], leaving: [] })
const MOVING = reassigned(SETTLED, { voters: [1, 2, 4], learners: [] })

const report = (fields: Partial<ReplicaReport>): ReplicaReport => ({
  ...{ group: 4100, content: 'queues', term: 2, isLeader: false, voters: [1, 2, 3], learners: [4], absent: [], partial: [] },
  ...{ storedBytes: 1000, receivedBytes: 0, bytesPerSecond: 0, ...fields },
})

const groupWith = (reports: Readonly<Record<number, Partial<ReplicaReport>>>, assignment = MOVING) => ({
  group: 4100,
  content: 'messages',
  assignment,
  reports: new Map(Object.entries(reports).map(([node, fields]) => [Number(node), report(fields)])),
})

test('the time left of a move allows for the growth of the log', () => {
  const moveWith = (growth: number, target: Partial<ReplicaReport>) =>
    movesOf(groupWith({ 1: { isLeader: true, bytesPerSecond: growth }, 4: { bytesPerSecond: 50, ...target } }))
  const expected = { group: 4100, content: 'queues', source: 3, target: 4, leader: 1, phase: 'copying', totalBytes: 1000, copiedBytes: 400 }
  assert.deepEqual(moveWith(20, { storedBytes: 400 }), [{ ...expected, bytesPerSecond: 50, secondsLeft: 20 }])
  assert.deepEqual(moveWith(50, { storedBytes: 0, receivedBytes: 400 }), [{ ...expected, bytesPerSecond: 50, secondsLeft: undefined }])
})

test('a move waits without its leader or target, and is finishing once the target votes', () => {
  const phaseOf = (reports: Parameters<typeof groupWith>[0]) =>
    movesOf(groupWith(reports)).map(({ phase, source, target }) => [phase, source, target])
  assert.deepEqual(phaseOf({ 1: { isLeader: true } }), [['waiting', 3, 4]])
  assert.deepEqual(phaseOf({}), [['waiting', 3, 4]])
  assert.deepEqual(phaseOf({ 1: { isLeader: true, voters: [1, 2, 4], learners: [3] } }), [['finishing', 3, 4]])
})

test('a lagging founder is no move, and a group without a responding host is still listed on its hosts', () => {
  const single = { ...SETTLED, replicas: 1, voters: [1], learners: [2, 3] }
  assert.deepEqual(movesOf(groupWith({ 1: { isLeader: true, voters: [1], learners: [2, 3], absent: [3] } }, single)), [])
  const { leader, voters, bytes } = replicasOf(groupWith({}, SETTLED))
  assert.deepEqual([leader, voters, bytes], [undefined, [1, 2, 3], undefined])
})

test('a deposed leader is not shown as the leader', () => {
  assert.equal(replicasOf(groupWith({ 1: { isLeader: true }, 2: { term: 3 } })).leader, undefined)
  assert.equal(replicasOf(groupWith({ 1: { isLeader: true }, 2: { term: 3, isLeader: true } })).leader, 2)
})

/** Connects the nodes' query services directly. */
function network(): (self: number) => Pick<ClusterQueries, 'self' | 'share'> {
  const services = new Map<number, QueryHandlers>()
  const at = async (node: number, method: string, parameters: never[]) => {
    const handler = services.get(node)?.[method]
    if (handler === undefined) throw new PlatformError(ERROR_CODES.unreachable, `node ${node} is down`)
    return await handler(...parameters)
  }
  return (self) => ({
    self,
    share: (_name, handlers) => {
      services.set(self, handlers)
      return { at } as never
    },
  })
}

test('the senders to one target learn their number, which falls when one stops', async () => {
  const clock = new HandClock()
  const queriesOf = network()
  const [one, two, target] = [1, 2, 3].map((node) => new MoveRate(clock, queriesOf(node), 900)) as [MoveRate, MoveRate, MoveRate]
  const send = async (seconds: number, ...senders: readonly MoveRate[]) => {
    for (let second = 0; second < seconds; second++) {
      clock.pass(1000)
      for (const sender of senders) sender.sendersTo(3)
      await setImmediate()
    }
    return senders.map((sender) => sender.sendersTo(3))
  }
  assert.deepEqual(await send(0, one), [undefined])
  assert.deepEqual(await send(2, one, two), [2, 2])
  assert.equal(target.backfillRate(), 300)
  assert.deepEqual(await send(6, one), [1])
})

test('a disk is surveyed only once its engine runs, and the space of a deleted replica is expected back', async () => {
  const clock = new HandClock()
  const state = { freeBytes: 100, logs: [[4100, 60, 180]] as LocalLogSizes }
  const disk = { space: async () => ({ freeBytes: state.freeBytes, sizeBytes: 1000 }) } as never
  const survey = new DiskSurvey({ clock, disk }, { queries: network()(1), localLogs: () => state.logs, freeMinBytes: 0 })
  const surveyed = async () => {
    clock.pass(1000)
    await survey.refresh(
      [
        { id: 1, isDown: false },
        { id: 2, isDown: false },
      ] as Host[],
      1000,
    )
    return [...(survey.usage?.disks ?? [])].map(([node, { freeBytes, reclaimableBytes }]) => [node, freeBytes, reclaimableBytes])
  }
  assert.deepEqual(await surveyed(), [])
  await survey.start()
  assert.deepEqual(await surveyed(), [[1, 100, 0]])
  assert.deepEqual(survey.usage?.sizes.get(4100), { bytes: 60, peakBytes: 180 })
  state.logs = []
  assert.deepEqual(await surveyed(), [[1, 100, 60]])
  state.freeBytes = 140
  assert.deepEqual(await surveyed(), [[1, 140, 20]])
  clock.pass(15 * 60_000)
  assert.deepEqual(await surveyed(), [[1, 140, 0]])
})
