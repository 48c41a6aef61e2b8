// SPDX-License-Identifier: Apache-2.0
// Two tenants with equal topic names share one archive.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import type { TopicRow } from '#base/config/topic-table'
import { ERROR_CODES } from '#base/error-code'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import { LostLogs, type TenantEngine } from '#engine'
import { formatPackName } from '../../../../src/engine/archive/pack-name.ts'
import { qualified } from '../../../../src/engine/log/tenant-name.ts'
import { placementsOf, resolverOf } from '../../contract/topic/resolvers.ts'
import { batchOf, recordsOf } from '../engine-node.ts'
import { ArchivingNode, NEVER, OWNER, PLANT, SECOND } from './archiving-node.ts'
import { AT_REST_MS, LOGS, textsOf } from './intake/external-node.ts'

const [ARCHIVED, EXTERNAL] = ['plant/1', 'logs/a']
const TABLES: readonly TopicRow[] = [PLANT, LOGS]

class Tenant {
  readonly id: TenantId
  readonly #node: ArchivingNode
  #view: TenantEngine | undefined

  constructor(node: ArchivingNode, id: TenantId, tables = TABLES) {
    this.id = id
    this.#node = node
    this.resume(tables)
  }

  get view(): TenantEngine {
    return must(this.#view, 'the tenant runs')
  }

  /** The names of its packs and intake objects. */
  get objects(): readonly string[] {
    return [...this.#node.cold.objects.keys()].filter((name) => name.includes(`/tenants/${this.id}/`))
  }

  resume(tables = TABLES): void {
    this.#view = this.#node.engine.openTenant(this.id)
    this.allow()
    this.view.setTopics(resolverOf(tables, { maxAge: 0 }))
    this.view.handover.resume(placementsOf(tables), () => assert.fail('no topic is paused'))
  }

  allow(freeBytes = NEVER, archives = ['cold']): void {
    this.#node.engine.setArchiveAllowance(this.id, { archives, freeBytes })
  }

  logOf(topic: string): LogId {
    return this.view.logOf('segment', topic, 'independent')
  }

  append(topic: string, payload: string): Promise<AppendOutcome> {
    return this.#node.during(new Promise((resolve) => this.view.append(this.logOf(topic), batchOf([{ topic, payload }]), resolve)))
  }

  async send(topic: string, texts: readonly string[]): Promise<void> {
    for (const text of texts) assert.equal((await this.append(topic, text)).kind, 'appended')
  }

  async read(topic: string): Promise<readonly string[]> {
    const texts: string[] = []
    for (let page = { next: 0, atEnd: false }; !page.atEnd; ) {
      const read = await this.#node.during(this.view.read({ log: this.logOf(topic), from: page.next, filters: [topic], bytesMax: 1000 }))
      texts.push(...recordsOf(read.batches).map(({ payload }) => payload))
      page = read
    }
    return texts
  }

  async erase(): Promise<void> {
    this.view.close()
    assert.equal(await this.#node.during(this.#node.engine.eraseTenant(this.id)), 0)
  }
}

async function twoTenants(tables = TABLES) {
  const node = await ArchivingNode.start([])
  return { node, acme: new Tenant(node, 1, tables), beta: new Tenant(node, 12, tables) }
}

test("each tenant reads its own records from its own folders, and deleting one leaves the other's", async () => {
  const { node, acme, beta } = await twoTenants()
  const [ofAcme, ofBeta] = [textsOf(0, 30), textsOf(30, 60)]
  for (const topic of [ARCHIVED, EXTERNAL])
    for (const [at, text] of ofAcme.entries()) await Promise.all([acme.send(topic, [text]), beta.send(topic, ofBeta.slice(at, at + 1))])
  for (const [name, bytes] of node.cold.objects)
    if (name.startsWith('intake/')) assert.ok((acme.objects.includes(name) ? ofAcme : ofBeta).includes(bytes.toString()), name)
  node.cold.listedMax = 7
  await node.pass(AT_REST_MS)
  assert.deepEqual([...acme.objects, ...beta.objects].sort(), [...node.cold.packs].sort())
  assert.deepEqual([node.localBytes(acme.logOf(ARCHIVED)), node.localBytes(beta.logOf(EXTERNAL))], [0, 0])
  for (const topic of [ARCHIVED, EXTERNAL]) assert.deepEqual([await acme.read(topic), await beta.read(topic)], [ofAcme, ofBeta])

  const kept = beta.objects
  await acme.send(EXTERNAL, ['unpacked'])
  await acme.erase()
  await node.pass(AT_REST_MS)
  assert.deepEqual([acme.objects, beta.objects], [[], kept])
})

test("the listing finds the orphans in a tenant's folder", async () => {
  const { node, acme } = await twoTenants()
  await acme.send(ARCHIVED, textsOf(0, 30))
  const orphan = formatPackName({ owner: OWNER, tenant: acme.id, log: acme.logOf(ARCHIVED), series: 0, from: 0, to: 1, stamp: 'ff' })
  node.cold.objects.set(orphan, Buffer.of(1))
  await node.pass(20 * SECOND)
  assert.ok(!node.cold.objects.has(orphan))
  assert.deepEqual(await acme.read(ARCHIVED), textsOf(0, 30))
})

for (const [cause, stop, problem] of [
  ['at its quota', (tenant: Tenant) => tenant.allow(0), "the tenant's quota archived_bytes is reached"],
  ['without a grant', (tenant: Tenant) => tenant.allow(NEVER, ['warm']), "the archive 'cold' is not granted to the tenant"],
] as const)
  test(`a tenant ${cause} keeps its records on disk, is refused external messages, and holds nobody up`, async () => {
    const { node, acme, beta } = await twoTenants()
    await acme.send(EXTERNAL, textsOf(0, 3))
    stop(acme)
    for (const tenant of [acme, beta]) await tenant.send(ARCHIVED, textsOf(0, 30))
    assert.deepEqual(await acme.append(EXTERNAL, 'more'), { kind: 'rejected', reason: 'busy', problem })
    await beta.send(EXTERNAL, ['more'])
    await node.during(node.archives.packNow(10 * SECOND))
    await node.pass(AT_REST_MS)
    const useOf = (tenant: Tenant) => must(node.engine.archiveUseOf(tenant.logOf(ARCHIVED)), 'the log has an archive')
    assert.deepEqual([useOf(acme).archivedBytes, useOf(acme).heldBytes > 3000, useOf(beta).heldBytes], [0, true, 0])
    assert.deepEqual([node.root.keys('intake/pin/'), node.archives.report()[0]?.waitingSinceMs], [[], undefined])
    assert.deepEqual([await acme.read(ARCHIVED), await acme.read(EXTERNAL)], [textsOf(0, 30), textsOf(0, 3)])

    acme.allow()
    await acme.send(EXTERNAL, ['more'])
    await node.pass(20 * SECOND)
    assert.deepEqual([node.localBytes(acme.logOf(ARCHIVED)), await acme.read(ARCHIVED)], [0, textsOf(0, 30)])
  })

test('a backlog is packed only up to the quota, even between two measurements', async () => {
  const { node, acme } = await twoTenants()
  acme.allow(0)
  await acme.send(ARCHIVED, textsOf(0, 20, 2000))
  acme.allow(1)
  await node.pass(20 * SECOND)
  assert.equal(acme.objects.length, 1)
})

test("a suspended tenant's packs do not expire, and its external records are still packed", async () => {
  const tables = TABLES.map((table) => ({ ...table, maxAge: 100 * SECOND }))
  const { node, acme, beta } = await twoTenants(tables)
  for (const tenant of [acme, beta]) for (const topic of [ARCHIVED, EXTERNAL]) await tenant.send(topic, textsOf(0, 30))
  acme.view.close()
  await node.pass(2 * AT_REST_MS)
  assert.deepEqual([beta.objects, node.root.keys('intake/pin/')], [[], []])
  acme.resume(TABLES)
  for (const topic of [ARCHIVED, EXTERNAL]) assert.deepEqual(await acme.read(topic), textsOf(0, 30))
})

test("a tenant's errors do not repeat what the store says, and the node's warnings do", async () => {
  const { node, acme } = await twoTenants()
  await acme.send(ARCHIVED, textsOf(0, 30))
  await node.pass(20 * SECOND)
  await acme.send(EXTERNAL, ['unpacked'])
  await node.node.flush()
  await node.restart()
  acme.resume()
  node.cold.isDown = true
  const message = 'archived messages cannot be read now; an operator of the cluster can see why'
  for (const topic of [ARCHIVED, EXTERNAL]) await assert.rejects(acme.read(topic), { code: ERROR_CODES.notReady, message })
  assert.equal((await acme.append(EXTERNAL, 'more')).kind, 'rejected')
  assert.doesNotMatch(acme.view.intakeOf?.(acme.logOf(EXTERNAL))?.failure ?? 'in memory', /in memory/)
  assert.match(node.engine.warnings().join(), /the archive in memory is down/)

  node.cold.isDown = false
  for (const name of acme.objects) node.cold.objects.delete(name)
  for (const topic of [ARCHIVED, EXTERNAL])
    await assert.rejects(acme.read(topic), { code: ERROR_CODES.dataDamaged, message: /^archived messages are missing or corrupt; / })
})

for (const isDeleted of [false, true])
  test(`the packs of a tenant's lost log ${isDeleted ? 'are deleted with the tenant' : 'pass to its successor'}`, async () => {
    const { node, acme } = await twoTenants()
    await acme.send(ARCHIVED, textsOf(0, 30))
    await node.during(node.archives.packNow(10 * SECOND))
    await new LostLogs(node.root).add({ id: acme.logOf(ARCHIVED), storage: 'segment', topic: qualified(acme.id, ARCHIVED), createdAtMs: 0 })
    if (isDeleted) await acme.erase()
    else await node.during(acme.view.removeTopic('segment', ARCHIVED))
    await node.pass(40 * SECOND)
    if (isDeleted) assert.deepEqual([acme.objects, node.root.keys('lost-log/'), node.engine.tenantBytes().has(acme.id)], [[], [], false])
    else assert.deepEqual(await acme.read(ARCHIVED), textsOf(0, 30))
  })
