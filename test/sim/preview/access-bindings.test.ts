// SPDX-License-Identifier: Apache-2.0
// The bindings of users, permissions, Kafka ACLs, tenants and runtime settings, called as a resource file calls them.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { must } from '#base/assert'
import type { ApiRoute, Caller } from '#contract/http/route'
import { preconditionOf } from '#contract/resource/binding'
import { areEqual } from '#contract/resource/item'
import type { Fields } from '#contract/resource/resource'
import { originOf } from '#contract/resource/resource-routes'
import type { AdminRequest } from '../operation/admin-client.ts'
import { type Installation, OBSERVER, PASSWORD } from './installation.ts'
import { PreviewSimulation } from './preview-simulation.ts'

const CALLER: Caller = { name: 'operator', role: 'admin', address: '', login: 'local' }
const REQUEST = { caller: CALLER, options: {} }
const NAMES = ['config', 'tenants', 'restrictions', 'topic-permissions', 'permissions', 'kafka-acls', 'users', 'anonymous']
const ALL = { configure: '.*', write: '.*', read: '.*' }

type Items = Readonly<Record<string, readonly Fields[]>>

function operatorOf(installation: Installation, routes: readonly ApiRoute[]) {
  const boundOf = (name: string) =>
    must(
      routes.map(originOf).find((origin) => origin?.resource.name === name),
      name,
    )
  /** Undefined if the item is stored already. */
  const plan = async (name: string, given: Fields) => {
    const bound = boundOf(name)
    const { resource, binding } = bound
    const current = await binding.find(given, CALLER)
    const item = (await binding.check?.(given, { current, tenant: undefined })) ?? given
    if (current !== undefined && areEqual(resource, item, binding.itemOf(current))) return undefined
    const planned = await binding.plan(item, current, REQUEST)
    return () => planned.commit(preconditionOf(bound, given, current))
  }
  return {
    boundOf,
    plan,
    async ask<Body>(route: string, request: AdminRequest): Promise<Body> {
      const { refusal, body } = await installation.request<Body>(route, request, undefined)
      if (refusal !== undefined) throw new Error(refusal)
      return body
    },
    async items(): Promise<Items> {
      const entries = NAMES.map(async (name) => {
        const { binding } = boundOf(name)
        const texts = Array.from(await binding.all(CALLER), (stored) => JSON.stringify(binding.itemOf(stored)))
        return [name, texts.sort().map((text) => JSON.parse(text))]
      })
      return Object.fromEntries(await Promise.all(entries))
    },
    /** Resolves with the number of writes. */
    async apply(file: Items): Promise<number> {
      let writes = 0
      for (const [name, items] of Object.entries(file)) {
        const commits = (await Promise.all(items.map((item) => plan(name, item)))).flatMap((commit) => commit ?? [])
        await Promise.all(commits.map((commit) => commit()))
        await boundOf(name).binding.afterWrite?.()
        writes += commits.length
      }
      return writes
    },
  }
}

const onNewNode = (work: (operator: ReturnType<typeof operatorOf>) => Promise<void>): Promise<void> =>
  new PreviewSimulation({ seed: 1 }).runWith((...node) => work(operatorOf(...node)))

it('the items of one node recreate its access on another, and a second apply writes nothing', async () => {
  let file: Items = {}
  await onNewNode(async ({ ask, items }) => {
    for (const username of ['ann', 'bob'])
      await ask('POST /users', { body: { username, password: PASSWORD, tags: 'monitoring,management', allowAnonymous: false } })
    for (const username of ['ann', OBSERVER]) await ask('PUT /amqp/permissions/{username}', { params: { username }, body: ALL })
    await ask('DELETE /amqp/permissions/{username}', { params: { username: OBSERVER } })
    const topic = { params: { username: 'ann', exchange: 'amq.topic' }, body: { write: '^a', read: '' } }
    await ask('PUT /amqp/topic-permissions/{username}/{exchange}', topic)
    await ask('POST /kafka/acls', { body: { resourceType: 'topic', name: 'orders', principal: 'ann', operation: 'read,write' } })
    await ask('POST /tenants', { body: { name: 'acme', settings: { stored_bytes: '1GiB', connections: 5, count_all_bytes: false } } })
    await ask('PUT /tenants/{name}/suspend', { params: { name: 'acme' } })
    await ask('PATCH /config', { body: { values: { 'mqtt.max_packet_size': '2MiB', 'security.acl_default': 'deny' } } })
    file = await items()
  })
  assert.deepEqual(
    Object.values(file).map(({ length }) => length),
    [1, 1, 1, 1, 1, 2, 2, 1],
  )
  assert.deepEqual(Object.keys(file['users']?.[0] ?? {}), ['username', 'superuser', 'link', 'tags', 'passwordHash', 'secondHash'])
  await onNewNode(async ({ apply, items }) => {
    assert.equal(await apply(file), 10)
    assert.deepEqual(await items(), file)
    assert.equal(await apply(file), 0)
    assert.equal(await apply({ users: (file['users'] ?? []).map(({ passwordHash: _, secondHash: __, ...user }) => user) }), 0)
  })
})

it('concurrent commits all succeed, unless they are of the same item', () =>
  onNewNode(async ({ apply, items, plan }) => {
    const names = Array.from({ length: 64 }, (_, index) => `n${index}`)
    await apply({
      tenants: names.map((name) => ({ name, state: 'active', settings: {} })),
      'topic-permissions': names.map((exchange) => ({ vhost: '/', username: 'ann', exchange, write: '', read: '' })),
    })
    const stored = await items()
    assert.deepEqual([stored['tenants']?.length, stored['topic-permissions']?.length], [64, 64])
    for (const [name, ...rivals] of [
      ['tenants', ...[1, 2].map((connections) => ({ name: 'n1', state: 'active', settings: { connections } }))],
      ['permissions', ...['a', 'b'].map((read) => ({ vhost: '/', username: 'ann', ...ALL, read }))],
      ['config', ...['1MiB', '2MiB'].map((size) => ({ values: { 'mqtt.max_packet_size': size } }))],
      ['anonymous', { allowed: false }, { allowed: true }],
    ] as const) {
      const commits = await Promise.all(rivals.map((item) => plan(name, item)))
      const outcomes = await Promise.allSettled(commits.map((commit) => commit?.()))
      assert.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected'], name)
    }
  }))

it('a file keeps no old password alive, takes no name of the configuration, and deletes neither a tenant nor unlisted permissions', () =>
  onNewNode(async ({ ask, apply, items, boundOf }) => {
    for (const username of ['ann', 'bob']) await ask('POST /users', { body: { username, password: username } })
    const [ann, bob] = (await items())['users'] ?? []
    await assert.rejects(apply({ users: [{ ...ann, passwordHash: bob?.['passwordHash'] }] }), /previous password/)
    await assert.rejects(apply({ users: [{ ...ann, username: OBSERVER }] }), /configuration file/)
    const prune = async (name: string, key: Fields) => {
      const { binding } = boundOf(name)
      await (await binding.planDeletion(await binding.find(key, CALLER), REQUEST)).commit(() => {})
    }
    const permissions = [{ username: 'ann', vhost: '/', ...ALL }]
    await apply({ tenants: [{ name: 'acme', settings: {} }], restrictions: [{ username: 'ann', loopbackOnly: true }], permissions })
    await assert.rejects(prune('tenants', { name: 'acme' }), /never deletes a tenant/)
    await prune('restrictions', { username: 'ann' })
    const left = await items()
    assert.deepEqual([left['restrictions'], left['permissions']], [[], permissions])
  }))

it('the configuration shows a stored refusal of anonymous clients, and refuses an override that it would overrule', () =>
  onNewNode(async ({ ask }) => {
    const key = 'security.allow_anonymous'
    const shown = async () => {
      const { data } = await ask<{ data: Fields[] }>('GET /config', { query: { key } })
      return `${data[0]?.['value']} ${data[0]?.['origin']}`
    }
    const allow = () => ask('PATCH /config', { body: { values: { [key]: true } } })
    await allow()
    assert.equal(await shown(), 'true runtime')
    await ask('DELETE /anonymous-access', {})
    assert.equal(await shown(), 'false cluster')
    await assert.rejects(allow(), /run robustmq ctl anonymous allow/)
    await ask('PUT /anonymous-access', {})
    assert.equal(await shown(), 'true runtime')
  }))
