// SPDX-License-Identifier: Apache-2.0
// Two tenants and `default` use the same names for everything on three nodes. Each sends a marked message by every way in, and must get
// exactly its own by every way out: live, after all nodes were killed, and from a restored backup.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { LIST_GROUPS } from '../../../src/protocol/kafka/group/message/admin-messages.ts'
import { FIND_COORDINATOR } from '../../../src/protocol/kafka/group/message/member-messages.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { LIST_TRANSACTIONS } from '../../../src/protocol/kafka/transaction/transaction-api.ts'
import { eventually, until } from '../eventually.ts'
import { AMQP, DRIVERS, KAFKA, MQTT, type Reader, ROCKETMQ } from '../rules/drivers.ts'
import { INDIRECT } from '../rules/entry-points.ts'
import { type Login, type MatrixNode, repeatNamesAfter } from '../rules/matrix-node.ts'
import { FROM_EARLIEST, PERSISTENT, READ_ROUTES } from '../rules/read-routes.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { TenantFixture } from './tenant-fixture.ts'

const TENANTS = ['default', 'acme', 'beta']
const VIEW = { name: 'view', filter: 'plant' }
const VIEWS = { topic: TENANTS.map((tenant) => ({ ...VIEW, tenant })) }
const CONFIG = { kafka: VIEWS, rocketmq: VIEWS }
const KAFKA_TOPIC = 'events'

/** Appears in every value of a tenant, and in the names of some extra objects. */
const markOf = (tenant: string): string => `only-in-${tenant}`
const payloadOf = (tenant: string, route: string): string => `${markOf(tenant)} ${route}`

interface Tenant {
  readonly name: string
  readonly login: Login
  /** The node, with an API that acts in the tenant. */
  at(node: number): MatrixNode
}

type Entry = readonly [name: string, topic: string, send: (tenant: Tenant, node: number, value: string) => Promise<unknown>]

/** The wire client does not look for its transaction coordinator. */
async function coordinatorOf({ at, login }: Tenant): Promise<number> {
  const { wire } = await KAFKA.connect(at(1), login)
  return await until(async () => Math.max(0, (await wire.call(FIND_COORDINATOR, { key: KAFKA_TOPIC, keyType: 1 }, 3)).nodeId) || false)
}

const ENTRIES: readonly Entry[] = [
  ...[...DRIVERS, ...INDIRECT].map((entry): Entry => {
    const topic = entry.createTopic === undefined ? VIEW.filter : KAFKA_TOPIC
    const send: Entry[2] = async (tenant, node, value) => {
      const target = tenant.at(entry.name === 'Kafka transaction' ? await coordinatorOf(tenant) : node)
      await (await entry.connect(target, tenant.login)).publish(topic, value)
    }
    return [entry.name, topic, send]
  }),
  ['HTTP', VIEW.filter, ({ at }, node, payload) => at(node).api.ask('POST', '/publish', { topic: VIEW.filter, payload, qos: 1 })],
  ['transform', VIEW.filter, ({ at }, node, payload) => at(node).api.ask('POST', '/publish', { topic: 'raw', payload, qos: 0 })],
]

/** What AMQP routes to amq.topic indirectly reaches only queues. */
const expectedIn = (tenant: string, topic: string, reader = ''): readonly string[] =>
  ENTRIES.filter(([route, to]) => to === topic && (reader.startsWith('AMQP') || !route.startsWith('AMQP'))).map(([route]) =>
    payloadOf(tenant, route),
  )

const assertHas = (reader: Reader, expected: readonly string[], what: string): Promise<void> =>
  eventually(() => assert.deepEqual(reader.values.toSorted(), expected.toSorted(), what))

function assertOwn(tenant: string, what: string, seen: unknown): void {
  const text = typeof seen === 'string' ? seen : JSON.stringify(seen)
  for (const other of TENANTS) if (other !== tenant) assert.ok(!text.includes(markOf(other)), `${tenant} sees ${other} in ${what}: ${text}`)
}

/** The wire clients do not look for Kafka's group coordinators, so a step is tried on each node in turn. */
let steps = 0
async function forEachTenant<T>(
  tenants: readonly Tenant[],
  nodes: number,
  step: (tenant: Tenant, node: number) => Promise<T>,
): Promise<T[]> {
  const results: T[] = []
  steps++
  for (const [index, tenant] of tenants.entries())
    for (let attempt = 0; results.length === index; attempt++) {
      repeatNamesAfter(steps * 100)
      try {
        results.push(await step(tenant, 1 + ((steps + index + attempt) % nodes)))
      } catch (error) {
        if (attempt === 3 * nodes - 1) throw error
      }
    }
  return results
}

async function createObjects({ name, at, login }: Tenant): Promise<void> {
  const { api } = at(1)
  const mark = markOf(name)
  for (const topic of [KAFKA_TOPIC, mark]) await api.ask('POST', '/kafka/topics', { name: topic, partitions: 1 })
  await api.ask('PUT', '/connectors/copy', { settings: { type: 'republish', filter: 'raw', topic: VIEW.filter } })
  await api.ask('POST', '/schemas/numbers', { type: 'json', schema: JSON.stringify({ type: 'number', title: mark }) })
  await api.ask('PUT', '/topic-settings/numbers', { settings: { filter: 'numbers', schema: 'numbers', on_invalid: 'dead-letter' } })
  await api.ask('POST', '/publish', { topic: 'state', payload: mark, qos: 1, retain: true })
  await api.ask('POST', '/publish', { topic: `state/${mark}`, payload: mark, qos: 1, retain: true })
  for (const clientId of ['offline', mark]) {
    const client = await MQTT.connect(at(1), { ...login, clientId }, PERSISTENT)
    await client.subscribe(VIEW.filter)
    if (clientId === mark) for (const topic of ['numbers', `$delayed/3600/${mark}`]) await client.publish(topic, mark)
    await client.raw.disconnect()
  }
  const amqp = await AMQP.connect(at(1), login)
  const channel = await amqp.open()
  for (const queue of ['backlog', mark]) await channel.assertQueue(queue, { durable: true })
  await channel.bindQueue('backlog', 'amq.topic', VIEW.filter)
  amqp.close()
  const rocketmq = await ROCKETMQ.connect(at(1), login)
  for (const group of ['backlog', mark]) await rocketmq.join(group, VIEW.name)
  rocketmq.close()
}

/** Reads what is stored without consuming it. */
async function checkStored(tenant: Tenant, node: number): Promise<void> {
  const { name, at, login } = tenant
  const replay = async (filter: string): Promise<Reader> => (await MQTT.connect(at(node), login)).subscribe(filter, FROM_EARLIEST)
  const fetch = async (topic: string): Promise<Reader> => (await KAFKA.connect(at(node), login)).subscribe(topic)
  for (const [topic, kafkaName] of [[VIEW.filter, VIEW.name] as const, [KAFKA_TOPIC, KAFKA_TOPIC] as const]) {
    await assertHas(await replay(topic), expectedIn(name, topic), `replay of ${topic}`)
    // The wire client reads transaction markers as records.
    const { values } = await fetch(kafkaName)
    const withoutMarkers = (): string[] => values.filter((value) => !value.startsWith('\0'))
    await eventually(() => assert.deepEqual(withoutMarkers().toSorted(), expectedIn(name, topic).toSorted(), kafkaName))
  }
  await assertHas(await replay('$dlq/#'), [markOf(name)], 'dead letters')
  await assertHas(await (await MQTT.connect(at(node), login)).subscribe('state/#'), [markOf(name), markOf(name)], 'retained messages')

  const { wire } = await KAFKA.connect(at(node), login)
  const { topics } = await wire.call(METADATA, { topics: null, allowsCreation: false })
  const names = topics.filter(({ isInternal }) => !isInternal).map((topic) => topic.name)
  assert.deepEqual(names.toSorted(), [KAFKA_TOPIC, markOf(name), VIEW.name])
  assertOwn(name, 'Kafka lists', [await wire.call(LIST_GROUPS, {}), await wire.call(LIST_TRANSACTIONS, { states: [], producerIds: [] })])
  await checkRoutes(tenant, node)
}

/** Every list of the admin API, and the routes that read a topic. */
async function checkRoutes({ name, at }: Tenant, node: number): Promise<void> {
  const { api, process } = at(node)
  type Operation = { readonly parameters?: readonly { readonly name: string; readonly required?: boolean }[]; readonly responses: object }
  const response = await fetch(`http://127.0.0.1:${process.httpPort}/api/openapi.json`)
  const { paths } = (await response.json()) as { paths: Record<string, { get?: Operation }> }
  const lists = Object.entries(paths).flatMap(([path, { get }]) => {
    const isPerTenant = get?.parameters?.some((parameter) => parameter.name === 'tenant') === true
    const isPlain = !get?.parameters?.some(({ required }) => required) && !JSON.stringify(get?.responses ?? {}).includes('event-stream')
    // The operators of `default` are the cluster's.
    const exists = name !== 'default' || !/operators|api-keys|sso-sessions/.test(path)
    // The cluster's operators must learn who fills the disks, whatever the tenant.
    const isClusterWide = name === 'default' && path.endsWith('/unread')
    return isPerTenant && isPlain && exists && !isClusterWide ? [path.replace('/api/v1', '')] : []
  })
  assert.ok(lists.length > 25, `${lists.length} lists`)
  const all = encodeURIComponent('#')
  const reads = [`/messages?topic=${all}`, `/messages?topic=$dlq/${all}`, `/series?topic=${all}&by=topic`, '/schemas/numbers']
  let seen = ''
  for (const path of [...lists, ...reads]) {
    const reply = JSON.stringify(await api.ask('GET', path))
    assertOwn(name, path, reply)
    seen += reply
  }
  assert.ok(seen.includes(markOf(name)))
}

/** Consumes the backlogs that were left for this. */
async function checkBacklogs({ name, at, login }: Tenant, node: number): Promise<void> {
  const expected = expectedIn(name, VIEW.filter)
  await assertHas((await MQTT.connect(at(node), { ...login, clientId: 'offline' }, PERSISTENT)).reader, expected, 'offline session')
  const values: string[] = []
  const channel = await (await AMQP.connect(at(node), login)).open()
  await channel.consume('backlog', (message) => message && values.push(String(message.content)), { noAck: true })
  await assertHas({ values } as never, expectedIn(name, VIEW.filter, 'AMQP'), 'AMQP queue')
  const rocketmq = await ROCKETMQ.connect(at(node), login)
  const bodies: string[] = []
  await until(
    async () => bodies.push(...(await rocketmq.receive('backlog', VIEW.name, 1000)).map(({ body }) => String(body))) >= expected.length,
  )
  assert.deepEqual(bodies.toSorted(), expected.toSorted(), 'RocketMQ group')
}

async function checkForeignIds(tenants: readonly Tenant[]): Promise<void> {
  for (const owner of tenants) {
    const { data } = (await owner.at(1).api.ask('GET', `/messages?topic=${VIEW.filter}`)) as { data: { id: string }[] }
    const status = `/message-status/${data[0]?.id}`
    const readers = JSON.stringify(await owner.at(2).api.ask('GET', status))
    assert.ok(readers.includes(markOf(owner.name)))
    assertOwn(owner.name, status, readers)
    const own = await (await KAFKA.connect(owner.at(1), owner.login)).wire.call(METADATA, { topics: [{ name: KAFKA_TOPIC }] })
    for (const { at, login } of tenants.filter((other) => other !== owner)) {
      await assert.rejects(at(2).api.ask('GET', status), /: 404 /)
      const { topics } = await (await KAFKA.connect(at(2), login)).wire.call(METADATA, { topics: [{ id: own.topics[0]?.id, name: null }] })
      assert.deepEqual([topics[0]?.error, topics[0]?.name], [100, null], 'a foreign topic id is unknown')
    }
  }
}

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

test('tenants with identical names', async (context: TestContext) => {
  const fixture = await TenantFixture.start(context, { nodes: 3, config: CONFIG, settings: ['roles=meta,broker,engine'] })
  const cluster = fixture.cluster ?? assert.fail('three nodes are a cluster')
  const tenants: Tenant[] = []
  for (const name of TENANTS) {
    if (name !== 'default') await fixture.setTenant(name)
    const login = await fixture.createUser(name, 'ann', { superuser: true })
    tenants.push({ name, login, at: (node) => fixture.at(node, name) as MatrixNode })
  }
  const [, acme, beta] = tenants as [Tenant, Tenant, Tenant]
  await Promise.all(tenants.map(createObjects))
  const killAndRestart = async (): Promise<void> => {
    await Promise.all(cluster.nodes.map((node) => cluster.process(node).kill()))
    await Promise.all(cluster.nodes.map(async (node) => (await cluster.spawn(node)).untilReady()))
  }

  await context.test('every way out gets exactly what the own tenant sent by every way in', async () => {
    const readers = []
    for (const [route, read] of Object.entries(READ_ROUTES))
      readers.push([route, await forEachTenant(tenants, 3, ({ at, login }, node) => read(at(node), login, VIEW))] as const)
    const watchers = await forEachTenant(tenants, 3, async ({ at, login }, node) => {
      const client = await MQTT.connect(at(node), login)
      for (const filter of ['#', '$SYS/#', '$dlq/#']) await client.subscribe(filter)
      return client.reader
    })
    for (const [route, , send] of ENTRIES)
      await forEachTenant(tenants, 3, (tenant, node) => send(tenant, node, payloadOf(tenant.name, route)))
    await forEachTenant(tenants, 3, async ({ name, at, login }, node) =>
      (await MQTT.connect(at(node), login)).publish('transient', markOf(name)),
    )
    for (const [route, opens] of readers) {
      const opened = await forEachTenant(tenants, 1, (tenant) => (opens[tenants.indexOf(tenant)] as () => Promise<Reader>)())
      for (const [index, name] of TENANTS.entries())
        await assertHas(opened[index] as Reader, expectedIn(name, VIEW.filter, route), `${name}: ${route}`)
    }
    for (const [index, name] of TENANTS.entries()) assertOwn(name, 'wildcard subscriptions', watchers[index]?.values)
  })

  await context.test('stored messages, lists and ids stay within the tenant', async () => {
    for (const [index, tenant] of tenants.entries()) await checkStored(tenant, 1 + index)
    await checkForeignIds(tenants)
    for (const node of cluster.nodes)
      assertOwn('default', 'metrics', await (await fetch(`http://127.0.0.1:${cluster.process(node).httpPort}/metrics`)).text())
  })

  const backup = `${temporaryDirectory(context)}/backup`
  await run('ctl', 'backup', backup, '--set', `data_path=${cluster.directoryOf(1)}`, '--set', `http_port=${cluster.process(1).httpPort}`)

  await context.test('a suspension disconnects, survives a kill of all nodes, and keeps the data', async () => {
    const clients = await Promise.all([MQTT, KAFKA, AMQP].map((driver, index) => driver.connect(beta.at(1 + index), beta.login)))
    await fixture.at().api.ask('PUT', '/tenants/beta/suspend')
    await until(() => clients.every((client) => client.isClosed()))
    await killAndRestart()
    for (const driver of DRIVERS) await assert.rejects(driver.connect(beta.at(2), beta.login), /login refused/)
    await fixture.at().api.ask('DELETE', '/tenants/beta/suspend')
    await until(() =>
      beta
        .at(3)
        .api.ask('GET', '/users')
        .catch(() => false),
    )
    for (const [index, tenant] of tenants.entries()) {
      await checkStored(tenant, 3 - (index % 2 === 0 ? 0 : 1))
      await checkBacklogs(tenant, 2)
    }
  })

  await context.test('a deletion survives a kill, and a new tenant of the name is empty', async () => {
    const { id } = (await fixture.at().api.ask('GET', '/tenants/acme')) as { id: number }
    const logsOfAcme = async (): Promise<readonly unknown[]> =>
      ((await fixture.at().api.ask('GET', '/logs')) as { data: { tenantId?: number }[] }).data.filter(({ tenantId }) => tenantId === id)
    assert.ok((await logsOfAcme()).length > 0)
    await fixture.at().api.ask('DELETE', '/tenants/acme?confirm=acme')
    await killAndRestart()
    await fixture.setTenant('acme')
    await assert.rejects(MQTT.connect(acme.at(1), acme.login), /login refused/)
    for (const path of ['/users', '/sessions', '/retained', '/delayed', '/schemas', '/connectors', '/amqp/queues', '/messages?topic=%23'])
      assert.deepEqual(((await acme.at(1).api.ask('GET', path)) as { data: unknown }).data, [], path)
    await eventually(async () => assert.doesNotMatch(JSON.stringify(await fixture.at().api.ask('GET', '/tenants')), /deleting/))
    await eventually(async () => assert.deepEqual(await logsOfAcme(), []))
    for (const tenant of tenants) if (tenant !== acme) await checkStored(tenant, 1)
  })

  await context.test('a restored backup has every tenant, apart', async () => {
    await Promise.all(cluster.nodes.map((node) => cluster.process(node).kill()))
    const directory = temporaryDirectory(context)
    await run('restore', backup, '--set', `data_path=${directory}`, '--set', 'engine.stripes=1')
    const restored = await TenantFixture.start(context, { config: CONFIG, directory })
    for (const { name, login } of tenants) {
      const tenant: Tenant = { name, login, at: (node) => restored.at(node, name) as MatrixNode }
      await checkStored(tenant, 1)
      await checkBacklogs(tenant, 1)
    }
  })
})
