// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RaftGroup } from '../../../../src/raft/index.ts'
import { LeaderBalancer, type LeaderPolicy, roundRobin } from '../../../../src/raft/member/leader-balancer.ts'
import { HandClock } from '../../hand-clock.ts'

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

async function setUp(ids: readonly number[], voters: readonly number[], refusing: readonly number[] = []) {
  const clock = new HandClock()
  const moves: string[] = []
  const tried: number[] = []
  const cluster = { voters, absent: [] as number[], drained: [] as number[] }
  const groups = ids.map((id) => {
    const group = {
      id,
      isLeader: true,
      catchUpBytes: 0,
      status: () => ({ id, conf: { voters: cluster.voters, outgoing: [] }, absent: cluster.absent }),
      transferLeadership: async (to: number) => {
        tried.push(id)
        if (refusing.includes(id)) throw new PlatformError(ERROR_CODES.outcomeUnknown, 'it is behind')
        moves.push(`${id} to ${to}`)
        group.isLeader = false
      },
    }
    return group
  })
  const logger = { log: () => undefined, scope: () => logger, level: 'info' }
  const places: LeaderPolicy = {
    orderOf: ({ id, conf }) => roundRobin(conf.voters, id),
    mayLead: (node) => !cluster.drained.includes(node),
  }
  const spread = new LeaderBalancer({ clock, logger } as never, 1, () => groups as unknown as RaftGroup[], places)
  await spread.start()
  const pass = async (seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      clock.pass(1_000)
      await settle()
    }
  }
  return { moves, tried, cluster, pass, spread, groups }
}

test('after a minute a leader transfers groups to their preferred leaders, one at a time', async () => {
  const { moves, pass } = await setUp([30, 31, 32], [3, 1, 2])
  await pass(60)
  assert.deepEqual(moves, [])
  await pass(2)
  assert.deepEqual(moves, ['31 to 2'])
  await pass(2)
  assert.deepEqual(moves, ['31 to 2', '32 to 3'])
  await pass(200)
  assert.deepEqual(moves, ['31 to 2', '32 to 3'], '30 is its own')
})

test('a leader of three hundred partitions transfers two thirds within a minute after its minimum tenure', async () => {
  const ids = Array.from({ length: 300 }, (_, id) => id)
  const { moves, pass } = await setUp(ids, [1, 2, 3])
  await pass(130)
  assert.equal(moves.length, 200)
})

test('a voter that has joined takes over after ten seconds, however new the leader is', async () => {
  const { moves, cluster, pass } = await setUp([3], [1, 2, 3])
  await pass(4)
  cluster.voters = [1, 2, 3, 4]
  await pass(10)
  assert.deepEqual(moves, [])
  await pass(2)
  assert.deepEqual(moves, ['3 to 4'])
})

test('a voter that is down is skipped, and becomes leader ten seconds after catching up', async () => {
  const { tried, cluster, pass } = await setUp([31], [1, 2, 3])
  cluster.absent = [2]
  await pass(200)
  cluster.absent = []
  await pass(8)
  assert.deepEqual(tried, [])
  await pass(2)
  assert.deepEqual(tried, [31])
})

test('a drained node immediately transfers all leadership to live voters', async () => {
  const { moves, cluster, pass } = await setUp([30, 31, 32], [1, 2, 3])
  cluster.drained = [1]
  cluster.absent = [2]
  await pass(2)
  assert.deepEqual(moves, ['30 to 3', '31 to 3', '32 to 3'])
})

test('a node that is drained waits ten seconds after a hand-over that has failed', async () => {
  const { tried, cluster, pass } = await setUp([31], [1, 2, 3], [31])
  cluster.drained = [1]
  await pass(10)
  assert.deepEqual(tried, [31])
  await pass(2)
  assert.deepEqual(tried, [31, 31])
})

test('a voter that cannot take leadership does not block transfers to others', async () => {
  const { moves, pass } = await setUp([31, 32], [1, 2, 3], [31])
  await pass(62)
  assert.deepEqual(moves, ['32 to 3'])
})

test('nothing is handed over after the stop', async () => {
  const { moves, pass, spread } = await setUp([31], [1, 2])
  await pass(60)
  await spread.stop()
  await pass(30)
  assert.deepEqual(moves, [])
})

test('a leader keeps a group whose snapshot another leader would have to repeat', async () => {
  const { moves, pass, groups } = await setUp([31], [1, 2, 3])
  for (const group of groups) group.catchUpBytes = 1
  await pass(100)
  assert.deepEqual(moves, [])
  for (const group of groups) group.catchUpBytes = 0
  await pass(2)
  assert.deepEqual(moves, ['31 to 2'])
})
