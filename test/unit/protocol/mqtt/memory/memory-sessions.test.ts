// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { SessionKey } from '#contract/record/session'
import { type MemorySessionDeps, MemorySessions } from '../../../../../src/protocol/mqtt/memory/memory-sessions.ts'
import type { MemoryState } from '../../../../../src/protocol/mqtt/memory/memory-state.ts'
import { SimMetrics } from '../../../../sim/port/metrics.ts'
import { ManualClock } from '../../../raft/log/manual-clock.ts'

const MAINTENANCE_MS = 5_000
const NO_STATE: MemoryState = { isPortable: true, subscriptions: [], cursors: [], unreleased: [] }

test('a lost session whose will message cannot be stored does not delay the others, and is retried', async () => {
  const clientIds = Array.from({ length: 1200 }, (_, at) => `client-${String(at).padStart(4, '0')}`)
  const records = new Map(clientIds.map((clientId) => [clientId, { clientId, epoch: 1, expirySeconds: 3600 }]))
  const blocked = new Set(['client-0003'])
  const clock = new ManualClock()
  const sessions = new MemorySessions({
    meta: {
      duties: { versionOf: () => '' },
      sessions: async (after: SessionKey, count: number) =>
        [...records.values()].filter(({ clientId }) => clientId > after.clientId).slice(0, count),
    },
    offlineSessions: {
      isLost: () => true,
      expire: async ({ clientId }: SessionKey) => {
        if (blocked.has(clientId)) throw new PlatformError(ERROR_CODES.notReady, 'the external store is down')
        return records.delete(clientId)
      },
    },
    nodes: { share: () => ({}) },
    clock,
    logger: { log: () => undefined },
    metrics: new SimMetrics(),
    bytesMax: () => 1024,
  } as unknown as MemorySessionDeps)

  sessions.start(true)
  clock.advance(0)
  await settled()
  assert.deepEqual([...records.keys()], ['client-0003'])

  blocked.clear()
  clock.advance(MAINTENANCE_MS)
  await settled()
  assert.deepEqual([...records.keys()], [])
})

test('held sessions are compared with their records only after a change or a failure', async () => {
  const clientIds = Array.from({ length: 300 }, (_, at) => `client-${String(at).padStart(4, '0')}`)
  const world = { version: 0, reads: 0, isDown: false, ended: new Set<string>() }
  const clock = new ManualClock()
  const sessions = new MemorySessions({
    meta: {
      duties: { versionOf: () => String(world.version) },
      sessionRecord: async ({ clientId }: SessionKey) => {
        world.reads++
        if (world.isDown) throw new PlatformError(ERROR_CODES.notLeader, 'the group has no leader')
        return world.ended.has(clientId) ? undefined : { uid: 1, expirySeconds: 3600, holder: { node: 1 } }
      },
    },
    nodes: { self: 1, share: () => ({}) },
    clock,
    logger: { log: () => undefined },
    metrics: new SimMetrics(),
    bytesMax: () => 1 << 20,
  } as unknown as MemorySessionDeps)
  const keep = (clientId: string): void => sessions.keep({ clientId, uid: 1, epoch: 1 }, NO_STATE)
  const readsIn = async (passes: number): Promise<number> => {
    world.reads = 0
    for (let pass = 0; pass < passes; pass++) {
      clock.advance(MAINTENANCE_MS)
      await settled()
    }
    return world.reads
  }
  for (const clientId of clientIds) keep(clientId)
  assert.equal(await readsIn(10), 300)

  world.version++
  await readsIn(1)
  world.ended.add('client-0000')
  world.version++
  await readsIn(3)
  assert.equal(sessions.held.offline('client-0000'), undefined, 'a session that ends behind a running audit is found by the next')

  world.ended.add('client-0001')
  world.version++
  world.isDown = true
  await readsIn(2)
  world.isDown = false
  await readsIn(2)
  assert.equal(sessions.held.offline('client-0001'), undefined, 'a failed audit is repeated')

  keep('client-0001')
  await readsIn(2)
  assert.equal(sessions.held.offline('client-0001'), undefined, 'a session that ended before it was kept is found')
  assert.equal(await readsIn(10), 0)
})
