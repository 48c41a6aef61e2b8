// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { SessionKey } from '#contract/record/session'
import { type MemorySessionDeps, MemorySessions } from '../../../../../src/protocol/mqtt/memory/memory-sessions.ts'
import { SimMetrics } from '../../../../sim/port/metrics.ts'
import { ManualClock } from '../../../raft/log/manual-clock.ts'

const MAINTENANCE_MS = 5_000

test('a lost session whose will message cannot be stored does not delay the others, and is retried', async () => {
  const clientIds = Array.from({ length: 1200 }, (_, at) => `client-${String(at).padStart(4, '0')}`)
  const records = new Map(clientIds.map((clientId) => [clientId, { clientId, epoch: 1, expirySeconds: 3600 }]))
  const blocked = new Set(['client-0003'])
  const clock = new ManualClock()
  const sessions = new MemorySessions({
    meta: {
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
