// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RaftGroup } from '../../../../src/raft/index.ts'
import { LeaderSpread } from '../../../../src/raft/member/leader-spread.ts'
import { HandClock } from '../../hand-clock.ts'

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

async function setUp(ids: readonly number[], voters: readonly number[], refusing: readonly number[] = []) {
  const clock = new HandClock()
  const moves: string[] = []
  const groups = ids.map((id) => {
    const group = {
      id,
      leads: true,
      status: () => ({ id, conf: { voters, outgoing: [] } }),
      transferLeadership: async (to: number) => {
        if (refusing.includes(id)) throw new PlatformError(ERROR_CODES.outcomeUnknown, 'it is behind')
        moves.push(`${id} to ${to}`)
        group.leads = false
      },
    }
    return group
  })
  const logger = { log: () => undefined, scope: () => logger, level: 'info' }
  const spread = new LeaderSpread({ clock, logger } as never, 1, () => groups as unknown as RaftGroup[])
  await spread.start()
  const pass = async (rounds: number): Promise<void> => {
    for (let round = 0; round < rounds; round++) {
      clock.pass(10_000)
      await settle()
    }
  }
  return { moves, pass, spread }
}

test('a leader that has led for a minute hands over what others should lead, one group at a time', async () => {
  const { moves, pass } = await setUp([30, 31, 32], [3, 1, 2])
  await pass(6)
  assert.deepEqual(moves, [])
  await pass(1)
  assert.deepEqual(moves, ['31 to 2'])
  await pass(1)
  assert.deepEqual(moves, ['31 to 2', '32 to 3'])
  await pass(20)
  assert.deepEqual(moves, ['31 to 2', '32 to 3'], '30 is its own')
})

test('who can not take over does not keep the others from it', async () => {
  const { moves, pass } = await setUp([31, 32], [1, 2, 3], [31])
  await pass(7)
  assert.deepEqual(moves, ['32 to 3'])
})

test('nothing is handed over after the stop', async () => {
  const { moves, pass, spread } = await setUp([31], [1, 2])
  await pass(6)
  await spread.stop()
  await pass(3)
  assert.deepEqual(moves, [])
})
