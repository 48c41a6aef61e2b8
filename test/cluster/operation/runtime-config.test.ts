// SPDX-License-Identifier: Apache-2.0
// Runtime configuration in a cluster: every node applies it, persists it and records who changed it.
import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'

const PASSWORD = 'password-of-the-operator'

interface Setting {
  readonly path: string
  readonly value: string
  readonly source: string
  readonly origin: string
  readonly next?: string
}

interface Change {
  readonly version: number
  readonly changes: readonly { readonly path: string; readonly before: string | null; readonly after: string | null }[]
  readonly afterRestart: readonly string[]
}

const ending: (() => Promise<void> | void)[] = []
let cluster: MetaCluster
let token: string

async function call<T>(
  node: number,
  path: string,
  method = 'GET',
  body?: unknown,
): Promise<{ readonly status: number; readonly reply: T }> {
  const response = await fetch(`http://127.0.0.1:${cluster.process(node).httpPort}/api/v1${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  })
  return { status: response.status, reply: (await response.json()) as T }
}

async function set(node: number, values: Readonly<Record<string, unknown>>): Promise<Change> {
  const { status, reply } = await call<Change>(node, '/config', 'PATCH', { values })
  assert.equal(status, 200, JSON.stringify(reply))
  return reply
}

const get = async (node: number, key: string): Promise<Setting | undefined> =>
  (await call<{ readonly data: readonly Setting[] }>(node, `/config?key=${key}`)).reply.data[0]

/** Polls, because a change takes a moment to reach the other nodes. */
async function untilValue(node: number, key: string, value: string): Promise<Setting> {
  return await until(async () => {
    const setting = await get(node, key)
    return setting?.value === value && setting
  })
}

before(async () => {
  cluster = await MetaCluster.start(
    { after: (end) => void ending.push(end) },
    { settings: ['roles=meta,broker,engine', 'engine.stripes=1', `admin.password=${PASSWORD}`], config: 'mqtt.keep_alive_max = "2h"\n' },
  )
  const body = JSON.stringify({ username: 'admin', password: PASSWORD })
  while (token === undefined) {
    const login = await fetch(`http://127.0.0.1:${cluster.process(1).httpPort}/api/v1/login`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body,
    })
    token = ((await login.json()) as { readonly token: string }).token
  }
})

after(async () => {
  for (const end of ending.reverse()) await end()
})

it('a value set on one node applies on all, overrides their files and survives a restart', async () => {
  assert.deepEqual(await set(2, { 'mqtt.keep_alive_max': '1h', 'mqtt.inflight_max': 7 }), {
    version: 1,
    changes: [
      { path: 'mqtt.inflight_max', before: null, after: '7' },
      { path: 'mqtt.keep_alive_max', before: null, after: '1h' },
    ],
    afterRestart: [],
    effects: [],
  })
  assert.equal((await get(2, 'mqtt.keep_alive_max'))?.value, '"1h"')
  for (const node of [1, 3]) {
    const { source, origin } = await untilValue(node, 'mqtt.keep_alive_max', '"1h"')
    assert.deepEqual([source, origin], ['set at run time (version 1)', 'runtime'])
  }
  await cluster.process(3).stop()
  await set(1, { 'mqtt.inflight_max': 8 })
  await (await cluster.spawn(3)).untilReady()
  assert.equal((await get(3, 'mqtt.keep_alive_max'))?.value, '"1h"')
  await untilValue(3, 'mqtt.inflight_max', '8')
})

it('one invalid value rejects the whole change, and the error names its field', async () => {
  const values = {
    'mqtt.inflight_max': 9,
    'mqtt.keep_alive_max': 'soon',
    'mqtt.keepalive': 1,
    node_id: 4,
    'mqtt.tcp_port': 1,
    'security.users': [],
    'admin.password': 'x',
    'engine.stripes': 4,
  }
  const { status, reply } = await call<{ readonly errors: readonly { readonly field: string; readonly message: string }[] }>(
    1,
    '/config',
    'PATCH',
    { values },
  )
  assert.equal(status, 400)
  const messages = Object.fromEntries(reply.errors.map(({ field, message }) => [field.replace('body.values.', ''), message]))
  assert.match(messages['mqtt.keep_alive_max'] ?? '', /"soon": expected a duration/)
  assert.match(messages['mqtt.keepalive'] ?? '', /there is no such key, did you mean/)
  assert.match(messages['node_id'] ?? '', /fixed/)
  assert.match(messages['mqtt.tcp_port'] ?? '', /belongs to one node/)
  assert.match(messages['security.users'] ?? '', /holds secrets/)
  assert.match(messages['admin.password'] ?? '', /holds secrets/)
  assert.match(messages['engine.stripes'] ?? '', /fixed/)
  assert.equal(messages['mqtt.inflight_max'], undefined)
  assert.equal((await get(1, 'mqtt.inflight_max'))?.value, '8')
})

it('a setting that needs a restart stays pending, and a version can be rolled back', async () => {
  assert.deepEqual((await set(1, { 'mqtt.max_packet_size': '3MiB', 'mqtt.keep_alive_max': null })).afterRestart, ['mqtt.max_packet_size'])
  const { value, next } = (await get(1, 'mqtt.max_packet_size')) ?? {}
  assert.deepEqual([value === '"3MiB"', next], [false, '3MiB'])
  await untilValue(3, 'mqtt.keep_alive_max', '"2h"')
  await cluster.process(2).stop()
  await (await cluster.spawn(2)).untilReady()
  assert.equal((await get(2, 'mqtt.max_packet_size'))?.value, '"3MiB"')

  const { status, reply } = await call<Change>(2, '/config/rollback', 'POST', { version: 1 })
  assert.equal(status, 200)
  assert.deepEqual(reply.changes, [
    { path: 'mqtt.inflight_max', before: '8', after: '7' },
    { path: 'mqtt.keep_alive_max', before: null, after: '1h' },
    { path: 'mqtt.max_packet_size', before: '3MiB', after: null },
  ])
  for (const node of [1, 2, 3]) await untilValue(node, 'mqtt.inflight_max', '7')
  const { data } = (
    await call<{ readonly data: readonly { readonly version: number; readonly changedBy: string }[] }>(3, '/config/history')
  ).reply
  assert.deepEqual(
    data.map(({ version, changedBy }) => [version, changedBy]),
    [4, 3, 2, 1].map((version) => [version, 'admin']),
  )
  assert.equal((await call(1, '/config/rollback', 'POST', { version: 99 })).status, 404)
})
