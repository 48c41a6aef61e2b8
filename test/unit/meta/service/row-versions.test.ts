// SPDX-License-Identifier: Apache-2.0
// The versions of rows, and the garbage collection that depends on them.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { TenantMeta } from '#contract/client/tenant-meta'
import type { Session } from '#contract/record/session'
import type { MetaService } from '#meta'
import { TABLE, tableOf } from '../../../../src/meta/codec/key.ts'
import { client, createMetaNode, type MetaNode, NOW_MS, opening, retainedWrite, StoppedClock, subscription, will } from '../meta-node.ts'

const COLLECT_INTERVAL_MS = 600_000
const SHARED = '$share/g/t'

const open = async (meta: TenantMeta, id: string): Promise<Session> => (await meta.openSession(opening(id))).session
const end = (meta: TenantMeta, session: Session) => meta.endSession(session, session.uid, session.epoch)

/** The kinds of rows whose version differs after `change`. */
async function changedBy({ duties }: TenantMeta, change: () => Promise<unknown>): Promise<readonly string[]> {
  const before = (['sessions', 'sharedMembers'] as const).map((rows) => ({ rows, version: duties.versionOf(rows) }))
  await change()
  return before.filter(({ rows, version }) => duties.versionOf(rows) !== version).map(({ rows }) => rows)
}

for (const tenant of [0, 7])
  test(`a version of tenant ${tenant} changes with its own rows, and with a snapshot`, async () => {
    const { service, dataSignals } = await createMetaNode({ dataGroups: 3 })
    const [meta, other] = [tenant === 0 ? service.defaultTenant : service.openTenant(tenant), service.openTenant(8)]
    const session = await open(meta, 'a')
    const subscribe = (filter: string, qos: number) => () => meta.subscribe(session, session.epoch, [subscription(filter, qos)])
    const both = ['sessions', 'sharedMembers']
    assert.deepEqual(await changedBy(meta, () => open(meta, 'b')), ['sessions'])
    assert.deepEqual(await changedBy(meta, subscribe('plain', 1)), ['sessions'])
    assert.deepEqual(await changedBy(meta, subscribe(SHARED, 1)), both)
    assert.deepEqual(await changedBy(meta, subscribe(SHARED, 0)), both)
    assert.deepEqual(await changedBy(meta, () => end(meta, session)), both)
    assert.deepEqual(await changedBy(meta, () => meta.retain([retainedWrite('t', 1, 'value')])), [])
    assert.deepEqual(await changedBy(meta, () => open(other, 'a')), [])
    const install = async (): Promise<void> => {
      dataSignals[2]?.beginReplacement()
      dataSignals[2]?.endReplacement()
    }
    assert.deepEqual(await changedBy(meta, install), both)
  })

test('without a replica, a version changes with the poll after a write', async () => {
  const node = await createMetaNode()
  const remote = node.another(() => false, node.clock, { seesWrites: false }).defaultTenant
  await remote.catchUpUsage()
  assert.deepEqual(await changedBy(remote, () => remote.catchUpUsage()), [])
  await open(node.service.defaultTenant, 'a')
  assert.deepEqual(await changedBy(remote, () => remote.catchUpUsage()), ['sessions', 'sharedMembers'])
})

/** Resolves with a function that runs one collection, and resolves with the number of its scans of claims and receipts. */
async function collector(t: TestContext, node: MetaNode, service: MetaService, clock: StoppedClock): Promise<() => Promise<number>> {
  await service.start()
  const scans = t.mock.method(node.kv, 'scan').mock
  const tables: readonly number[] = [TABLE.exclusive, TABLE.delayedReceipt]
  const nextTimer = () => clock.timers.findLast(({ delayMs }) => delayMs === COLLECT_INTERVAL_MS)
  return async () => {
    const due = nextTimer()
    scans.resetCalls()
    due?.fire()
    while (nextTimer() === due) await node.idle()
    return scans.calls.filter(({ arguments: [range] }) => tables.includes(tableOf(range.gte))).length
  }
}

async function storeGarbageOf(meta: TenantMeta, session: Session): Promise<void> {
  await meta.exclusive.claim(session.clientId, session)
  await meta.delayed.put({ ...will('t'), publisher: session.uid, clientId: session.clientId }, NOW_MS, 1, session.epoch)
}

const rowsOf = async (meta: TenantMeta, { tenant, clientId, uid }: Session): Promise<number> =>
  Number((await meta.exclusive.holder(tenant, clientId)) !== undefined) + (await meta.delayed.receiptsOf(uid)).length

for (const seesWrites of [true, false])
  test(`claims and receipts are scanned again only after ${seesWrites ? 'a session has ended, or a new one' : 'a remote write'}`, async (t) => {
    const node = await createMetaNode({ dataGroups: 3 })
    const [clock, meta] = [new StoppedClock(), node.service.openTenant(7)]
    let leads = true
    const service = node.another(() => leads, clock, { seesWrites })
    const collect = await collector(t, node, service, clock)
    await collect()
    const [live, ended] = [await open(meta, 'live'), await open(meta, 'ended')]
    for (const session of [live, ended]) await storeGarbageOf(meta, session)
    assert.ok((await collect()) > 0)
    if (seesWrites) await open(meta, 'live')
    assert.equal(await collect(), 0)

    leads = false
    await end(meta, ended)
    await collect()
    assert.equal(await rowsOf(meta, ended), 2)
    leads = true
    await collect()
    assert.deepEqual([await rowsOf(meta, live), await rowsOf(meta, ended)], [2, 0])

    await storeGarbageOf(meta, ended)
    await collect()
    assert.equal(await rowsOf(meta, ended), 0, 'late writes of an ended session are collected too')
  })

test('the claim of a session that was not stored at the last collection is collected', async (t) => {
  const node = await createMetaNode()
  const meta = node.service.defaultTenant
  const collect = await collector(t, node, node.service, node.clock)
  const opened = await meta.openOwnSession(opening('a', { expirySeconds: 0, isFirst: true }), { user: undefined, insteadOf: undefined })
  assert.ok('session' in opened)
  await meta.exclusive.claim('a', opened.session)
  await collect()
  await meta.closeSession({ ...client('a'), epoch: opened.session.epoch, nowMs: NOW_MS, expirySeconds: 0, keepWill: false })
  await collect()
  assert.equal(await rowsOf(meta, opened.session), 0)
})
