// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Message } from '../../../../src/raft/core/message.ts'
import { CatchUpHolds } from '../../../../src/raft/group/catch-up-holds.ts'
import { FollowerLag } from '../../../../src/raft/group/follower-lag.ts'
import { LogReclaimer } from '../../../../src/raft/log-reclaimer.ts'
import type { LogStore } from '../../../../src/raft/log-store.ts'
import { fakePorts } from '../fakes.ts'

const ELECTION_TICKS = 10

/** A follower whose leader commits one entry per tick. The function runs ticks at a distance, and returns whether it is far behind. */
function follower(isNew: boolean): (ticks: number, distance: number) => boolean {
  const lag = new FollowerLag(ELECTION_TICKS, isNew)
  let commit = 10_000
  return (ticks, distance) => {
    for (let tick = 0; tick < ticks; tick++) {
      lag.observe({ kind: 'appendRequest', commit: ++commit } as Message)
      lag.tick(commit - distance)
    }
    return lag.isFarBehind
  }
}

test('a restarted follower must come close to its leader, and may then lag for ten election timeouts', () => {
  const run = follower(false)
  assert.deepEqual([run(12, 5_000), run(200, 30), run(20, 2), run(200, 30), run(101, 5_000)], [true, true, false, false, true])
})

test('a new replica gets the longer allowance at once', () => {
  const run = follower(true)
  assert.deepEqual([run(90, 5_000), run(20, 5_000)], [false, true])
})

test('a follower that waits for a snapshot is far behind, and one with an idle leader is not', () => {
  for (const commitTerm of [0, 3]) {
    const lag = new FollowerLag(ELECTION_TICKS, false)
    lag.observe({ kind: 'heartbeatRequest', commit: 7, commitTerm } as Message)
    for (let tick = 0; tick <= ELECTION_TICKS; tick++) lag.tick(7)
    assert.equal(lag.isFarBehind, commitTerm === 0)
  }
})

test('a hold lasts while bytes are sent or its replica gains on the log, and ends otherwise', () => {
  const holds = new CatchUpHolds()
  let [commit, match] = [50, 50]
  /** The log grows by two entries per tick. */
  const run = (state: 'snapshot' | 'replicate', perTick: number): number => {
    for (let tick = 0; tick < 5_000; tick++) {
      commit += 2
      if (state === 'replicate') match += perTick
      else if (perTick > 0) holds.sent(2, perTick)
      holds.tick({ commit, absent: [2], progressOf: () => ({ state, match }) }, ELECTION_TICKS)
    }
    return holds.index
  }
  holds.begin(2, 50)
  assert.deepEqual([run('snapshot', 1), run('replicate', 3), run('replicate', 1)], [50, 15_050, Number.POSITIVE_INFINITY])
  holds.begin(2, commit)
  assert.equal(run('snapshot', 0), Number.POSITIVE_INFINITY)
})

test('holds outlast retention and the writes of other groups, and give way for disk space', async () => {
  const { logger, probe } = fakePorts().ports
  const spared: unknown[] = []
  const pressure = { bytes: 0, freedBytes: 0, holders: [{ group: 1, compactTo: 9 }] }
  const store = { pressure: () => pressure, reclaim: async () => {} } as unknown as LogStore
  const group = { catchUpBytes: 1, compact: async (_?: number, spares?: boolean) => void spared.push(spares) }
  const disk = { space: async () => ({ freeBytes: 16_000, sizeBytes: 100_000 }) }
  const reclaimer = new LogReclaimer(store, logger, probe, { bytesMax: 100, disk, group: () => group, crash: assert.ifError })
  const checkAt = async (bytes: number): Promise<unknown[]> => {
    pressure.bytes = bytes
    reclaimer.check()
    await reclaimer.idle()
    return spared.splice(0)
  }
  assert.deepEqual([await checkAt(4_100), await checkAt(4_101)], [[true], [true, false]])
  await reclaimer.reclaim()
  await reclaimer.reclaim(true)
  assert.deepEqual(spared, [true, false])
})
