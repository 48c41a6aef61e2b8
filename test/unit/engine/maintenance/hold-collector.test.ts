// SPDX-License-Identifier: Apache-2.0
// Retention holds of stored sessions, collected again and again.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RetentionHoldSink, RetentionHoldSource } from '#contract/client/retention-holds'
import { HoldCollector } from '../../../../src/engine/maintenance/hold-collector.ts'
import { reportSessionHolds } from '../../../../src/protocol/mqtt/session/retention-holds.ts'
import { createMetaNode, opening, subscription } from '../../meta/meta-node.ts'

const LOG = 2
const NOT_HELD = Number.POSITIVE_INFINITY

async function setUp() {
  const meta = (await createMetaNode({ dataGroups: 2 })).service.defaultTenant
  const { session } = await meta.openSession(opening('device', { expirySeconds: 60 }))
  await meta.subscribe(session, session.epoch, [{ ...subscription('a'), qos: 1, since: [] }])
  const state = { end: 100, reads: 0, connected: new Map<string, { reportRetentionHolds: (sink: RetentionHoldSink) => void }>() }
  const context = {
    sessions: state.connected,
    clock: { monotonic: () => 0, endOfTurn: () => {} },
    config: { storeQos0: false, offline: { maxAge: Number.POSITIVE_INFINITY } },
    sessionReader: { memoryStates: () => [] },
    meta: {
      sessionsVersion: () => meta.sessionsVersion(),
      scanSessions: (...scan: Parameters<typeof meta.scanSessions>) => {
        state.reads++
        return meta.scanSessions(...scan)
      },
    },
  }
  const source: RetentionHoldSource = (sink) => reportSessionHolds(context as never, sink)
  const collector = new HoldCollector({
    holdSources: () => new Map([[0, source]]),
    tenantOf: () => 0,
    endsOf: () => new Map([[LOG, state.end]]),
  })
  return { meta, session, state, collector }
}

test('unchanged sessions are not read again, even if the log grows', async () => {
  const { state, collector } = await setUp()
  const first = await collector.collect()
  state.reads = 0
  assert.equal(await collector.collect(), first)
  state.end = 200
  const grown = await collector.collect()
  assert.deepEqual([state.reads, grown.knownTo(LOG), grown.heldFrom(LOG, 'a'), grown.heldFrom(LOG, 'b')], [0, 200, 0, NOT_HELD])
})

test('a new subscription is seen at once', async () => {
  const { meta, session, collector } = await setUp()
  await collector.collect()
  await meta.subscribe(session, session.epoch, [{ ...subscription('b'), qos: 1, since: [] }])
  assert.equal((await collector.collect()).heldFrom(LOG, 'b'), 0)
})

test('a connected clean session is followed until it closes', async () => {
  const { state, collector } = await setUp()
  for (const next of [70, 80]) {
    const reportRetentionHolds = (sink: RetentionHoldSink): void => sink.behind('c', LOG, next)
    state.connected.set('device', { reportRetentionHolds })
    assert.equal((await collector.collect()).heldFrom(LOG, 'c'), next)
  }
  state.connected.clear()
  assert.equal((await collector.collect()).heldFrom(LOG, 'c'), NOT_HELD)
})
