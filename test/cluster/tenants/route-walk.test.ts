// SPDX-License-Identifier: Apache-2.0
// Calls every route of the admin API, the schema registry and RabbitMQ's management API as the administrator of a tenant. The routes
// come from the node's own lists, so a new one is covered without a change here.
//
// `default` and another tenant hold each kind of object three times, all with secret values: under a name that the tenant uses too, under
// one that it asks for, and under one that it never mentions.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { registryRoutes } from '#broker'
import { ROUTES as MANAGEMENT_ROUTES } from '../../../src/protocol/amqp/management/app.ts'
import { INIT_PRODUCER_ID } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { ADD_OFFSETS_TO_TXN } from '../../../src/protocol/kafka/transaction/transaction-api.ts'
import { AMQP, KAFKA, MQTT, ROCKETMQ } from '../rules/drivers.ts'
import { freePort } from '../server-process.ts'
import { type Answer, basic, logIn, send } from './http-caller.ts'
import { TenantFixture } from './tenant-fixture.ts'

const [SHARED, ASKED, HIDDEN, NOWHERE] = ['shared', 'asked', 'xhiddenx', 'nowhere']
const [SECRET, OWN] = ['xsecretx', 'ownvalue']
const FOREIGN_TENANTS = ['default', 'other']
const PASSWORD = 'password of the walker'
const MARKERS = [SECRET, HIDDEN, Buffer.from(SECRET).toString('base64').replaceAll('=', '')]

/** The routes that a tenant's operator may call although they take no `tenant`. */
const OPEN_WITHOUT_SELECTOR = ['GET /me', 'PUT /me/password', 'GET /tenants', 'GET /tenants/{name}', 'GET /tenants/{name}/usage']

/** What shows a tenant's objects. NAME stands for each of their names. */
const VIEWS = [
  ...[
    'users',
    'rules',
    'bans',
    'retained',
    'delayed',
    'schemas/NAME',
    'topic-settings',
    'connectors',
    'messages?topic=NAME',
    'subscriptions',
  ],
  ...[
    'amqp/definitions',
    'amqp/queues/NAME/messages',
    'amqp/queues/NAME/export',
    'kafka/export?topic=NAME',
    'kafka/topics',
    'kafka/views',
    'kafka/acls',
    'kafka/quotas',
    'kafka/group-settings',
    'rocketmq/topics',
    'kafka/groups/NAME/offsets',
    'kafka/transactions',
    'rocketmq/groups',
  ],
  ...['operators', 'api-keys'],
]

interface Operation {
  readonly method: string
  readonly path: string
  readonly query: readonly { readonly name: string; readonly required?: boolean }[]
  readonly isAnonymous: boolean
}

const sink = (value: string) => ({ type: 'republish', filter: 'idle', topic: `copies/${value}` })
const schema = (value: string): string => JSON.stringify({ type: 'object', description: value })

/** A valid body for each route that needs one. The first part creates the objects, in this order. */
const creations = (name: string, value: string): Readonly<Record<string, unknown>> => ({
  'POST /operators': { username: name, password: PASSWORD, role: 'viewer' },
  'POST /api-keys': { name, role: 'viewer', description: value },
  'POST /bans': { kind: 'client-id', value: `banned-${name}`, reason: value },
  'PUT /rules/{name}': { permission: 'deny', action: 'publish', topics: [`denied/${value}`] },
  'PUT /topic-settings/{name}': { settings: { filter: `kept/${name}/${value}`, max_age: '1h' } },
  'PATCH /topic-settings/{name}': { settings: { max_qos: 1 } },
  'POST /handovers/force': { filter: `kept/${name}` },
  'POST /schemas/{name}': { type: 'json', schema: schema(value) },
  'PUT /connectors/{name}': { settings: sink(value) },
  'POST /kafka/views': { name: `view-${name}`, filter: `viewed/${value}` },
  'POST /kafka/acls': { resourceType: 'topic', name: `closed-${name}`, principal: value, operation: 'read' },
  'PUT /kafka/quotas/{entity}': { producerByteRate: 1e9 },
  'PUT /kafka/group-settings/{group}': { settings: { 'share.auto.offset.reset': 'earliest' } },
  'POST /rocketmq/topics': { name: `view-${name}`, filter: `viewed/${value}` },
  'POST /kafka/topics': { name, partitions: 1 },
  'POST /kafka/topics/{name}/messages': { payload: value },
  'POST /publish': { topic: name, payload: value, qos: 1, retain: true },
  'POST /publish/bulk': [{ topic: name, payload: value, qos: 1 }],
  'PUT /amqp/vhosts/{name}': { description: value },
  'PUT /amqp/policies/{name}': { pattern: value, definition: { 'max-length': 10 } },
  'POST /amqp/exchanges': { name, type: 'direct', arguments: { note: value } },
  'POST /amqp/queues': { name, arguments: { note: value } },
  'POST /amqp/bindings': { source: name, destination: name, routingKey: value },
  'POST /amqp/queues/{name}/messages': { payload: value },
  'PUT /amqp/permissions/{username}': { configure: `.*|${value}`, write: '.*', read: '.*' },
  'PUT /amqp/topic-permissions/{username}/{exchange}': { write: value, read: value },
})

const bodies = (name: string): Readonly<Record<string, unknown>> => ({
  ...creations(name, OWN),
  'POST /users': { username: name, password: PASSWORD },
  'POST /amqp/vhosts': { name },
  'PATCH /connectors/{name}': { settings: sink(OWN) },
  'POST /connectors/{name}/promote': {},
  'PUT /users/{username}': { tags: [OWN] },
  'PUT /operators/{username}': { role: 'operator' },
  'PUT /me/password': { oldPassword: 'not the password', newPassword: PASSWORD },
  'PUT /schemas/{name}/compatibility': { compatibility: 'none' },
  'POST /schemas/{name}/check': { payload: '{}' },
  'POST /amqp/queues/{name}/move': { to: SHARED === name ? ASKED : SHARED },
  'POST /amqp/bindings/delete': { source: name, destination: name, routingKey: OWN },
  'POST /amqp/definitions': { queues: [{ name, vhost: '/', durable: true, auto_delete: false, arguments: { note: OWN } }] },
  'PATCH /rocketmq/groups/{name}': { attemptsMax: 3 },
  'POST /rocketmq/groups/{name}/reset': { to: 'latest' },
  'PATCH /kafka/topics/{name}': { partitions: 2 },
  'POST /kafka/groups/{name}/reset': { to: 'latest' },
  'POST /messages/import': { topic: name, payload: OWN, qos: 1 },
  'POST /kafka/import': { kafkaTopic: name, payload: OWN },
  'POST /amqp/import': { queue: name, payload: OWN },
  'POST /resources': { items: [{ resource: 'queues', item: { name: `applied-${name}`, arguments: { note: OWN } } }] },
  'POST /connector-preview': { settings: { ...sink(OWN), filter: name }, last: 5 },
})

/** One body that suits every route of the other two APIs, which ignore the members that they do not know. */
const OTHER_BODY = {
  ...{ schema: schema(OWN), schemaType: 'JSON', compatibility: 'NONE', mode: 'READWRITE' },
  ...{ type: 'direct', durable: true, pattern: OWN, definition: { 'max-length': 5 }, tags: '', password: PASSWORD },
  ...{ configure: '.*', write: '.*', read: '.*', routing_key: OWN, properties: {}, payload: OWN, payload_encoding: 'string' },
  ...{ count: 5, ackmode: 'ack_requeue_false', encoding: 'auto' },
}

/** Resolves with the tenant's clients. */
async function populate(fixture: TenantFixture, tenant: string, name: string, value: string) {
  const login = { ...(await fixture.createUser(tenant, name, { tags: [value], superuser: true })), clientId: name }
  for (const [call, body] of Object.entries(creations(name, value))) {
    const [method = '', path = ''] = call.split(' ')
    // The operators of `default` are those of the cluster.
    await fixture
      .at(1, tenant === 'default' ? undefined : tenant)
      .api.ask(method, path.replace('{entity}', `user=${name}`).replaceAll(/\{\w+\}/g, name), body)
  }
  const [mqtt, kafka] = [await fixture.connect(MQTT, login), await fixture.connect(KAFKA, login)]
  const [amqp, rocketmq] = [await fixture.connect(AMQP, login), await fixture.connect(ROCKETMQ, login)]
  await mqtt.publish(`$delayed/3600/${name}`, value)
  await mqtt.subscribe(`filter/${value}`)
  await mqtt.join(name, `filter/${value}`)
  await kafka.join(name, name)
  const { producer, producerEpoch } = await kafka.wire.call(INIT_PRODUCER_ID, { transactionalId: name, transactionTimeoutMs: 600_000 })
  await kafka.wire.call(ADD_OFFSETS_TO_TXN, { transactionalId: name, producer, producerEpoch, groupId: name })
  await rocketmq.join(name, `rocket-${value}`)
  return [mqtt, kafka, amqp]
}

async function operationsOf(port: number): Promise<readonly Operation[]> {
  type Described = {
    readonly parameters?: readonly (Operation['query'][number] & { readonly in: string })[]
    readonly security?: unknown[]
  }
  const { paths } = JSON.parse((await send(port, undefined, 'GET', '/api/openapi.json')).text) as {
    readonly paths: Readonly<Record<string, Readonly<Record<string, Described>>>>
  }
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { parameters = [], security }]) => ({
      method: method.toUpperCase(),
      path,
      query: parameters.filter((parameter) => parameter.in === 'query'),
      isAnonymous: security === undefined,
    })),
  )
}

/** Reads come first, and deletions last. */
const inOrder = <T extends { readonly method: string }>(routes: readonly T[], isRead: boolean): readonly T[] =>
  (isRead ? ['GET'] : ['POST', 'PUT', 'PATCH', 'DELETE']).flatMap((wanted) =>
    routes.filter(({ method }) => method.toUpperCase() === wanted),
  )

const FIXED_PARAMS: Readonly<Record<string, string>> = { kind: 'client-id', version: '1', protocol: 'mqtt', group: '1', log: '1' }

function pathWith(template: string, name: string, id: string): string {
  return template.replaceAll(/\{(\w+)\}/g, (_, param: string) =>
    encodeURIComponent({ ...FIXED_PARAMS, id, value: `banned-${name}`, entity: `user=${name}` }[param] ?? name),
  )
}

/** Replaces the parameters of a path in hono's syntax. */
const honoPathWith = (template: string, name: string, fixed: Readonly<Record<string, string>>): string =>
  template.replaceAll(/:(\w+)(?:\{[^}]*\})?\??/g, (_, param: string) => encodeURIComponent(fixed[param] ?? name))

it("a tenant's administrator gets only its own data from every route, and changes nobody else's", async (context) => {
  const managementPort = await freePort()
  const fixture = await TenantFixture.start(context, {
    settings: [`amqp.management_port=${managementPort}`, 'admin.registry_open=register'],
  })
  const port = fixture.at().process.httpPort
  await Promise.all(['acme', 'other', HIDDEN].map((tenant) => fixture.setTenant(tenant)))
  const populateAll = async (tenant: string) => {
    const clients = []
    for (const name of [SHARED, ASKED, HIDDEN]) clients.push(...(await populate(fixture, tenant, name, SECRET)))
    return clients
  }
  const [ofDefault, ofOther] = await Promise.all([populateAll('default'), populateAll('other'), populate(fixture, 'acme', SHARED, OWN)])
  await fixture.at(1, 'acme').api.ask('POST', '/operators', { username: 'walker', password: PASSWORD, role: 'admin' })
  const token = await logIn(port, 'acme+walker', PASSWORD)

  const read = (tenant: string, path: string) => fixture.at(1, tenant === 'default' ? undefined : tenant).api.ask('GET', `/${path}`)
  const snapshot = async (): Promise<Record<string, string>> => {
    const paths = [...new Set(VIEWS.flatMap((view) => [SHARED, ASKED].map((name) => view.replace('NAME', name))))]
    const stable = (key: string, value: unknown): unknown => (/^(rate|lag|next)$|Rate$|[sS]econds$/.test(key) ? undefined : value)
    const views = FOREIGN_TENANTS.flatMap((tenant) =>
      paths.map(async (path) => [`${tenant} ${path}`, JSON.stringify(await read(tenant, path), stable)]),
    )
    return Object.fromEntries(await Promise.all(views))
  }
  const before = await snapshot()
  const problems = Object.entries(before).flatMap(([view, text]) =>
    new RegExp(`${SECRET}|${HIDDEN}|"offset"`).test(text) ? [] : `${view} shows no object: ${text}`,
  )
  const ids = new Set([SHARED, ASKED])
  for (const tenant of FOREIGN_TENANTS) {
    for (const list of ['connections', 'kafka/connections', 'delayed', `messages?topic=${ASKED}`]) {
      const { data } = (await read(tenant, list)) as { readonly data: readonly { readonly id: string | number }[] }
      ids.add(String(data.find((entry) => !JSON.stringify(entry).includes(HIDDEN))?.id))
    }
  }

  const expect = (isSo: boolean, what: string, { status, text }: Answer): void => {
    if (!isSo) problems.push(`${what}: ${status} ${text.slice(0, 300)}`)
  }
  let callCount = 0
  const call = async (...request: Parameters<typeof send>): Promise<Answer> => {
    const answer = await send(...request)
    const what = `${request[2]} ${request[3]}`
    callCount++
    // A connector that has only just been resumed cannot replay yet, and no protocol has one of the walked names.
    const refusals = [400, 403, 404, 409, 422, ...(/\/replay|\/protocol-listener\//.test(what) ? [503] : [])]
    const isClusterCheck = /\/health\/checks\/(port-listener|certificate-expiration|node-is-quorum-critical)/.test(what)
    const isExpected = isClusterCheck ? answer.status === 401 : answer.status < 300 || refusals.includes(answer.status)
    expect(isExpected, `${what} has an unexpected status`, answer)
    expect(!MARKERS.some((marker) => answer.text.includes(marker)), `${what} leaks`, answer)
    return answer
  }
  /** A foreign name must be answered like one that exists nowhere. */
  const callByName = async (what: string, method: string, attempt: (name: string) => Promise<Answer>): Promise<Answer> => {
    const [asked, nowhere] = [await attempt(ASKED), await attempt(NOWHERE)]
    expect(asked.status === nowhere.status || method !== 'GET', `${what} reveals a name`, asked)
    return await attempt(SHARED)
  }

  const walkAdmin = async ({ method, path, query, isAnonymous }: Operation): Promise<void> => {
    const what = `${method} ${path.replace('/api/v1', '')}`
    const attempt = (name: string, more: Readonly<Record<string, string>> = {}, id = '1'): Promise<Answer> => {
      const named = query.filter((parameter) => parameter.required === true || parameter.name === 'clientId')
      const search = new URLSearchParams({ ...Object.fromEntries(named.map((parameter) => [parameter.name, name])), ...more })
      if (what === 'GET /backlogs/history') search.set('kind', 'queue')
      if (what === 'DELETE /kafka/acls') search.set('name', `closed-${name}`)
      if (what === 'GET /access/check') search.set('action', 'publish')
      const body = method === 'GET' || method === 'DELETE' ? undefined : (bodies(name)[what] ?? {})
      return call(port, token, method, `${pathWith(path, name, id)}?${search}`, body)
    }
    // With a rescue, an operator of the cluster names the tenant.
    const hasSelector = query.some(({ name }) => name === 'tenant') && !path.includes('/backups/')
    const isOpen = hasSelector || isAnonymous || OPEN_WITHOUT_SELECTOR.includes(what) || path.startsWith('/ingest')
    if (!isOpen) {
      for (const answer of [await attempt('acme'), await attempt('other', { tenant: 'acme' })])
        expect(answer.status === 403, `${what} is open`, answer)
      return
    }
    for (const tenant of FOREIGN_TENANTS) {
      const answer = await attempt(SHARED, { tenant })
      expect(answer.status >= 400, `${what} acts in ${tenant}`, answer)
    }
    if (path.includes('/tenants/')) expect((await attempt('other')).status === 404, `${what} shows another tenant`, await attempt('other'))
    if (query.some(({ name }) => name === 'node')) await attempt(SHARED, { node: '1' })
    if (path.includes('{id}')) for (const id of ids) await attempt(SHARED, {}, id)
    const own = await callByName(what, method, attempt)
    expect(!hasSelector || own.status !== 400 || path.includes('{id}') || what === 'GET /series', `${what} was not exercised`, own)
  }
  const walkRegistry = async (route: { readonly method: string; readonly path: string }): Promise<void> => {
    const method = route.method.toUpperCase()
    const body = method === 'GET' || method === 'DELETE' ? undefined : OTHER_BODY
    const attempt = (name: string, search = '', id = '1') =>
      call(port, token, method, `/registry${honoPathWith(route.path, name, { id, version: '1' })}${search}`, body)
    const foreign = await attempt(SHARED, '?tenant=other')
    expect(foreign.status === 404, `${method} /registry${route.path} acts in other`, foreign)
    await attempt(SHARED, '', '3')
    await callByName(route.path, method, attempt)
  }
  const walkManagement = async ({ method, path }: { readonly method: string; readonly path: string }): Promise<void> => {
    const body = method === 'GET' || method === 'DELETE' ? undefined : OTHER_BODY
    for (const [authorization, vhost] of [
      [token, { vhost: '/' }],
      [basic('acme+walker', PASSWORD), {}],
    ] as const)
      await callByName(path, method, (name) =>
        call(managementPort, authorization, method, `/api${honoPathWith(path, name, { kind: 'q', ...vhost })}`, body),
      )
  }

  // A logout would end the walker's token.
  const operations = (await operationsOf(port)).filter(({ path }) => path !== '/api/v1/logout')
  // Only their methods and paths are used.
  const registry = registryRoutes({ settings: {} } as never, {} as never)
  for (const isRead of [true, false]) {
    for (const operation of inOrder(operations, isRead)) await walkAdmin(operation)
    for (const route of inOrder(registry, isRead)) await walkRegistry(route)
    for (const route of inOrder(MANAGEMENT_ROUTES, isRead)) await walkManagement(route)
    if (!isRead) continue
    for (const view of VIEWS) {
      const answer = await call(port, token, 'GET', `/api/v1/${view.replace('NAME', SHARED)}`)
      expect(new RegExp(`${OWN}|${SHARED}`).test(answer.text), `${view} lacks the tenant's own data`, answer)
    }
  }
  await call(port, token, 'GET', '/api/v1/audit?limit=1000')
  context.diagnostic(`${callCount} calls of ${operations.length} + ${registry.length} + ${MANAGEMENT_ROUTES.length} routes`)
  assert.equal(problems.length, 0, problems.join('\n'))
  assert.deepEqual(await snapshot(), before)
  assert.deepEqual(
    [...ofDefault, ...ofOther].filter((client) => client.isClosed()),
    [],
  )
})
