// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { loadConfig } from '#base/config/load'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogFields } from '#base/port/logger'
import { EXPIRY_NEVER } from '#contract/record/session'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { ExpiringBacklogs, type ExpiringBacklogsDeps } from '../../../../src/broker/service/expiring-backlogs.ts'
import { HandClock } from '../../hand-clock.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

interface Queued {
  readonly topic: string
  readonly storedMs: number
  readonly expiryMs?: number
}

/** A session that went offline at time 0. */
const offline = (clientId: string, messages: readonly Queued[] = [{ topic: 'plant/1', storedMs: 0 }], fields = {}) => ({
  session: { clientId, expirySeconds: EXPIRY_NEVER, disconnectedAtMs: 0, ...fields },
  messages: messages.map((message) => ({ expiryMs: 0, ...message })),
})
type Row = ReturnType<typeof offline>

function topicsWith(...settings: readonly string[]): TopicResolver {
  const loaded = loadConfig({ settings: ['topic=[{"filter": "billing/#", "max_age": "365d"}]', ...settings] })
  assert.ok(loaded.kind === 'loaded')
  return TopicResolver.ofConfig(loaded.config)
}

async function watch(rows: readonly Row[]) {
  const clock = new HandClock(0)
  const clients: unknown[] = []
  const world = { sessionsVersion: 0, logsVersion: 0, isResponsible: true, isLogDown: false, reads: { pages: 0, backlogs: 0 } }
  const indexOf = (key: Row['session'] | undefined): number => rows.findIndex(({ session }) => session.clientId === key?.clientId)
  const subscribers = async (after: Row['session'] | undefined, count: number) => {
    world.reads.pages++
    return rows.slice(indexOf(after) + 1).slice(0, count)
  }
  const page = async ({ messages }: Row) => {
    world.reads.backlogs++
    if (world.isLogDown) throw new PlatformError(ERROR_CODES.notReady, 'the log does not respond')
    return { messages: messages.filter(({ expiryMs }) => expiryMs === 0 || expiryMs > clock.realtime()) }
  }
  const watcher = new ExpiringBacklogs({
    clock,
    logger: { log: (_level: string, _message: string, fields: LogFields) => clients.push(fields['client']) },
    crash: assert.ifError,
    meta: {
      subscribers,
      findSession: async (key: Row['session']) => rows[indexOf(key)],
      duties: { clock: { toWallTime: (ms: number) => ms }, versionOf: () => world.sessionsVersion },
    },
    backlogs: { page, logsVersion: () => world.logsVersion },
    isResponsible: () => world.isResponsible,
  } as unknown as ExpiringBacklogsDeps)
  watcher.topics = topicsWith()
  await watcher.start()
  const warnedAfter = async (ms: number): Promise<readonly unknown[]> => {
    for (let passedMs = 0; passedMs < ms; passedMs += HOUR_MS) {
      clock.pass(HOUR_MS)
      await turn()
    }
    return clients.splice(0)
  }
  return { watcher, world, warnedAfter }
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
  const { watcher, world, warnedAfter } = await watch(rows)
  assert.deepEqual(await warnedAfter(3 * DAY_MS), [])
  assert.deepEqual(await warnedAfter(DAY_MS), ['at risk'])
  assert.match(watcher.warnings().join(), /age of 7d; raise engine.retention.max_age/)
  rows.shift()
  world.sessionsVersion++
  assert.deepEqual([await warnedAfter(HOUR_MS), watcher.warnings()], [[], []])
  assert.deepEqual(await warnedAfter(2.5 * DAY_MS), ['recent'])
})

test('a round is bounded, and the next one continues', async () => {
  // The first are found by a survey, the others when they are due.
  for (const disconnectedAtMs of [-4 * DAY_MS, 0]) {
    const messages = [{ topic: 'plant/1', storedMs: disconnectedAtMs }]
    const { warnedAfter } = await watch(Array.from({ length: 150 }, (_, at) => offline(String(at), messages, { disconnectedAtMs })))
    assert.equal((await warnedAfter(Math.max(HOUR_MS, disconnectedAtMs + 3.5 * DAY_MS))).length, 100)
    assert.equal((await warnedAfter(HOUR_MS))[0], '100')
  }
})

test('unchanged sessions and backlogs are read once, and their warning stays', async () => {
  const { watcher, world, warnedAfter } = await watch([offline('at risk'), offline('empty', [])])
  await warnedAfter(8 * DAY_MS)
  const reads = { ...world.reads }
  for (const ms of [HOUR_MS, 30 * DAY_MS]) await warnedAfter(ms)
  assert.deepEqual([world.reads, watcher.warnings().length], [reads, 1])
})

test('a message that arrives after a survey is reported in time, without a survey in between', async () => {
  const rows = [offline('device', [])]
  const { world, warnedAfter } = await watch(rows)
  await warnedAfter(4 * DAY_MS)
  world.logsVersion++
  await warnedAfter(HOUR_MS)
  rows[0] = offline('device', [{ topic: 'plant/1', storedMs: 4 * DAY_MS + HOUR_MS }])
  world.logsVersion++
  const reads = { ...world.reads }
  assert.deepEqual([await warnedAfter(3.5 * DAY_MS - HOUR_MS), world.reads], [[], reads])
  assert.deepEqual(await warnedAfter(HOUR_MS), ['device'])
})

test('a warning ends when its message expires', async () => {
  const { watcher, warnedAfter } = await watch([offline('device', [{ topic: 'plant/1', storedMs: 0, expiryMs: 5 * DAY_MS }])])
  assert.deepEqual(await warnedAfter(4 * DAY_MS), ['device'])
  await warnedAfter(DAY_MS)
  assert.deepEqual(watcher.warnings(), [])
})

test('new topic settings, and regaining the responsibility, start a survey', async () => {
  const { watcher, world, warnedAfter } = await watch([offline('device')])
  assert.deepEqual(await warnedAfter(DAY_MS), [])
  watcher.topics = topicsWith('engine.retention.max_age=2d')
  assert.deepEqual(await warnedAfter(HOUR_MS), ['device'])
  world.isResponsible = false
  assert.deepEqual([await warnedAfter(HOUR_MS), watcher.warnings()], [[], []])
  world.isResponsible = true
  assert.deepEqual(await warnedAfter(HOUR_MS), ['device'])
})

test('a backlog that cannot be read is tried again', async () => {
  const { world, warnedAfter } = await watch([offline('device')])
  world.isLogDown = true
  assert.deepEqual(await warnedAfter(4 * DAY_MS), [])
  world.isLogDown = false
  assert.deepEqual(await warnedAfter(HOUR_MS), ['device'])
})

test('a session beyond those that are watched is found by another survey when it is due', async () => {
  const short = Array.from({ length: 10_050 }, (_, at) => offline(String(at), [], { disconnectedAtMs: -DAY_MS }))
  const rows = [offline('latest'), ...short]
  const { world, warnedAfter } = await watch(rows)
  await warnedAfter(HOUR_MS)
  const { pages } = world.reads
  await warnedAfter(DAY_MS)
  assert.equal(world.reads.pages, pages)
  rows.splice(1)
  assert.deepEqual(await warnedAfter(2.5 * DAY_MS), ['latest'])
})
