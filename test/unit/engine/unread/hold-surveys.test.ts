// SPDX-License-Identifier: Apache-2.0
// Surveys of stored sessions: when they are repeated, what they reuse, and what a failure leaves.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RetentionHoldSink, RetentionHoldSource } from '#contract/client/retention-holds'
import { HoldSurveys } from '../../../../src/engine/unread/hold-surveys.ts'
import { reportSessionHolds } from '../../../../src/protocol/mqtt/session/retention-holds.ts'
import { createMetaNode, opening, subscription } from '../../meta/meta-node.ts'
import { SILENT } from '../../protocol/kafka/topic/topic-nodes.ts'
import { ManualClock } from '../engine-node.ts'

const LOG = 2
const NOT_HELD = Number.POSITIVE_INFINITY
/** They make a survey cost a pause of 1.5 s, or of 50 ms if it is urgent. */
const FILTERS = 1_000

async function setUp() {
  const meta = (await createMetaNode({ dataGroups: 2 })).service.defaultTenant
  const { session } = await meta.openSession(opening('device', { expirySeconds: 60 }))
  const subscribe = (...filters: string[]) =>
    meta.subscribe(
      session,
      session.epoch,
      filters.map((filter) => ({ ...subscription(filter), qos: 1, since: [] })),
    )
  await subscribe(...Array.from({ length: FILTERS }, (_, at) => `a/${at}`))
  const clock = new ManualClock()
  const connected = new Map<string, { reportRetentionHolds: (sink: RetentionHoldSink) => void }>()
  const state = { end: 100, reads: 0, connected, beforeScan: (): void => {} }
  const context = {
    sessions: connected,
    clock,
    config: { storeQos0: false, offline: { maxAge: Number.POSITIVE_INFINITY } },
    sessionReader: { memoryStates: () => [] },
    meta: {
      sessionsVersion: () => meta.sessionsVersion(),
      scanSessions: (...scan: Parameters<typeof meta.scanSessions>) => {
        state.reads++
        state.beforeScan()
        return meta.scanSessions(...scan)
      },
    },
  }
  const source: RetentionHoldSource = (sink) => reportSessionHolds(context as never, sink)
  const endsOf = () => new Map([[LOG, state.end]])
  const surveys = new HoldSurveys({ clock, logger: SILENT, sourceOf: () => source, endsOf, focusOf: () => [] })
  const advance = (next: number) =>
    meta.saveCursors([{ uid: session.uid, epoch: session.epoch, cursors: [{ log: LOG, next, seen: next, inFlight: [] }] }])
  return { clock, subscribe, advance, state, surveys }
}

test('a survey is followed by a pause that grows with the holds that it has read', async () => {
  const { clock, advance, state, surveys } = await setUp()
  const first = await surveys.refresh(0)
  await advance(40)
  await clock.pass(1_400)
  assert.equal(await surveys.refresh(0), first)
  await clock.pass(200)
  assert.deepEqual([(await surveys.refresh(0))?.owedFrom(LOG, 'a/1', 0), state.reads], [40, 2])
})

test('an urgent survey covers new records without reading unchanged sessions, and sees a new subscription', async () => {
  const { clock, subscribe, state, surveys } = await setUp()
  await surveys.refresh(0)
  state.end = 200
  await clock.pass(100)
  const grown = await surveys.refresh(0, 'urgent')
  assert.deepEqual([state.reads, grown?.knownTo(LOG), grown?.owedFrom(LOG, 'a/1', 0), grown?.owedFrom(LOG, 'b', 0)], [1, 200, 0, NOT_HELD])
  await subscribe('b')
  assert.equal((await surveys.refresh(0, 'urgent'))?.owedFrom(LOG, 'b', 0), 0)
})

test('a survey that confirms a refusal reads the cursors again', async () => {
  const { clock, advance, surveys } = await setUp()
  await surveys.refresh(0)
  await advance(40)
  await clock.pass(101)
  assert.equal((await surveys.refresh(0, 'exact'))?.owedFrom(LOG, 'a/1', 0), 40)
})

test('records that arrive during a survey are not covered by it', async () => {
  const { state, surveys } = await setUp()
  state.beforeScan = () => {
    state.end = 200
  }
  assert.equal((await surveys.refresh(0))?.knownTo(LOG), 100)
})

test('a reader that starts in the past is owed everything, by the last survey and by one in progress', async () => {
  const { clock, state, surveys } = await setUp()
  state.beforeScan = () => surveys.expectReader(0, 'during/#')
  await surveys.refresh(0)
  surveys.expectReader(0, 'after/#')
  const owed = () => ['during/1', 'after/1'].map((topic) => surveys.of(0)?.owedFrom(LOG, topic, 0))
  assert.deepEqual(owed(), [0, 0])
  state.beforeScan = () => {}
  await clock.pass(2_000)
  await surveys.refresh(0)
  assert.deepEqual(owed(), [NOT_HELD, NOT_HELD])
})

test('a failed survey and an old one leave the readers unknown', async () => {
  const { clock, state, surveys } = await setUp()
  await surveys.refresh(0)
  await clock.pass(120_000)
  assert.equal(surveys.of(0), undefined)
  assert.notEqual(await surveys.refresh(0), undefined)
  await clock.pass(2_000)
  state.beforeScan = () => {
    throw new PlatformError(ERROR_CODES.notReady, 'no leader')
  }
  assert.equal(await surveys.refresh(0), undefined)
})

test('a connected clean session wants records until it closes, and is owed none', async () => {
  const { clock, state, surveys } = await setUp()
  state.connected.set('device', { reportRetentionHolds: (sink) => sink.behind('c', LOG, 70) })
  const survey = await surveys.refresh(0)
  assert.deepEqual(
    [survey?.isWanted(LOG, 'c', 60, 70), survey?.isWanted(LOG, 'c', 70, 80), survey?.owedFrom(LOG, 'c', 0)],
    [false, true, NOT_HELD],
  )
  state.connected.clear()
  await clock.pass(2_000)
  assert.equal((await surveys.refresh(0))?.isWanted(LOG, 'c', 70, 80), false)
})
