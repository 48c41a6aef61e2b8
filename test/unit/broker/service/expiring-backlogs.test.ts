// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { loadConfig } from '#base/config/load'
import type { LogFields } from '#base/port/logger'
import { EXPIRY_NEVER } from '#contract/record/session'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { ExpiringBacklogs, type ExpiringBacklogsDeps } from '../../../../src/broker/service/expiring-backlogs.ts'
import { HandClock } from '../../hand-clock.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** A session that went offline at time 0. */
const offline = (clientId: string, messages = [{ topic: 'plant/1', storedMs: 0 }], fields = {}) => ({
  session: { clientId, expirySeconds: EXPIRY_NEVER, disconnectedAtMs: 0, ...fields },
  messages,
})
type Row = ReturnType<typeof offline>

async function watch(rows: readonly Row[]) {
  const clock = new HandClock(0)
  const clients: unknown[] = []
  const subscribers = async (after: Row['session'] | undefined, count: number) =>
    rows.slice(rows.findIndex(({ session }) => session === after) + 1).slice(0, count)
  const watcher = new ExpiringBacklogs({
    clock,
    logger: { log: (_level: string, _message: string, fields: LogFields) => clients.push(fields['client']) },
    crash: assert.ifError,
    meta: { subscribers, duties: { clock: { toWallTime: (ms: number) => ms } } },
    backlogs: { page: async (row: Row) => row },
    isResponsible: () => true,
  } as unknown as ExpiringBacklogsDeps)
  const loaded = loadConfig({ settings: ['topic=[{"filter": "billing/#", "max_age": "365d"}]'] })
  assert.ok(loaded.kind === 'loaded')
  watcher.topics = TopicResolver.ofConfig(loaded.config)
  await watcher.start()
  const warnedAfter = async (ms: number): Promise<readonly unknown[]> => {
    clock.pass(ms)
    await turn()
    return clients.splice(0)
  }
  return { watcher, warnedAfter }
}

test('a backlog is reported at half the default retention, if its session outlasts that', async () => {
  const rows = [
    offline('at risk'),
    offline('empty', []),
    offline('recent', [{ topic: 'plant/1', storedMs: 3 * DAY_MS }]),
    offline('long-lived', [{ topic: 'billing/1', storedMs: 0 }]),
    offline('expires first', undefined, { expirySeconds: 5 * 86_400 }),
    offline('connected', undefined, { owner: { node: 1 } }),
  ]
  const { watcher, warnedAfter } = await watch(rows)
  assert.deepEqual(await warnedAfter(3 * DAY_MS), [])
  assert.deepEqual(await warnedAfter(DAY_MS), ['at risk'])
  assert.match(watcher.warnings().join(), /age of 7d; raise engine.retention.max_age/)
  rows.shift()
  assert.deepEqual([await warnedAfter(HOUR_MS), watcher.warnings()], [[], []])
})

test('a round is bounded, and the next one continues', async () => {
  const { warnedAfter } = await watch(Array.from({ length: 150 }, (_, at) => offline(String(at))))
  assert.equal((await warnedAfter(4 * DAY_MS)).length, 100)
  assert.equal((await warnedAfter(HOUR_MS))[0], '100')
})
