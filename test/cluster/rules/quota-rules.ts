// SPDX-License-Identifier: Apache-2.0
// Every way to store or read bytes, against each quota that applies to it. Each row has a tenant of its own.
// Rates are checked by a least duration, which a slow machine cannot violate.
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { eventually, until } from '../eventually.ts'
import { freePort } from '../server-process.ts'
import type { TenantFixture } from '../tenants/tenant-fixture.ts'
import { AMQP, KAFKA, MQTT } from './drivers.ts'
import { uniqueName } from './matrix-node.ts'
import { CONNECTOR_READS, CONNECTOR_WRITES, connectorOf, setConnector, startLink } from './quota-connectors.ts'
import { NAME, READ_ROUTES, type ReadRoute, type Tenant, WRITE_ROUTES, type WriteRoute } from './quota-routes.ts'

const KIB = 1024
const MIB = 1024 * KIB
/** Half a second's worth of each rate. */
const SMALL = 'x'.repeat(2 * KIB)
const RATES = { message_rate: 2, byte_rate: '4KiB', delivery_byte_rate: '4KiB' } as const
/** Fits into a will message and a filter. */
const LARGE = 'x'.repeat(60 * KIB)
const POLL = { intervalMs: 200 }

interface Use {
  readonly name: string
  readonly used: number
  readonly refusals: number
}

async function useOf({ name, node }: Tenant, key: string): Promise<Use> {
  const { quotas } = (await node.api.ask('GET', `/tenants/${name}/usage`)) as { readonly quotas: readonly Use[] }
  return quotas.find((quota) => quota.name === key) ?? assert.fail(key)
}

const setQuotas = ({ name, node }: Pick<Tenant, 'name' | 'node'>, settings: object) =>
  node.api.ask('PUT', `/tenants/${name}`, { settings: { connector_hosts: ['127.0.0.1'], ...settings } })

/** The burst covers two steps, and each process may be one step ahead. */
async function assertPaced(tenant: Tenant, key: keyof typeof RATES, step: () => Promise<unknown>): Promise<void> {
  await setQuotas(tenant, { [key]: RATES[key] })
  const startMs = performance.now()
  for (let count = 0; count < 8; count++) await eventually(step, POLL)
  const elapsedMs = performance.now() - startMs
  assert.ok(elapsedMs > 1_500, `four seconds' worth of ${key} passed in ${elapsedMs} ms`)
}

/** A refusal may also be a pause, so the tenant's count of refusals decides. */
async function assertFills(tenant: Tenant, route: WriteRoute, onFull: string): Promise<void> {
  await setQuotas(tenant, { stored_bytes: '1MiB', on_full: onFull })
  const before = (await useOf(tenant, 'stored_bytes')).refusals
  let [bytes, isRefused] = [0, false]
  const fill = async (): Promise<void> => {
    for (; !isRefused && bytes < 8 * MIB; bytes += LARGE.length) await eventually(() => isRefused || route.write(tenant, LARGE), POLL)
    assert.ok(isRefused, `${bytes} bytes were accepted`)
  }
  const filling = fill()
  await Promise.race([filling, until(async () => (await useOf(tenant, 'stored_bytes')).refusals > before, POLL)])
  isRefused = true
  assert.ok((await useOf(tenant, 'stored_bytes')).used > MIB / 2, 'the usage shows the bytes')
  // A write that was paused ends once there is space.
  await setQuotas(tenant, {})
  await filling
}

async function checkWrites(tenant: Tenant, route: WriteRoute): Promise<void> {
  await route.prepare?.(tenant)
  await eventually(() => route.write(tenant, SMALL))
  for (const key of route.rates ?? (['message_rate', 'byte_rate'] as const))
    await assertPaced(tenant, key, () => route.write(tenant, SMALL))
  await eventually(async () => assert.equal((await useOf(tenant, 'connections')).used, route.connections ?? 0), POLL)
  if (route.isPinned === true) await assertFills(tenant, route, 'drop-oldest')
  await assertFills(tenant, route, 'reject')
}

async function checkReads(tenant: Tenant, route: ReadRoute): Promise<void> {
  await route.prepare?.(tenant, SMALL)
  const read = async (): Promise<void> => assert.ok(JSON.stringify(await route.read(tenant, SMALL)).includes(SMALL))
  await eventually(read)
  await assertPaced(tenant, 'delivery_byte_rate', read)
}

/** Stores 64 messages, of which the broker owes 16 queues a copy each: four times the quota. All arrive once the queues are read. */
async function checkCopies(tenant: Tenant, exchange: 'amq.topic' | 'amq.fanout'): Promise<void> {
  const [amqp, mqtt] = [await AMQP.connect(tenant.node, tenant.login), await MQTT.connect(tenant.node, tenant.login)]
  const [channel, queues] = [await amqp.open(), Array.from({ length: 16 }, (_, at) => `copy${at}`)]
  await channel.assertQueue(NAME, { deadLetterExchange: exchange })
  for (const queue of queues) await channel.assertQueue(queue).then(() => channel.bindQueue(queue, exchange, NAME))
  await setQuotas(tenant, { stored_bytes: '1MiB' })
  const payload = SMALL.repeat(2)
  let expected = 64 * queues.length
  if (exchange === 'amq.fanout') {
    await assert.rejects(amqp.send(exchange, NAME, LARGE.repeat(2)), /copies of the message for 16 queues exceed/)
    for (let count = 0; count < 64; count++) await amqp.send('', NAME, payload)
    await channel.consume(NAME, (message) => message && channel.reject(message, false))
  } else {
    for (let messageId = 1; messageId <= 64; messageId++)
      mqtt.raw.send({ cmd: 'publish', messageId, topic: NAME, payload, qos: 1, dup: false, retain: false })
    for (let count = 0; count < 64; count++) if (((await mqtt.raw.next('puback')).reasonCode ?? 0) >= 0x80) expected -= queues.length
  }
  const { used } = await until(() => useOf(tenant, 'stored_bytes').then((use) => use.refusals > 0 && use.used > MIB && use), POLL)
  assert.ok(used < 1.4 * MIB, `${used} bytes are stored`)
  let received = 0
  for (const queue of queues) await channel.consume(queue, () => received++, { noAck: true })
  await until(() => received === expected, { what: () => `${received} of ${expected} copies` })
}

const OTHER_RULES: Readonly<Record<string, (tenant: Tenant) => Promise<void>>> = {
  'copies for bindings wait for space': (tenant) => checkCopies(tenant, 'amq.topic'),
  'copies of dead letters wait for space': (tenant) => checkCopies(tenant, 'amq.fanout'),

  async "connectors' dead letters wait for space"(tenant) {
    const [client, names] = [await MQTT.connect(tenant.node, tenant.login), ['b', 'c', 'd', 'e']]
    for (let count = 0; count < 12; count++) await client.publish(NAME, LARGE)
    await setQuotas(tenant, { stored_bytes: '1MiB' })
    for (const name of names)
      await setConnector(tenant, { type: 'republish', filter: NAME, start: 'earliest', topic: 'out/${payload.absent}' }, name)
    await until(async () => (await connectorOf(tenant, 'e')).state === 'retrying', POLL)
    assert.ok((await useOf(tenant, 'stored_bytes')).used < 1.6 * MIB)
    await setQuotas(tenant, {})
    for (const name of names) await until(async () => (await connectorOf(tenant, name)).deadLetters === 12, POLL)
  },

  async 'pinned messages displace the oldest ones, and a link loses no retained message meanwhile'(tenant) {
    const [client, edge] = [await MQTT.connect(tenant.node, tenant.login), await tenant.createNeighbour()]
    for (const topic of [NAME, `$delayed/3600/${NAME}`]) for (let count = 0; count < 18; count++) await client.publish(topic, LARGE)
    await setQuotas(tenant, { stored_bytes: '1MiB', on_full: 'drop-oldest' })
    await eventually(async () => assert.equal(Math.floor((await useOf(tenant, 'stored_bytes')).used / LARGE.length), 18), POLL)
    const [{ values }, { raw }] = [await client.subscribe('in/#'), await MQTT.connect(edge.node, edge.login)]
    await startLink(edge, tenant, 'up', { batch_time: '1s' })
    for (const [at, payload] of ['retained', 'plain'].entries())
      raw.send({ cmd: 'publish', messageId: at + 1, topic: 'in/a', payload, qos: 1, dup: false, retain: at === 0 })
    await until(async () => (await useOf(tenant, 'stored_bytes')).refusals > 0, POLL)
    await setQuotas(tenant, {})
    await until(() => values.includes('plain'))
    assert.deepEqual(values, ['retained', 'plain'])
  },

  async 'a large batch delays only its own producer'(tenant) {
    const { node, login } = tenant
    await KAFKA.createTopic(node, NAME)
    await setQuotas(tenant, { message_rate: 10 })
    const [kafka, topics] = [
      await KAFKA.connect(node, login),
      [{ name: NAME, partitions: [{ index: 0, records: sentBatch(Array(10_000).fill('x')) }] }],
    ]
    assert.ok((await kafka.wire.call(PRODUCE, { acks: -1, timeoutMs: 60_000, topics }, 9)).throttleMs > 100_000)
    kafka.close()
    await until(async () => (await useOf(tenant, 'connections')).used === 0, POLL)
    const device = await MQTT.connect(node, login)
    for (let count = 0; count < 3; count++) await device.publish('b', 'x')
    await assert.rejects((await KAFKA.connect(node, login)).publish(NAME, 'x'), /error 19/)
  },

  async 'a reconnecting acks=0 producer waits for its debt, and loses nothing'(tenant) {
    const { node, login } = tenant
    await KAFKA.createTopic(node, NAME)
    const reader = await (await MQTT.connect(node, login)).subscribe(NAME)
    await setQuotas(tenant, { byte_rate: '1KiB' })
    const produce = async (value: string, version: number): Promise<void> => {
      const { wire } = await KAFKA.connect(node, login)
      const topics = [{ name: NAME, partitions: [{ index: 0, records: sentBatch([value]) }] }]
      wire.send(PRODUCE, { acks: 0, timeoutMs: 1, topics }, version)
      wire.socket.end()
    }
    const untilCounted = (count: number) => until(async () => (await useOf(tenant, 'connections')).used === count, POLL)
    await produce(LARGE.repeat(8), 9)
    await until(() => reader.values.length > 0)
    await untilCounted(1)
    await produce(LARGE.repeat(8), 9)
    await produce('small', 7)
    // The close behind the large request is not visible yet.
    await untilCounted(2)
    assert.equal(reader.values.length, 1)
    await setQuotas(tenant, {})
    await until(() => reader.values.length === 3)
  },

  async 'a closed connection stops counting, and its throttled messages still arrive'(tenant) {
    const reader = await (await MQTT.connect(tenant.node, tenant.login)).subscribe(NAME)
    await setQuotas(tenant, { byte_rate: '1KiB' })
    const { raw } = await MQTT.connect(tenant.node, tenant.login)
    for (const payload of [LARGE.repeat(8), 'last']) raw.send({ cmd: 'publish', topic: NAME, payload, qos: 0, dup: false, retain: false })
    await until(() => reader.values.length > 0)
    raw.destroy()
    await until(async () => (await useOf(tenant, 'connections')).used === 1, POLL)
    assert.equal(reader.values.length, 1)
    await setQuotas(tenant, {})
    await until(() => reader.values.includes('last'))
  },

  async "an independent topic's max_bytes frees a full tenant"(tenant) {
    await tenant.node.api.ask('PUT', '/topic-settings/raw', { settings: { filter: NAME, max_bytes: '1MiB', model: 'independent' } })
    await setQuotas(tenant, { stored_bytes: '2MiB' })
    const client = await MQTT.connect(tenant.node, tenant.login)
    for (let count = 0; count < 6; count++) await eventually(() => client.publish(NAME, LARGE.repeat(8)), POLL)
    await until(async () => (await useOf(tenant, 'stored_bytes')).used < 2 * MIB, POLL)
    await eventually(() => client.publish('b', 'x'), POLL)
  },

  async 'count_all_bytes = false exempts delayed messages and HTTP reads'(tenant) {
    const settings = { stored_bytes: '1MiB', delivery_byte_rate: '1KiB' }
    await setQuotas(tenant, { ...settings, count_all_bytes: false })
    const client = await MQTT.connect(tenant.node, tenant.login)
    await client.publish(NAME, LARGE)
    for (let count = 0; count < 5; count++) {
      await client.publish(`$delayed/3600/${NAME}`, LARGE.repeat(8))
      await tenant.node.api.ask('GET', `/messages?topic=${NAME}`)
    }
    await setQuotas(tenant, settings)
    await eventually(() => assert.rejects(client.publish(NAME, 'x'), /reason 151/), POLL)
  },
}

/** Runs the rows whose titles match, as concurrently as `context` allows. `start` gets the settings that its broker needs. */
export async function runQuotaRules(
  context: TestContext,
  start: (settings: readonly string[]) => Promise<TenantFixture>,
  titles = /./,
): Promise<void> {
  const ports = { management: await freePort(), webSocket: await freePort() }
  const fixture = await start([`amqp.management_port=${ports.management}`, `mqtt.ws_port=${ports.webSocket}`])
  const createTenant = async (): Promise<Tenant> => {
    const name = uniqueName('tenant')
    const [outside, inside] = [fixture.at(), fixture.at(1, name)]
    const api: typeof inside.api = {
      ask: (method, path, body) => (path.startsWith('/tenants') ? outside : inside).api.ask(method, path, body),
    }
    const node = { ...inside, api }
    await eventually(() => setQuotas({ name, node }, {}))
    await eventually(() => api.ask('GET', '/users'))
    return { name, node, ports, login: await fixture.createUser(name, 'ann', { link: true }), createNeighbour: createTenant }
  }
  const run = async (title: string, check: (tenant: Tenant) => Promise<void>): Promise<void> => {
    if (titles.test(title)) await context.test(title, async () => check(await createTenant()))
  }
  await Promise.all([
    ...Object.entries(OTHER_RULES).map(([title, check]) => run(title, check)),
    ...Object.entries({ ...WRITE_ROUTES, ...CONNECTOR_WRITES }).map(([title, route]) =>
      run(`writes: ${title}`, (tenant) => checkWrites(tenant, route)),
    ),
    ...Object.entries({ ...READ_ROUTES, ...CONNECTOR_READS }).map(([title, route]) =>
      run(`reads: ${title}`, (tenant) => checkReads(tenant, route)),
    ),
  ])
}
