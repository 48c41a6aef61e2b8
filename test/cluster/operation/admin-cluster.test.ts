// SPDX-License-Identifier: Apache-2.0
// The admin API of a three-node cluster: each node answers for the whole cluster, and reports unreachable nodes.
import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { connectAsync, type MqttClient } from 'mqtt'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ServerProcess } from '../server-process.ts'

const PASSWORD = 'password-of-the-operator'
const NODES = [1, 2, 3] as const

interface Entry {
  readonly clientId: string
  readonly node?: number
}

interface Page<T> {
  readonly data: readonly T[]
  readonly meta: { readonly next?: string; readonly total?: number; readonly missingNodes?: readonly number[] }
}

const ending: (() => Promise<void> | void)[] = []
const clients: MqttClient[] = []
let cluster: MetaCluster
let token: string

const urlOf = (node: number): string => `http://127.0.0.1:${cluster.process(node).httpPort}/api/v1`

const call = (node: number, path: string, method = 'GET', body?: unknown): Promise<Response> =>
  fetch(urlOf(node) + path, {
    method,
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  })

async function get<T>(node: number, path: string): Promise<T> {
  const response = await call(node, path)
  const text = await response.text()
  assert.equal(response.status, 200, text)
  return JSON.parse(text) as T
}

async function change(node: number, path: string, method: string, body?: unknown): Promise<void> {
  const response = await call(node, path, method, body)
  assert.ok(response.ok, await response.text())
}

/** Polls until the response matches: a busy node may take over a second to answer, and changes take a moment to propagate. */
async function untilAnswer<T>(ask: () => Promise<T>, isRight: (answer: T) => boolean): Promise<T> {
  return await eventually(async () => {
    const answer = await ask()
    assert.ok(isRight(answer), JSON.stringify(answer))
    return answer
  })
}

const isWhole = ({ meta }: Page<unknown>): boolean => meta.missingNodes === undefined

async function connect(node: number, clientId: string, lasts = false): Promise<MqttClient> {
  const client = await connectAsync(`mqtt://127.0.0.1:${cluster.process(node).port}`, {
    protocolVersion: 5,
    clientId,
    reconnectPeriod: 0,
    ...(lasts && { clean: false, properties: { sessionExpiryInterval: 3600 } }),
  })
  clients.push(client)
  return client
}

async function logIn(node: number): Promise<string> {
  const body = JSON.stringify({ username: 'admin', password: PASSWORD })
  const login = await fetch(`${urlOf(node)}/login`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  return ((await login.json()) as { readonly token: string }).token
}

before(async () => {
  cluster = await MetaCluster.start(
    { after: (end) => void ending.push(end) },
    { settings: ['roles=meta,broker,engine', `admin.password=${PASSWORD}`] },
  )
  // All nodes set the password at their first start, and the last one counts.
  token = await untilAnswer(
    () => logIn(2),
    (given) => given !== undefined,
  )
})

after(async () => {
  for (const client of clients) client.end(true)
  for (const end of ending.reverse()) await end()
})

it('a login at one node is valid on all of them, and so is an API key', async () => {
  for (const node of NODES) {
    const response = await untilAnswer(
      () => call(node, '/me'),
      ({ status }) => status === 200,
    )
    assert.equal(((await response.json()) as { readonly name: string }).name, 'admin')
  }
  const created = await call(3, '/api-keys', 'POST', { name: 'grafana', role: 'viewer' })
  const { secret } = (await created.json()) as { readonly secret: string }
  const asKey = () => fetch(`${urlOf(1)}/clients`, { headers: { authorization: `Bearer grafana:${secret}` } })
  await untilAnswer(asKey, ({ status }) => status === 200)
})

it('any node lists the clients, sessions and subscriptions of all nodes, once each, ordered and paginated', async () => {
  const wanted: [string, number][] = []
  for (const [at, clientId] of ['e', 'a', 'd', 'c', 'b', 'f', 'g'].entries()) {
    const node = (at % 3) + 1
    const client = await connect(node, `list-${clientId}`)
    await client.subscribeAsync([`${clientId}/1`, `${clientId}/2`], { qos: 1 })
    wanted.push([`list-${clientId}`, node])
  }
  wanted.sort(([a], [b]) => (a < b ? -1 : 1))
  const gone = await connect(2, 'list-away', true)
  await gone.subscribeAsync('away/#', { qos: 1 })
  await gone.endAsync()
  await untilAnswer(
    () => call(2, '/clients/list-away'),
    ({ status }) => status === 404,
  )
  const all = async (path: string) => {
    const found: (readonly [string, number | undefined])[] = []
    for (let next: string | undefined = ''; next !== undefined; ) {
      const place: string = next === '' ? '' : `&after=${encodeURIComponent(next)}`
      const page = await untilAnswer(() => get<Page<Entry>>(3, `${path}?limit=2${place}`), isWhole)
      found.push(...page.data.map(({ clientId, node }) => [clientId, node] as const))
      next = page.meta.next
    }
    return found
  }
  assert.deepEqual(await all('/clients'), wanted)
  for (const node of NODES) assert.equal((await untilAnswer(() => get<Page<Entry>>(node, '/clients'), isWhole)).meta.total, 7)
  const twice = wanted.flatMap((entry) => [entry, entry])
  const offline = ['list-away', undefined] as const
  await eventually(async () => assert.deepEqual(await all('/subscriptions'), [...twice, offline]))
  const sorted = [...wanted, offline].toSorted(([a], [b]) => (a < b ? -1 : 1))
  await eventually(async () => assert.deepEqual(await all('/sessions'), sorted))
  await eventually(async () => {
    const { clients: connected, sessions } = await get<{ readonly clients: number; readonly sessions: number }>(1, '/stats')
    assert.deepEqual([connected, sessions], [7, 8])
  })
})

it('any node can find a client, disconnect it, end its session and stream its events', async () => {
  const stopped = new AbortController()
  const stream = await fetch(`${urlOf(3)}/events?clientId=kicked`, {
    headers: { authorization: `Bearer ${token}` },
    signal: stopped.signal,
  })
  const events = stream.body?.pipeThrough(new TextDecoderStream()).getReader()
  let told = ''
  const isTold = async (words: string): Promise<void> => {
    while (!told.includes(words)) told += (await events?.read())?.value ?? ''
  }
  await connect(1, 'before')
  const client = await connect(2, 'kicked', true)
  await client.subscribeAsync('kicked/#', { qos: 1 })
  await eventually(async () => assert.equal((await get<Entry>(1, '/clients/kicked')).node, 2))
  const closed = new Promise((resolve) => client.once('close', () => resolve(undefined)))
  await change(3, '/clients/kicked', 'DELETE')
  await closed
  await eventually(async () => assert.equal((await call(1, '/clients/kicked')).status, 404))
  await isTold('client_disconnected')
  assert.match(told, /"node":2/)
  stopped.abort()
  await change(1, '/publish', 'POST', { topic: 'kicked/1', payload: 'x', qos: 1 })
  const session = () => get<{ readonly waiting: { readonly messages: number } }>(3, '/sessions/kicked')
  await eventually(async () => assert.equal((await session()).waiting.messages, 1))
  const second = await connect(1, 'kicked', true)
  const ended = new Promise((resolve) => second.once('close', () => resolve(undefined)))
  await change(3, '/sessions/kicked', 'DELETE')
  await ended
  for (const node of NODES) await eventually(async () => assert.equal((await call(node, '/sessions/kicked')).status, 404))
})

it('a client that reconnects at once, to any node, finds its deleted session gone', async () => {
  for (const node of NODES) {
    const clientId = `eager-${node}`
    const client = await connect(1, clientId, true)
    await client.subscribeAsync('eager/#', { qos: 1 })
    const back = new Promise<MqttClient>((resolve) => client.once('close', () => resolve(connect(node, clientId, true))))
    await change(3, `/sessions/${clientId}`, 'DELETE')
    await back
    assert.deepEqual((await get<{ readonly subscriptions: unknown }>(node, `/sessions/${clientId}`)).subscriptions, [])
    await (await back).endAsync()
    await change(3, `/sessions/${clientId}`, 'DELETE')
  }
})

it('any node deletes a memory topic whose messages are on another', async () => {
  await change(1, '/topic-settings/volatile', 'PUT', { settings: { filter: 'volatile', storage: 'memory' } })
  await change(1, '/publish', 'POST', { topic: 'volatile', payload: 'x', qos: 1 })
  assert.equal((await get<Page<{ readonly storage: string }>>(2, '/topics/volatile')).data[0]?.storage, 'memory')
  await change(3, '/topics/volatile', 'DELETE')
  assert.equal((await call(1, '/topics/volatile')).status, 404)
})

it('any node deletes a shared subscription with its backlog, and with its members on the others', async () => {
  const name = '$share/pool/jobs/#'
  const [away, present, clean] = [await connect(1, 'away', true), await connect(2, 'present', true), await connect(1, 'clean')]
  await away.subscribeAsync(name, { qos: 1 })
  await away.endAsync()
  for (const member of [present, clean]) await member.subscribeAsync(name, { qos: 0 })
  await change(3, `/shared-groups/${encodeURIComponent(name)}`, 'DELETE')
  await eventually(() => assert.deepEqual([present.connected, clean.connected], [false, false]))
  for (const path of ['/shared-groups', `/subscriptions?filter=${encodeURIComponent(name)}`])
    assert.deepEqual((await untilAnswer(() => get<Page<unknown>>(2, path), isWhole)).data, [])
  assert.equal((await call(1, `/shared-groups/${encodeURIComponent(name)}`, 'DELETE')).status, 404)
})

it('messages, topics, retained messages and shared groups are listed once, whichever node is asked', async () => {
  const worker = await connect(1, 'worker')
  await worker.subscribeAsync('$share/press/orders/#', { qos: 1 })
  await change(2, '/publish', 'POST', { topic: 'things/1', payload: 'kept', qos: 1, retain: true })
  for (const node of NODES) {
    const search = '/messages?topic=things/%23&to=now%2B1m&where=payload==%22kept%22'
    for (const path of [search, '/messages?topic=things/%23', '/topics?filter=things/%23', '/retained?topic=things/%23', '/shared-groups'])
      await untilAnswer(
        () => get<Page<unknown>>(node, path),
        ({ data }) => data.length === 1,
      )
  }
  const [small, large] = [await connect(1, 'rate-1'), await connect(2, 'rate-2')]
  let isMeasured = false
  const measured = get<Page<{ readonly bytes: { readonly received: number } }>>(3, '/topic-metrics?topic=rate&seconds=2').finally(() => {
    isMeasured = true
  })
  while (!isMeasured) {
    await small.publishAsync('rate', 'x', { qos: 1 })
    await large.publishAsync('rate', 'x'.repeat(10_000), { qos: 1 })
    await pause(20)
  }
  const bytes = (await measured).data[0]?.bytes.received ?? 0
  assert.ok(bytes >= 10_000 && bytes % 10_000 > 0, `messages of both nodes are counted: ${bytes} bytes`)
})

it('an ACL rule set on one node applies to the clients of another', async () => {
  const client = await connect(3, 'bound')
  await client.publishAsync('ruled/topic', 'x', { qos: 1 })
  await change(1, '/rules/no-more', 'PUT', { permission: 'deny', action: 'publish', topics: ['ruled/#'], clientIds: ['bound'] })
  const isRefused = async (): Promise<boolean> =>
    client.publishAsync('ruled/topic', 'x', { qos: 1 }).then(
      () => false,
      () => true,
    )
  await untilAnswer(isRefused, (refused) => refused)
  await change(2, '/bans', 'POST', { kind: 'client-id', value: 'bound' })
  await untilAnswer(
    () => call(1, '/clients/bound'),
    ({ status }) => status === 404,
  )
})

it('a request about a specific node is forwarded to that node', async () => {
  await change(1, '/log-level?node=3', 'PUT', { level: 'warn' })
  const levels = await Promise.all(NODES.map((node) => get<{ readonly level: string }>(2, `/log-level?node=${node}`)))
  assert.deepEqual(
    levels.map(({ level }) => level),
    ['info', 'info', 'warn'],
  )
  assert.equal((await get<{ readonly nodeId: number }>(1, '/node?node=2')).nodeId, 2)
  const logs = await get<Page<{ readonly node: number }>>(1, '/logs?node=2')
  assert.deepEqual([...new Set(logs.data.map(({ node }) => node))], [2])
  const unknown = await call(1, '/log-level?node=9')
  assert.equal(unknown.status, 400)
  assert.match(await unknown.text(), /"query.node".*no node 9/)
})

it("a killed node is reported in the response, in a header and by ctl, along with the other nodes' results", async () => {
  await connect(2, 'lost')
  await connect(3, 'left')
  await cluster.process(2).kill()
  const response = await untilAnswer(
    () => call(1, '/clients?clientId=l'),
    ({ headers }) => headers.get('robustmq-missing-nodes') === '2',
  )
  const { data, meta } = (await response.json()) as Page<Entry>
  assert.deepEqual(meta.missingNodes, [2])
  assert.ok(data.some(({ clientId }) => clientId === 'left') && data.every(({ node }) => node !== 2))
  await eventually(async () => {
    const { data: nodes } = await get<Page<{ readonly nodeId: number; readonly answers: boolean; readonly ready?: boolean }>>(3, '/nodes')
    assert.deepEqual(
      nodes.map(({ nodeId, answers }) => [nodeId, answers]),
      [
        [1, true],
        [2, false],
        [3, true],
      ],
    )
  })
  const run = await ServerProcess.run(
    ['ctl', 'clients', '--url', `127.0.0.1:${cluster.process(1).httpPort}`, '--client-id', 'l'],
    undefined,
    {
      ROBUSTMQ_TOKEN: token,
    },
  )
  assert.equal(await run.exited, 0, run.stderr)
  assert.match(run.stdout, /^left .* 3$/m)
  assert.match(run.stderr, /^node 2 does not answer/m)
  await (await cluster.spawn(2)).untilReady()
  await untilAnswer(() => get<Page<Entry>>(1, '/clients'), isWhole)
})
