// SPDX-License-Identifier: Apache-2.0
// Tenants with identical names: isolation, cost, splits, snapshots and erasure.

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { must } from '#base/assert'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NoticeKind } from '#contract/client/duty-client'
import { KV_LIMITS } from '#contract/client/kv-client'
import { SHARE_TENANT, TENANT } from '#contract/record/session'
import { createMetaMachine, type MetaService, type TenantMeta } from '#meta'
import { decodeTenantSummary, encodeTenantSummary, IndexKeys, isTenantSummary } from '../../../../../src/meta/codec/index-codec.ts'
import { GroupKeys } from '../../../../../src/meta/codec/key.ts'
import { NOTICES_MAX } from '../../../../../src/meta/machine/apply/data-index.ts'
import type { MuxStateMachine } from '../../../../../src/meta/machine/apply/mux.ts'
import { takeSnapshot } from '../../../../../src/meta/machine/apply/snapshot.ts'
import { depth } from '../../../../depth.ts'
import { ManualClock } from '../../../raft/log/manual-clock.ts'
import type { MemoryKv } from '../../memory-kv.ts'
import { A, B, client, createMetaNode, type MetaNode, NOW_MS, opening, retainedWrite, subscription, will } from '../../meta-node.ts'
import { SplittingCluster, turn } from '../split/splitting-cluster.ts'
import { contentsOf, EVERYTHING, expectedContents, KEY, MARKS, markOf, populate, readText, SHARED } from './marked-rows.ts'

const viewOf = (service: MetaService, tenant: number): TenantMeta => (tenant === 0 ? service.defaultTenant : service.openTenant(tenant))

async function createNode(): Promise<MetaNode> {
  const node = await createMetaNode({ dataGroups: 2, offsetGroups: 2 })
  await node.service.registerNode(1, NOW_MS)
  return node
}

async function populateAll(service: MetaService): Promise<void> {
  await Promise.all([...MARKS].map(([tenant, mark]) => populate(viewOf(service, tenant), mark)))
}

async function assertContents(service: MetaService, erased: readonly number[] = []): Promise<void> {
  if (service.unready() !== undefined) await service.start()
  for (const tenant of MARKS.keys()) {
    const view = viewOf(service, tenant)
    await view.duties.start()
    assert.deepEqual(await contentsOf(view), await expectedContents(erased.includes(tenant) ? 0 : markOf(tenant)), `tenant ${tenant}`)
    view.close()
  }
}

/** A node that learns of changes only by polling. */
function pollingNode(node: MetaNode) {
  const clock = new ManualClock()
  const poll = async (): Promise<void> => {
    clock.advance(500)
    await node.idle()
  }
  return { service: node.another(() => true, clock, { seesWrites: false }), poll }
}

function countReads(t: TestContext, kv: MemoryKv): () => number {
  const spies = (['get', 'getMany', 'scan', 'iterate'] as const).map((method) => t.mock.method(kv, method))
  return () => spies.reduce((sum, { mock }) => sum + mock.callCount(), 0)
}

/** Replaces the state of the first data group. */
async function installSnapshot(from: MemoryKv, to: MemoryKv): Promise<void> {
  const snapshot = await takeSnapshot(from, new GroupKeys(200))
  await (createMetaMachine('data', 200, 0, 1, to) as MuxStateMachine).install(snapshot)
}

/** The rows of the replicated state, without counters, nodes and the history of the root store. */
const rowsOf = (kv: MemoryKv): readonly string[] => kv.dumpState().filter((line) => !/^6d.{8}(0[1239cd]|1e|20)/.test(line))

test('each tenant reads what it would read alone, with and without a local replica, and after a restart', async () => {
  const node = await createNode()
  await populateAll(node.service)
  await assertContents(node.service)
  await assertContents(pollingNode(node).service)
  await assertContents((await createMetaNode({ kv: node.kv, dataGroups: 2, offsetGroups: 2 })).service)
  assert.deepEqual(node.service.defaultTenant.usage(), { sessions: 6, subscriptions: 12, retained: 6, delayed: 6 })
  assert.deepEqual(node.service.openTenant(12).usage(), { sessions: 10, subscriptions: 20, retained: 10, delayed: 10 })
})

test('stored bytes are counted anew after release 0.2.0 has written the index, and end with their rows', async () => {
  const { service, kv } = await createMetaNode()
  await service.registerNode(1, NOW_MS)
  await populateAll(service)
  const bytes = service.openTenant(12).storedBytes()
  assert.ok(bytes > service.openTenant(12).retainedBytes())
  const keys = new IndexKeys(new GroupKeys(200))
  const summaries = await kv.scan(keys.tenantSummariesFrom(0))
  const unsized = summaries.map(({ key, value }) => ({ key, value: encodeTenantSummary({ ...decodeTenantSummary(value), rowBytes: 0 }) }))
  await kv.write([...unsized, { key: keys.sizedAt, value: undefined }], { sync: false })

  const restarted = (await createMetaNode({ kv })).service
  const view = restarted.openTenant(12)
  await view.catchUpUsage()
  assert.equal(view.storedBytes(), bytes)
  while (!(await restarted.eraseTenant(12))) await view.catchUpUsage()
  assert.equal(view.storedBytes(), 0)
})

test('a replica that installs a snapshot rebuilds the same index', async () => {
  const node = await createMetaNode()
  await node.service.registerNode(1, NOW_MS)
  await populateAll(node.service)
  const kv = node.kv.fork()
  await installSnapshot(node.kv, kv)
  assert.deepEqual(kv.dumpState(), node.kv.dumpState())
  await assertContents((await createMetaNode({ kv })).service)
})

test("a takeover, a will message and the end of a session stay within their tenant, and use the caller's names", async () => {
  const { service } = await createNode()
  await populateAll(service)
  const view = service.openTenant(1)
  const displaced: unknown[] = []
  const { session, previous } = await view.openSession(opening('c1', { owner: A }), async (...sessions) => {
    displaced.push(...sessions.map(({ tenant, owner }) => [tenant, owner?.node]))
  })
  assert.deepEqual([session.tenant, previous?.tenant, ...displaced], [TENANT, TENANT, [TENANT, 2], [TENANT, 1]])
  const offline = must(await view.sessionRecord(client('c2')), 'the session exists')
  assert.equal(await service.defaultTenant.takeWill(offline, offline.uid, offline.epoch), undefined)
  assert.deepEqual(await view.takeWill(offline, offline.uid, offline.epoch), will('xx', 202))
  assert.deepEqual(await service.openTenant(12).endSession(offline, offline.uid, offline.epoch), { kind: 'fenced' })
  await view.endSession(offline, offline.uid, offline.epoch)
  await view.exclusive.release(['only/1'], session)
  assert.deepEqual([await view.sessionRecord(offline), await view.exclusive.holder(TENANT, 'only/1')], [undefined, undefined])
  for (const other of [service.defaultTenant, service.openTenant(12)])
    assert.deepEqual(await contentsOf(other), await expectedContents(markOf(other.tenant)))
})

test("another tenant's delayed message is not pending, and cannot be taken", async () => {
  const { service } = await createNode()
  await populateAll(service)
  for (const tenant of MARKS.keys()) {
    const keys = await viewOf(service, tenant).delayed.entries(undefined, 2)
    for (const other of [...MARKS.keys()].filter((id) => id !== tenant)) {
      const { delayed } = viewOf(service, other)
      const answers = [await delayed.arePending(keys), await delayed.messages(keys), await delayed.take(keys)]
      assert.deepEqual(answers.flat(), [false, false, undefined, undefined, false, false])
    }
  }
  await assertContents(service)
})

test('the engine stores retained messages of several tenants in one call, and a view only its own', async () => {
  const { service } = await createNode()
  await service.retain([retainedWrite('t', 1, 'default'), { ...retainedWrite('t', 1, 'one'), tenant: 1 }])
  await service.openTenant(2).retain([{ ...retainedWrite('t', 2, 'two'), tenant: 1 }])
  const values = await Promise.all([0, 1, 2].map((tenant) => viewOf(service, tenant).retained('t', undefined, 9, NOW_MS)))
  assert.deepEqual(
    values.flat().map(({ payload }) => payload.toString()),
    ['default', 'one', 'two'],
  )
})

test('no span or key leaves its tenant, and every tenant has the full key size', async () => {
  const { service } = await createNode()
  await populateAll(service)
  const longest = Buffer.alloc(KV_LIMITS.keyBytesMax, 0xff)
  await assert.rejects(service.kv.get(Buffer.concat([Buffer.of(0xff, 0xff, 0xff, 0, 0, 0, 1), KEY])), { code: ERROR_CODES.invalid })
  assert.equal((await service.kv.deleteSpan({ gte: Buffer.from('u'), lt: longest })).deleted, 0)
  const { kv, kvShards } = service.openTenant(11)
  await kv.put(longest, KEY)
  const conflict = await kv.compareAndSet(longest, 0, KEY)
  assert.deepEqual(conflict.kind === 'conflict' && conflict.item?.key, longest)
  await assert.rejects(kv.put(Buffer.alloc(0), KEY), { code: ERROR_CODES.invalid })
  assert.equal((await kv.deleteSpan(EVERYTHING)).deleted, 1)
  await kvShards.of('a').transaction({ compares: [], success: [{ kind: 'deleteSpan', span: EVERYTHING }], failure: [] })
  assert.equal(kvShards.of('a'), kvShards.of('a'))
  await assertContents(service)
})

test('a write wakes only the table that it changes, and a sleeping table survives the compaction of history', async (t) => {
  const node = await createNode()
  const { service } = node
  const changes: string[] = []
  const views = Array.from({ length: 50 }, (_, at) => service.openTenant(at + 1))
  for (const { tenant, tables } of views)
    for (const name of ['users', 'rules']) {
      const table = tables.table(name, readText)
      await table.watch((changed) => changes.push(...changed.map((key) => `${tenant} ${name} ${key}=${table.entries.get(key)}`)))
    }
  // More than the 64 blocks of history, which are full at 1 MiB.
  const large = Buffer.alloc(KV_LIMITS.valueBytesMax)
  await node.idle()
  for (let at = 0; at < 100; at++) await service.kv.put(KEY, large)
  const reads = countReads(t, node.kv)
  await service.openTenant(7).tables.table('users', readText).put('ann', 'a')
  await node.idle()
  assert.deepEqual(changes, ['7 users ann=a'])
  assert.ok(reads() < 10, `${reads()} reads`)

  views[6]?.close()
  await service.openTenant(7).tables.table('users', readText).put('bo', 'b')
  await node.idle()
  assert.deepEqual(changes, ['7 users ann=a'])
})

test("a tenant's watch replays its history, reports every change once, and ends with the view", async () => {
  const { service, signal } = await createNode()
  const [view, other] = [service.openTenant(1), service.openTenant(2)]
  const write = (at: number) => Promise.all([other, view, service].map(({ kv }) => kv.put(KEY, Buffer.from(`${kv === view.kv} ${at}`))))
  await write(0)
  const seen: string[] = []
  const reading = (async () => {
    for await (const message of view.kv.watch({ ...EVERYTHING, fromRevision: 1 }))
      if (message.kind === 'events') seen.push(...message.events.map(({ item }) => `${item.key} ${item.value}`))
  })()
  for (let at = 1; at < 40; at++) {
    await write(at)
    await other.kv.put(KEY, KEY)
    if (at % 10 !== 0) continue
    signal.beginReplacement()
    signal.endReplacement()
  }
  while (seen.length < 40) await turn()
  view.close()
  await reading
  assert.deepEqual(
    seen,
    Array.from({ length: 40 }, (_, at) => `key true ${at}`),
  )
})

test("notices reach only their tenant's listeners, and a tenant whose notices were displaced resyncs", async () => {
  const node = await createMetaNode()
  const { service, poll } = pollingNode(node)
  const told: string[] = []
  const views = [0, 1, 2].map((tenant) => viewOf(service, tenant))
  for (const { tenant, duties } of views) {
    await duties.start()
    for (const kind of ['takeover', 'share', 'end'] satisfies NoticeKind[])
      duties.follow(kind, A.node, {
        isInterested: () => true,
        notify: async (refs) => void told.push(...refs.map((ref) => `${tenant} ${kind} ${ref.tenant} ${ref.clientId}`)),
        resync: async () => void told.push(`${tenant} ${kind} resync`),
      })
  }
  const writer = node.service.openTenant(1)
  const takeOver = async (): Promise<readonly string[]> => {
    const { session } = await writer.openSession(opening('c'))
    await writer.subscribe(session, session.epoch, [subscription('t')])
    const { session: next } = await writer.openSession(opening('c', { owner: B }))
    await writer.endSession(next, next.uid, next.epoch)
    return [`1 end ${TENANT} c`, `1 takeover ${TENANT} c`]
  }
  const expected = await takeOver()
  for (const owner of [A, B]) await writer.openSession(opening(SHARED, { tenant: SHARE_TENANT, owner }))
  await poll()
  assert.deepEqual(told.splice(0).sort(), [...expected, `1 share ${SHARE_TENANT} ${SHARED}`].sort())

  await takeOver()
  const flapping = node.service.openTenant(3)
  await Promise.all(Array.from({ length: NOTICES_MAX + 1 }, () => flapping.openSession(opening('c', { owner: B, expirySeconds: 0 }))))
  await poll()
  assert.deepEqual(told.splice(0).sort(), [`1 end ${TENANT} c`, '1 takeover resync'])

  views[1]?.close()
  await takeOver()
  await poll()
  assert.deepEqual(told, [])
})

test("a poll reads only the summaries that changed, and one tenant's timer leaves the others' queues alone", async (t) => {
  const node = await createNode()
  const { service, poll } = pollingNode(node)
  const tenants = Array.from({ length: 100 }, (_, at) => at)
  const leave = async (tenant: number, id: string): Promise<void> => {
    const view = viewOf(node.service, tenant)
    const { session } = await view.openSession(opening(id, { expirySeconds: 1 }))
    await view.closeSession({ ...session, nowMs: NOW_MS, keepWill: false })
  }
  await Promise.all(tenants.map((tenant) => leave(tenant, 'a')))
  const views = tenants.map((tenant) => viewOf(service, tenant))
  await Promise.all(views.map(({ duties }) => duties.start()))
  const versions = views.map(({ duties }) => duties.sessionTimers.version())
  await leave(5, 'b')
  const scan = t.mock.method(node.kv, 'scan')
  await poll()
  assert.equal(
    (await Promise.all(scan.mock.calls.map(({ result }) => result))).flat().filter((row) => row !== undefined && isTenantSummary(row.key))
      .length,
    1,
  )
  const changed = views.filter(({ duties }, at) => duties.sessionTimers.version() !== versions[at])
  assert.deepEqual(
    changed.map((view) => [view.tenant, view.usage().sessions]),
    [[5, 2]],
  )
})

test('erasure removes every row of the tenant and no other, whichever of its commands fail', async () => {
  const node = await createNode()
  const { service, kv } = node
  for (const tenant of [0, 12]) await populate(viewOf(service, tenant), markOf(tenant))
  const before = rowsOf(kv)
  const view = service.openTenant(1)
  await populate(view, markOf(1))
  const ids = Array.from({ length: 600 }, (_, at) => `many/${at}`)
  await Promise.all(ids.map((id) => view.openSession(opening(id))))
  await view.retain(ids.map((id) => retainedWrite(id, 1, id)))
  await Promise.all(ids.map((id, at) => view.kv.put(Buffer.from(id), Buffer.alloc(at < 8 ? KV_LIMITS.valueBytesMax : 1))))

  assert.equal(await service.eraseTenant(1), false)
  assert.notDeepEqual(await view.sessions(undefined, 1), [], 'a call deletes a bounded amount')
  const groups = [node.metadata, ...node.offset, ...node.data]
  for (let round = 0, isErased = false; !isErased; round++) {
    // Each attempt is that of a node that has just started.
    const eraser = node.another(() => true)
    await eraser.registerNode(1, NOW_MS)
    const failing = must(groups[round % groups.length], 'below the length')
    failing[round % 2 === 0 ? 'refusal' : 'answer'] = new PlatformError(ERROR_CODES.outcomeUnknown, 'the leader has failed')
    isErased = (await eraser.eraseTenant(1).catch(ignoreFailure)) === true
    await node.idle()
    Object.assign(failing, { refusal: undefined, answer: undefined })
  }
  assert.deepEqual(rowsOf(kv), before)
  assert.deepEqual([await service.eraseTenant(1), await service.eraseTenant(99)], [true, true])
  await assertContents(service, [1])
})

test('a polling node sees the counts of an erased tenant fall to zero after the index is rebuilt', async () => {
  const node = await createMetaNode()
  await node.service.registerNode(1, NOW_MS)
  await populateAll(node.service)
  const { service, poll } = pollingNode(node)
  const view = service.openTenant(1)
  await view.duties.start()
  assert.equal(view.usage().sessions, 8)
  while (!(await node.service.eraseTenant(1)));
  await installSnapshot(node.kv.fork(), node.kv)
  await poll()
  assert.deepEqual(
    [view.usage(), service.openTenant(12).usage().sessions],
    [{ sessions: 0, subscriptions: 0, retained: 0, delayed: 0 }, 10],
  )
})

for (const seed of depth([1], [1, 2]))
  test(`splits keep the tenants apart, also while one is erased (seed ${seed})`, async (t) => {
    const cluster = new SplittingCluster(seed)
    t.after(() => cluster.stop())
    const service = await cluster.start()
    const split = async (kind: 'data' | 'offset', to: number): Promise<void> => {
      while ((await service.shards.splitters[kind].advance({ kind, to, force: false }).catch(ignoreFailure)) !== true) await turn()
    }
    const erase = async (): Promise<void> => {
      while ((await service.eraseTenant(12).catch(ignoreFailure)) !== true) await turn()
    }
    await populateAll(service)
    await split('data', 2)
    await assertContents(service)
    await Promise.all([split('data', 4), split('offset', 2), erase()])
    await assertContents(service, [12])
    const name = Buffer.from('~12:').toString('hex')
    assert.deepEqual(
      rowsOf(cluster.kv).filter((line) => line.includes(name)),
      [],
    )
  })
