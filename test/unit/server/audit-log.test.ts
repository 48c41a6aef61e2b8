// SPDX-License-Identifier: Apache-2.0
// The audit log on a real key-value machine, while the cluster or the disk fails.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { maskSettings } from '#base/secret/mask-settings'
import type { AuditInput } from '#contract/client/audit'
import type { KvShard } from '#contract/client/kv-client'
import type { Tenant } from '#contract/client/tenant-directory'
import { AuditLog, auditRoute } from '#server'
import { SimDisk } from '../../sim/port/disk.ts'
import { SimRandom } from '../../sim/world/random.ts'
import { HandClock } from '../hand-clock.ts'
import { createMetaNode, NOW_MS, SILENT } from '../meta/meta-node.ts'

const CHANGE: AuditInput = { api: 'admin', action: 'PUT /things', target: 'a', actor: 'ann', login: 'password', address: '192.0.2.1' }
const STRANGER: AuditInput = { ...CHANGE, action: 'login', actor: '', login: 'none' }
const EVERYTHING = { fromMs: undefined, toMs: undefined, after: undefined, limit: 10_000, matches: () => true }
const UNLIMITED = { maxAge: 2 ** 40, maxBytes: 2 ** 40 }

async function setUp() {
  const clock = new HandClock(NOW_MS)
  const random = new SimRandom(1)
  const kv = (await createMetaNode()).service.defaultTenant.kvShards.of('audit')
  const cluster = { state: 'up' as 'up' | 'down' | 'losing replies', scans: 0 }
  const shard: KvShard = {
    get: kv.get.bind(kv),
    range: (request, options) => {
      cluster.scans++
      return kv.range(request, options)
    },
    openSession: kv.openSession.bind(kv),
    transaction: async (transaction) => {
      const reply = cluster.state === 'down' ? undefined : await kv.transaction(transaction)
      if (reply === undefined || cluster.state !== 'up') throw new PlatformError(ERROR_CODES.outcomeUnknown, 'no quorum')
      return reply
    },
  }
  const tenantIds = new Map<string, number>()
  const tenants = { named: (name: string) => (tenantIds.has(name) ? ({ id: tenantIds.get(name) } as Tenant) : undefined) }
  let nodes = 0
  const start = async (disk = new SimDisk()): Promise<AuditLog> => {
    const log = new AuditLog({ clock, random: random.stream(`node ${++nodes}`), logger: SILENT }, nodes, { of: () => shard }, disk, tenants)
    await log.start()
    return log
  }
  /** Lets time pass until `work` settles. */
  const settle = async <T>(work: Promise<T>): Promise<T> => {
    const pending = Symbol('pending')
    while ((await Promise.race([work, turn(pending)])) === pending) clock.pass(cluster.state === 'up' ? 1 : 50)
    return await work
  }
  const outcomes = async (log: AuditLog) =>
    (await settle(log.find(EVERYTHING))).entries.map(({ target, outcome }) => `${target} ${outcome}`)
  const apply = async (log: AuditLog, input: Partial<AuditInput>, outcome = 'done') =>
    (await log.begin({ ...CHANGE, ...input })).finish(outcome)
  return { clock, random, kv, cluster, tenantIds, tenants, start, settle, outcomes, apply }
}

describe('the audit log', () => {
  it('writes nothing until it is used', async () => {
    const { kv, start, clock } = await setUp()
    const disk = new SimDisk()
    await (await start(disk)).feed.trim(UNLIMITED)
    assert.deepEqual([(await kv.get(Buffer.from('any'))).revision, disk.paths(), clock.timerCount], [0, [], 0])
  })

  it("hides a deleted tenant's entries from a new tenant of the same name, whatever their time", async () => {
    const { start, settle, apply, clock, tenantIds, tenants } = await setUp()
    const log = await start()
    tenantIds.set('acme', 1)
    await apply(log, { tenant: 'acme', target: 'old' })
    for (const _ of [1, 2]) log.record({ ...STRANGER, tenant: 'acme', target: 'old' }, 'refused')
    tenantIds.set('acme', 2)
    await apply(log, { tenant: 'acme', target: 'new' })
    // The count of the old tenant's repeated event is written a minute later.
    clock.pass(60_000)
    const targetsFor = async (tenant?: string) => {
      const request = { params: {}, query: {}, caller: { tenant } } as never
      const page = (await settle(auditRoute(log, clock, tenants).handle(request))) as { data: { target: string }[] }
      return page.data.map(({ target }) => target).sort()
    }
    assert.deepEqual([await targetsFor('acme'), await targetsFor()], [['new'], ['new', 'old', 'old', 'old']])
  })

  it('shows an interrupted change as unknown, and a cancelled one not at all', async () => {
    const { start, outcomes, apply } = await setUp()
    const log = await start()
    await log.begin({ ...CHANGE, target: 'interrupted' })
    ;(await log.begin({ ...CHANGE, target: 'cancelled' })).cancel()
    await apply(log, { target: 'finished' })
    assert.deepEqual(await outcomes(log), ['finished done', 'interrupted unknown'])
  })

  for (const state of ['down', 'losing replies'] as const)
    it(`keeps entries through a power loss while the cluster is ${state}`, async () => {
      const { start, settle, outcomes, apply, cluster, random } = await setUp()
      const disk = new SimDisk()
      const log = await start(disk)
      cluster.state = state
      await settle(apply(log, { target: 'finished' }))
      await settle(log.begin({ ...CHANGE, target: 'interrupted' }))
      assert.match(log.warnings().join(), /3 entries are waiting/)
      const survivor = disk.crash(random, 'none')
      void log.stop()
      await settle(turn())
      const next = await start(survivor)
      cluster.state = 'up'
      assert.deepEqual(await outcomes(next), ['interrupted unknown', 'finished done'])
      await settle(next.stop())
      assert.deepEqual(survivor.paths(), [])
    })

  it('refuses a change only if neither the cluster nor the disk takes its entry, and never a repair', async () => {
    const { start, settle, outcomes, apply, cluster, clock } = await setUp()
    const log = await start(new SimDisk({ capacityBytes: 0 }))
    await apply(log, { target: 'full disk' })
    cluster.state = 'down'
    const startMs = clock.nowMs
    await settle(log.begin({ ...CHANGE, target: 'repair', isRepair: true }))
    assert.ok(clock.nowMs - startMs <= 1_200)
    await assert.rejects(settle(log.begin({ ...CHANGE, target: 'refused' })), (error) => isPlatformError(error, ERROR_CODES.notReady))
    cluster.state = 'up'
    assert.deepEqual(await outcomes(log), ['repair unknown', 'full disk done'])
  })

  it('refuses a flood of changes by clients before any of an operator', async () => {
    const { start, settle, cluster } = await setUp()
    const log = await start()
    cluster.state = 'down'
    const deletion = { ...CHANGE, login: 'client', target: 'x'.repeat(30_000), isRepair: true } as const
    const flood = await settle(Promise.allSettled(Array.from({ length: 1200 }, () => log.begin(deletion))))
    assert.deepEqual([flood[0]?.status, flood[300]?.status], ['fulfilled', 'rejected'])
    await settle(log.begin(CHANGE))
  })

  it('counts every event of a flood in a bounded number of entries', async () => {
    const { start, clock } = await setUp()
    const log = await start()
    for (let at = 0; at < 20_000; at++) log.record({ ...STRANGER, address: `host ${at % 5000}`, target: `${at % 7}` }, 'not-authenticated')
    clock.pass(60_000)
    const { entries } = await log.find(EVERYTHING)
    assert.ok(entries.length <= 802, `${entries.length} entries`)
    assert.equal(
      entries.reduce((sum, { count = 1 }) => sum + count, 0),
      20_000,
    )
  })

  it("deletes by size and age, and a client's flood costs operators no entry", async () => {
    const { start, apply, clock, kv, outcomes } = await setUp()
    const log = await start()
    await apply(log, { target: 'operator' })
    await apply(log, { target: 'client', login: 'client' })
    await Promise.all(Array.from({ length: 500 }, (_, at) => apply(log, { target: `${at}`, login: 'client' }, 'not-permitted')))
    await log.feed.trim({ ...UNLIMITED, maxBytes: 64 * 1024 })
    const kept = await outcomes(log)
    const denied = kept.slice(0, -2)
    assert.deepEqual(kept.slice(-2), ['client done', 'operator done'])
    assert.deepEqual(
      denied,
      denied.map((_, at) => `${499 - at} not-permitted`),
    )
    assert.ok(denied.length > 30 && denied.length < 60, `${denied.length} entries`)

    clock.pass(10_000)
    await apply(log, { target: 'recent' })
    await log.feed.trim({ ...UNLIMITED, maxAge: 5_000 })
    assert.deepEqual(await outcomes(log), ['recent done'])
    const rows = await kv.range({ gte: Buffer.alloc(1), lt: undefined, hasSmallValues: true })
    assert.equal(rows.items.length, 5, 'three heads, and the entry with its position')
  })

  it('scans nothing until an entry is added or due, whichever node has trimmed meanwhile', async () => {
    const { start, apply, clock, cluster, outcomes } = await setUp()
    const [log, other] = [await start(), await start()]
    for (const target of ['a', 'b', 'c', 'd']) {
      await apply(log, { target })
      clock.pass(1_000)
    }
    for (const _ of [1, 2]) await log.feed.trim(UNLIMITED)
    cluster.scans = 0
    await log.feed.trim(UNLIMITED)
    assert.equal(cluster.scans, 0)

    await other.feed.trim({ ...UNLIMITED, maxAge: 3_500 })
    await log.feed.trim({ ...UNLIMITED, maxAge: 2_500 })
    assert.deepEqual(await outcomes(log), ['d done', 'c done'])
    clock.pass(1_000)
    await log.feed.trim({ ...UNLIMITED, maxAge: 2_500 })
    assert.deepEqual(await outcomes(log), ['d done'])
    await apply(other, { target: 'e' })
    await log.feed.trim({ ...UNLIMITED, maxBytes: 1 })
    assert.deepEqual(await outcomes(log), [])
  })

  it('feeds each entry once to competing readers, also one that arrives late', async () => {
    const { start, apply, clock, cluster, settle } = await setUp()
    const [one, other] = [await start(), await start()]
    await one.begin({ ...CHANGE, target: 'interrupted' })
    const targets = Array.from({ length: 300 }, (_, at) => `${at}`)
    await Promise.all(targets.map((target, at) => apply(at % 2 === 0 ? one : other, { target })))
    cluster.state = 'down'
    await settle(apply(other, { target: 'late' }))
    cluster.state = 'up'
    await apply(one, { target: 'overtaking' })
    await Promise.all([one.feed.extents(), other.feed.extents()])
    clock.pass(61_000)
    await other.find(EVERYTHING)
    const [{ end } = { end: 0 }] = await one.feed.extents()
    const fed: string[] = []
    for (let from = 0; from < end; ) {
      const { next, entries } = await other.feed.read(0, from)
      fed.push(...entries.map(({ json }) => JSON.parse(json.toString()).target))
      from = next
    }
    assert.deepEqual(fed.slice(-3), ['overtaking', 'interrupted', 'late'])
    assert.deepEqual(fed.slice(0, -3).sort(), targets.sort())
  })
})

describe('masked settings', () => {
  it('keep public fields, amounts and references, and nothing else', () => {
    const settings = {
      role: 'admin',
      'x-max-length': '10',
      password: '${env:PW}',
      token: 1234,
      note: 'text',
      url: 'https://a:b@c/d',
      tls: true,
    }
    assert.deepEqual(maskSettings(settings), { ...settings, token: '…', note: '…', url: 'https://a:…@c/d' })
  })

  it('are small, whatever the request holds', () => {
    const deep = JSON.parse(`${'{"name":'.repeat(1000)}1${'}'.repeat(1000)}`)
    const wide = Array.from({ length: 100_000 }, () => ({ name: 'x'.repeat(1000) }))
    for (const settings of [deep, wide, Array(100_000).fill([]), { payload: Buffer.alloc(1 << 20) }])
      assert.ok(JSON.stringify(maskSettings(settings)).length < 16 * 1024)
  })
})
