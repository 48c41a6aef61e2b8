// SPDX-License-Identifier: Apache-2.0
// Will messages and expiry of offline sessions, with a metadata client and a log that record their calls in order.

import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { EXPIRY_NEVER, type Session, type Will } from '#contract/record/session'
import { durableLogsOf } from '../../../../../src/messaging/directory/durable-logs.ts'
import { OfflineSessions } from '../../../../../src/protocol/mqtt/presence/offline-sessions.ts'
import { WillPublisher } from '../../../../../src/protocol/mqtt/presence/will.ts'
import { scopeRig } from '../../../broker/client/scope-rig.ts'
import { DURABLE, FakeShardStore } from '../../../messaging/shard-store-fake.ts'
import { A, client, createMetaNode, type MetaNode, NOW_MS, opening } from '../../../meta/meta-node.ts'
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

interface Options {
  /** The metadata of an earlier process. */
  readonly earlier?: MetaNode
  readonly wallMs?: number
  readonly inCluster?: boolean
  readonly starts?: boolean
}

/** Records operations on will messages and sessions in the order in which they start. */
async function setUp({ earlier, wallMs = NOW_MS, inCluster = false, starts = true }: Options = {}) {
  const node = earlier ?? (await createMetaNode())
  const scenario: string[] = []
  const clock = new ManualClock()
  clock.set(wallMs)
  class Store extends FakeShardStore {
    override append(...[log, batch, done]: Parameters<FakeShardStore['append']>): void {
      scenario.push(log === DURABLE ? 'append' : 'append in memory')
      super.append(log, batch, done)
    }

    override async release(): Promise<boolean> {
      scenario.push('release')
      return true
    }

    override async forget(): Promise<void> {
      scenario.push('forget')
    }
  }
  const store = new Store()
  const meta = node.another(() => true, clock).defaultTenant
  await meta.duties.start()
  for (const [method, step] of [
    ['takeWill', 'take'],
    ['endSession', 'end'],
  ] as const) {
    const call = meta[method].bind(meta)
    mock.method(meta, method, (...request: Parameters<typeof meta.takeWill>) => {
      scenario.push(step)
      return call(...request)
    })
  }
  const wills = new WillPublisher(scopeRig(clock, {}, store).scopes.deferred, store, durableLogsOf(store), meta, clock, () => true)
  const shares = { ending: async () => undefined, ended: () => undefined }
  const offline = new OfflineSessions(
    meta,
    store,
    wills,
    shares,
    { emit: () => undefined },
    clock,
    SILENT,
    inCluster ? { isFenced: () => false } : undefined,
  )
  if (starts) await offline.start(A)
  const open = async (will: Will | undefined, expirySeconds = EXPIRY_NEVER): Promise<Session> =>
    (await meta.openSession(opening('c', { will, expirySeconds }))).session
  /** Connects and disconnects the client, which starts any work that is due immediately. */
  const leave = async (will: Will | undefined, expirySeconds?: number): Promise<Session> => {
    const session = await open(will, expirySeconds)
    void offline.leave(session, true)
    await pass(0)
    return session
  }
  const prepareOpen = async (cleanStart: boolean): Promise<number> => offline.prepareOpen(await meta.sessionRecord(client('c')), cleanStart)
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms)
    await node.idle()
  }
  const commit = async (): Promise<void> => {
    store.commit()
    await node.idle()
  }
  return { scenario, node, meta, store, clock, offline, wills, open, leave, prepareOpen, pass, commit }
}

test('Q13 a durable will message is stored before it is removed from its session, and its sequence is released last', async () => {
  const { scenario, leave, commit } = await setUp()
  await leave(willOf())
  assert.deepEqual(scenario, ['append'])
  await commit()
  assert.deepEqual(scenario, ['append', 'take', 'release'])
})

test('Q13 an in-memory will message is removed from its session first, since that log cannot deduplicate after a crash', async () => {
  const { scenario, leave, commit } = await setUp()
  await leave(willOf({ qos: 0 }))
  assert.deepEqual(scenario, ['take', 'append in memory'])
  await commit()
  assert.deepEqual(scenario, ['take', 'append in memory', 'release'])
})

test('Q13 a will message claimed elsewhere is not published in memory, and keeps its sequence in a durable log', async () => {
  const { scenario, node, leave, commit } = await setUp()
  const taken = await leave(willOf())
  await node.service.defaultTenant.takeWill(taken, taken.uid, taken.epoch)
  await commit()
  assert.deepEqual(scenario, ['append', 'take'])
  const passing = await setUp()
  const session = await passing.open(undefined)
  await passing.wills.publishHeld(session, willOf({ qos: 0 }))
  assert.deepEqual(passing.scenario, ['take'])
})

test('a failed session close is retried until the metadata accepts it, and the will message follows', async () => {
  const { scenario, meta, offline, open, pass, commit } = await setUp()
  const { closeSession } = meta
  meta.closeSession = () => Promise.reject(new PlatformError(ERROR_CODES.notLeader, 'nobody leads'))
  await assert.rejects(offline.leave(await open(willOf()), true), { code: ERROR_CODES.notLeader })
  await pass(1_000)
  assert.deepEqual(scenario, [])
  meta.closeSession = closeSession
  await pass(1_000)
  assert.deepEqual(scenario, ['append'])
  await commit()
  assert.deepEqual(scenario, ['append', 'take', 'release'])
})

for (const [cause, code, isClosed] of [
  ['its tenant is suspended', ERROR_CODES.notLeader, true],
  ['the node stops', ERROR_CODES.stopping, false],
] as const)
  test(`a failed session close is ${isClosed ? 'still retried' : 'given up'} when ${cause}`, async () => {
    const { scenario, meta, offline, open, pass } = await setUp()
    const { closeSession } = meta
    const session = await open(willOf())
    meta.closeSession = () => Promise.reject(new PlatformError(code, cause))
    await assert.rejects(offline.leave(session, true), { code })
    await offline.stop()
    await pass(1_000)
    meta.closeSession = closeSession
    await pass(1_000)
    const stored = await meta.sessionRecord(session)
    assert.deepEqual([stored?.owner === undefined, stored?.will?.topic, scenario], [isClosed, 'w', []])
  })

test('Q13 a clean start while the will comes due waits for the same publish', async () => {
  const { scenario, prepareOpen, leave, pass, commit } = await setUp()
  await leave(willOf({ delaySeconds: 5 }))
  assert.deepEqual(scenario, [])
  await pass(5_000)
  let settledBefore = false
  void prepareOpen(true).then(() => {
    settledBefore = true
  })
  await pass(0)
  assert.deepEqual([scenario, settledBefore], [['append'], false])
  await commit()
  await pass(0)
  assert.deepEqual([scenario, settledBefore], [['append', 'take', 'release'], true])
  await prepareOpen(true)
  assert.equal(scenario.length, 3)
})

test('Q12 Q13 a clean start publishes a delayed will message early, but resuming the session does not', async () => {
  const { scenario, prepareOpen, leave, pass, commit } = await setUp()
  await leave(willOf({ delaySeconds: 5 }))
  await prepareOpen(false)
  assert.deepEqual(scenario, [])
  const settling = prepareOpen(true)
  await pass(0)
  await commit()
  await settling
  assert.deepEqual(scenario, ['append', 'take', 'release'])
})

test('Q13 reconnecting within the delay cancels the will message, and the next will message is independent', async () => {
  const { scenario, leave, pass } = await setUp()
  await leave(willOf({ delaySeconds: 5 }))
  await leave(willOf({ delaySeconds: 9 }))
  await pass(5_000)
  assert.deepEqual(scenario, [])
  await pass(4_000)
  assert.deepEqual(scenario, ['append'])
})

test('Q13 a session that expires is ended after its will is stored, not before: a crash in between would lose it', async () => {
  const { scenario, leave, pass, commit } = await setUp()
  await leave(willOf({ delaySeconds: 60 }), 10)
  await pass(10_000)
  assert.deepEqual(scenario, ['append'])
  await commit()
  await pass(0)
  assert.deepEqual(scenario, ['append', 'take', 'release', 'end', 'forget'])
})

test('Q13 a will that could not be stored is tried again, and does not keep its client from connecting', async () => {
  const { scenario, store, prepareOpen, leave, pass } = await setUp()
  await leave(willOf())
  store.appends.shift()?.done({ kind: 'rejected', reason: 'busy' })
  await pass(0)
  assert.deepEqual(scenario, ['append'])
  const settling = prepareOpen(true)
  await pass(0)
  store.appends.shift()?.done({ kind: 'rejected', reason: 'busy' })
  await settling
  await pass(1_000)
  assert.deepEqual(scenario, ['append', 'append', 'append'])
})

for (const [what, hours] of [
  ['back', -1],
  ['forward', 1],
] as const) {
  test(`setting the wall clock ${what} by an hour changes neither will delays nor session expiry`, async () => {
    const { scenario, clock, prepareOpen, leave, pass, commit } = await setUp()
    await leave(willOf({ delaySeconds: 5 }), 10)
    clock.set(NOW_MS + hours * 3_600_000)
    await pass(4_999)
    assert.deepEqual(scenario, [])
    assert.equal(await prepareOpen(false), NOW_MS + 4_999, 'the metadata would resume the session')
    await pass(1)
    assert.deepEqual(scenario, ['append'])
    await commit()
    await pass(5_000)
    assert.deepEqual(scenario.slice(-2), ['end', 'forget'])
  })
}

test('after a restart a session waits for the rest of its interval by the wall clock, and never longer than the whole', async () => {
  const HOUR_MS = 3_600_000
  for (const { stepMs, downMs, waitsMs } of [
    { stepMs: 0, downMs: 5_000, waitsMs: 4_000 },
    { stepMs: HOUR_MS, downMs: 5_000, waitsMs: 4_000 },
    { stepMs: -HOUR_MS, downMs: 5_000, waitsMs: 4_000 },
    { stepMs: 0, downMs: -HOUR_MS, waitsMs: 10_000 },
  ]) {
    const before = await setUp()
    await before.leave(undefined, 10)
    before.clock.set(NOW_MS + stepMs)
    await before.pass(1_000)
    const { scenario, pass } = await setUp({ earlier: before.node, wallMs: before.clock.realtime() + downMs })
    await pass(0)
    await pass(waitsMs - 1)
    assert.deepEqual(scenario, [])
    await pass(1)
    assert.deepEqual(scenario, ['end', 'forget'])
  }
})

test('Q13 in a cluster DISCONNECT removes the will message immediately, since the client may reconnect elsewhere before the close', async () => {
  const alone = await setUp()
  alone.offline.dropWill(await alone.open(willOf()))
  assert.deepEqual(alone.scenario, [])
  const { scenario, offline, open } = await setUp({ inCluster: true })
  offline.dropWill(await open(undefined))
  assert.deepEqual(scenario, [])
  offline.dropWill(await open(willOf()))
  assert.deepEqual(scenario, ['take'])
})

test('a standalone node starts while the log of a will message is unavailable, and publishes it later', async () => {
  const { scenario, offline, open, pass, commit } = await setUp({ starts: false })
  await open(willOf())
  const onStarted = mock.fn()
  void offline.start({ ...A, bootEpoch: A.bootEpoch + 1 }).then(onStarted)
  await pass(0)
  assert.equal(onStarted.mock.callCount(), 0)
  await pass(10_000)
  assert.equal(onStarted.mock.callCount(), 1)
  await commit()
  assert.deepEqual(scenario, ['append', 'take', 'release'])
})
