// SPDX-License-Identifier: Apache-2.0
// Wills and the end of sessions whose client is away, over a meta and a log that tell what they were asked, in order.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { MetaClient } from '#contract/client/meta-client'
import { EXPIRY_NEVER, type Session, type Will } from '#contract/record/session'
import { ShardRouter } from '#messaging'
import { durableLogsOf } from '../../../../../src/messaging/directory/durable-logs.ts'
import { Publisher } from '../../../../../src/messaging/producer/publisher.ts'
import { OfflineSessions, type SharedPresence } from '../../../../../src/protocol/mqtt/presence/offline-sessions.ts'
import { WillPublisher } from '../../../../../src/protocol/mqtt/presence/will.ts'
import { DURABLE, FakeShardStore, settled } from '../../../messaging/shard-store-fake.ts'
import { ManualClock } from '../../../raft/log/manual-clock.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }
const NONE = Buffer.alloc(0)

function willOf(changes: Partial<Will> = {}): Will {
  return {
    topic: 'w',
    qos: 1,
    retain: false,
    payload: NONE,
    headers: NONE,
    delaySeconds: 0,
    messageExpirySeconds: undefined,
    ...changes,
  }
}

function sessionOf(will: Will | undefined, changes: Partial<Session> = {}): Session {
  const session = { tenant: 'default', clientId: 'c', uid: 7, epoch: 3, owner: undefined, disconnectedAtMs: 0, expirySeconds: EXPIRY_NEVER }
  return { ...session, will, ...changes }
}

/** What happens to wills and sessions is written down in the order in which it begins. */
function setUp(stored: readonly Session[] = [], cluster?: SharedPresence) {
  const story: string[] = []
  const held = new Set<string>()
  const clock = new ManualClock()
  class Store extends FakeShardStore {
    override append(...[log, batch, done]: Parameters<FakeShardStore['append']>): void {
      story.push(log === DURABLE ? 'append' : 'append in memory')
      super.append(log, batch, done)
    }

    override async release(): Promise<boolean> {
      story.push('release')
      return true
    }

    override async forget(): Promise<void> {
      story.push('forget')
    }
  }
  const store = new Store()
  const keyOf = ({ uid, epoch }: Pick<Session, 'uid' | 'epoch'>): string => `${uid} ${epoch}`
  const meta = {
    sessions: async () => stored,
    closeSession: async () => ({ kind: 'done' }),
    takeWill: async (_key: unknown, uid: number, epoch: number) => {
      story.push('take')
      return held.delete(keyOf({ uid, epoch })) ? willOf() : undefined
    },
    endSession: async () => {
      story.push('end')
      return { kind: 'done' }
    },
  } as unknown as MetaClient
  const router = new ShardRouter(store, { storage: 'rocksdb', model: 'shared', offline: true, storeQos0: false }, [])
  const wills = new WillPublisher(new Publisher(store, clock, () => {}), router, store, durableLogsOf(store), meta, clock, () => true)
  const shares = { ending: async () => undefined, ended: () => undefined }
  const away = new OfflineSessions(meta, store, wills, shares, { emit: () => undefined }, clock, SILENT, cluster)
  /** The client goes away; what is due at once is under way. */
  const leave = async (session: Session): Promise<void> => {
    if (session.will !== undefined) held.add(keyOf(session))
    void away.leave({ ...session, disconnectedAtMs: clock.realtime() }, true)
    await pass(0)
  }
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms)
    for (let turn = 0; turn < 5; turn++) await settled()
  }
  const commit = async (): Promise<void> => {
    store.commit()
    await settled()
  }
  return { story, meta, held, store, clock, away, wills, leave, pass, commit, keyOf }
}

test('Q13 a will in a durable log is stored before it leaves its session, and its sequence is released last', async () => {
  const { story, leave, commit } = setUp()
  await leave(sessionOf(willOf()))
  assert.deepEqual(story, ['append'])
  await commit()
  assert.deepEqual(story, ['append', 'take', 'release'])
})

test('Q13 a will in a log in memory leaves its session first: the log could not tell a second one after a crash', async () => {
  const { story, leave, commit } = setUp()
  await leave(sessionOf(willOf({ qos: 0 })))
  assert.deepEqual(story, ['take', 'append in memory'])
  await commit()
  assert.deepEqual(story, ['take', 'append in memory', 'release'])
})

test('Q13 a will that somebody else has taken is not published in memory, and in a durable log keeps its sequence', async () => {
  const { story, held, leave, commit } = setUp()
  await leave(sessionOf(willOf()))
  held.clear()
  await commit()
  assert.deepEqual(story, ['append', 'take'])
  const passing = setUp()
  const session = sessionOf(willOf({ qos: 0 }))
  await passing.wills.publishHeld(session, willOf({ qos: 0 }))
  assert.deepEqual(passing.story, ['take'])
})

test('a session that could not be closed is closed as soon as meta takes it, and its will comes then', async () => {
  const { story, meta, away, pass, commit } = setUp()
  const { closeSession } = meta
  meta.closeSession = () => Promise.reject(new PlatformError(ERROR_CODES.notLeader, 'nobody leads'))
  await assert.rejects(away.leave(sessionOf(willOf()), true), { code: ERROR_CODES.notLeader })
  await pass(1_000)
  assert.deepEqual(story, [])
  meta.closeSession = closeSession
  await pass(1_000)
  assert.deepEqual(story, ['append'])
  await commit()
  assert.deepEqual(story, ['append', 'take'])
})

test('Q13 a clean start while the will comes due waits for the same publish', async () => {
  const { story, away, leave, pass, commit } = setUp()
  await leave(sessionOf(willOf({ delaySeconds: 5 })))
  assert.deepEqual(story, [])
  await pass(5_000)
  let settledBefore = false
  void away.prepareOpen({ tenant: 'default', clientId: 'c' }, true).then(() => {
    settledBefore = true
  })
  await pass(0)
  assert.deepEqual([story, settledBefore], [['append'], false])
  await commit()
  await pass(0)
  assert.deepEqual([story, settledBefore], [['append', 'take', 'release'], true])
  await away.prepareOpen({ tenant: 'default', clientId: 'c' }, true)
  assert.equal(story.length, 3)
})

test('Q12 Q13 a clean start publishes the will before its delay has passed; going on with the session does not', async () => {
  const { story, away, leave, pass, commit } = setUp()
  const key = { tenant: 'default', clientId: 'c' }
  await leave(sessionOf(willOf({ delaySeconds: 5 })))
  await away.prepareOpen(key, false)
  assert.deepEqual(story, [])
  const settling = away.prepareOpen(key, true)
  await pass(0)
  await commit()
  await settling
  assert.deepEqual(story, ['append', 'take', 'release'])
})

test('Q13 a client that is back before the delay has passed has no will, and its later one is its own', async () => {
  const { story, away, leave, pass } = setUp()
  await leave(sessionOf(willOf({ delaySeconds: 5 })))
  away.reconnected({ tenant: 'default', clientId: 'c' })
  await leave(sessionOf(willOf({ delaySeconds: 9 }), { epoch: 4 }))
  await pass(5_000)
  assert.deepEqual(story, [])
  await pass(4_000)
  assert.deepEqual(story, ['append'])
})

test('Q13 a session that expires is ended after its will is stored, not before: a crash in between would lose it', async () => {
  const { story, leave, pass, commit } = setUp()
  await leave(sessionOf(willOf({ delaySeconds: 60 }), { expirySeconds: 10 }))
  await pass(10_000)
  assert.deepEqual(story, ['append'])
  await commit()
  await pass(0)
  assert.deepEqual(story, ['append', 'take', 'release', 'end', 'forget'])
})

test('Q13 a will that could not be stored is tried again, and until then its client gets no clean session', async () => {
  const { story, store, away, leave, pass } = setUp()
  await leave(sessionOf(willOf()))
  store.appends.shift()?.done({ kind: 'rejected', reason: 'busy' })
  await pass(0)
  assert.deepEqual(story, ['append'])
  const settling = assert.rejects(away.prepareOpen({ tenant: 'default', clientId: 'c' }, true), /was not stored/)
  await pass(0)
  store.appends.shift()?.done({ kind: 'rejected', reason: 'busy' })
  await settling
  await pass(1_000)
  assert.deepEqual(story, ['append', 'append', 'append'])
})

for (const [what, hours] of [
  ['back', -1],
  ['forward', 1],
] as const) {
  test(`the time of day is set ${what} by an hour: wills and ends of sessions come after the time they were to wait`, async () => {
    const { story, clock, away, leave, pass, commit } = setUp()
    clock.set(1e12)
    await leave(sessionOf(willOf({ delaySeconds: 5 }), { expirySeconds: 10 }))
    clock.set(1e12 + hours * 3_600_000)
    await pass(4_999)
    assert.deepEqual(story, [])
    assert.equal(await away.prepareOpen({ tenant: 'default', clientId: 'c' }, false), 1e12 + 4_999, 'meta would go on with the session')
    await pass(1)
    assert.deepEqual(story, ['append'])
    await commit()
    await pass(5_000)
    assert.deepEqual(story.slice(-2), ['end', 'forget'])
  })
}

test('a session that an earlier process left goes on waiting by the time of day, and never longer than it was to', async () => {
  for (const [leftAgoMs, waitsMs] of [
    [6_000, 4_000],
    [-3_600_000, 10_000],
  ] as const) {
    const { story, clock, away, pass } = setUp([sessionOf(undefined, { expirySeconds: 10, disconnectedAtMs: 1e12 })])
    clock.set(1e12 + leftAgoMs)
    await away.start({ node: 1, bootEpoch: 2 })
    await pass(waitsMs - 1)
    assert.deepEqual(story, [])
    await pass(1)
    assert.deepEqual(story, ['end', 'forget'])
  }
})

test('Q13 in a cluster the will of a client that says goodbye leaves its session at once: the client may be back elsewhere before that is closed', async () => {
  const alone = setUp()
  alone.away.dropWill(sessionOf(willOf()))
  assert.deepEqual(alone.story, [])
  const { story, away } = setUp([], { watch: {}, liveness: {}, onChange: () => undefined } as unknown as SharedPresence)
  away.dropWill(sessionOf(undefined))
  assert.deepEqual(story, [])
  away.dropWill(sessionOf(willOf()))
  assert.deepEqual(story, ['take'])
})
