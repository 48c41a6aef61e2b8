// SPDX-License-Identifier: Apache-2.0
// Each quota refuses or slows down its tenant in the way of each protocol, and leaves other tenants alone.
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/protocol/kafka/security/sasl.ts'
import { eventually, until } from '../eventually.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { fetchText, fetchWithNames, metric, untilMetric } from '../process-figures.ts'
import { type ConnectOptions, RawClient } from '../raw-client.ts'
import { AMQP, DRIVERS, KAFKA, MQTT, ROCKETMQ } from '../rules/drivers.ts'
import type { Login } from '../rules/matrix-node.ts'
import { TenantFixture } from './tenant-fixture.ts'

const QUOTA_EXCEEDED = 0x97
const KIB = 1024
const PERSISTENT = { clean: false, properties: { sessionExpiryInterval: 3600 } }

interface Usage {
  readonly quotas: readonly { readonly name: string; readonly limit?: number; readonly used?: number; readonly refusals: number }[]
  readonly alarms: readonly { readonly name: string; readonly message: string }[]
}

async function tenantOf(fixture: TenantFixture, context: TestContext, name: string, settings: Readonly<Record<string, unknown>>) {
  await eventually(() => fixture.setTenant(name, settings))
  await eventually(() => fixture.at(1, name).api.ask('GET', '/users'))
  const login: Login = await fixture.createUser(name, 'ann')
  const usage = async (): Promise<Usage> => (await fixture.at().api.ask('GET', `/tenants/${name}/usage`)) as Usage
  const connect = async (clientId: string, options: ConnectOptions = {}, node = 1) => {
    const credentials = { username: login.username, password: Buffer.from(login.password) }
    const { client, connack } = await RawClient.connect(fixture.at(node).process.port, clientId, {
      protocolVersion: 5,
      ...credentials,
      ...options,
    })
    context.after(() => client.destroy())
    return { client, code: connack.reasonCode ?? connack.returnCode, isPresent: connack.sessionPresent }
  }
  const used = async (key: string) => (await usage()).quotas.find((quota) => quota.name === key)?.used
  return { login, usage, used, connect, api: fixture.at(1, name).api }
}

async function publish(client: RawClient, topic: string, payload: string, retain = false): Promise<number> {
  client.send({ cmd: 'publish', messageId: 1, topic, payload, qos: 1, dup: false, retain })
  const { reasonCode = 0 } = await client.next('puback')
  return reasonCode < 0x80 ? 0 : reasonCode
}

async function subscribe(client: RawClient, ...filters: readonly string[]): Promise<unknown> {
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: filters.map((topic) => ({ topic, qos: 1 as const })) })
  return (await client.next('suback')).granted
}

const numbered = (count: number, bytes = 0): readonly string[] => Array.from({ length: count }, (_, at) => String(at).padEnd(bytes, '.'))

describe('quotas', () => {
  test('on one node', { timeout: 300_000, concurrency: true }, async (outer) => {
    const fixture = await TenantFixture.start(outer)
    const { process: node, ports } = fixture.at()
    const cases: Promise<void>[] = []
    type Run = (tenant: Awaited<ReturnType<typeof tenantOf>>, name: string) => Promise<void>
    const check = (title: string, settings: Readonly<Record<string, unknown>>, run: Run): void => {
      const name = `t${cases.length}`
      cases.push(outer.test(title, async (context) => run(await tenantOf(fixture, context, name, settings), name)))
    }

    check(
      'connections: each protocol refuses, a takeover passes, and lowering disconnects nobody',
      { connections: 2 },
      async (acme, name) => {
        const [first] = [await acme.connect('a'), await acme.connect('b')]
        assert.equal((await acme.connect('c')).code, QUOTA_EXCEEDED)
        assert.equal((await acme.connect('c', { protocolVersion: 4 })).code, 3)
        await assert.rejects(fixture.connect(AMQP, acme.login), /530.*quota connections/)
        await assert.rejects(fixture.connect(ROCKETMQ, acme.login), /quota connections/)
        const wire = await WireClient.connect(outer, ports.kafka)
        await wire.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
        assert.equal(
          (await wire.call(SASL_AUTHENTICATE, { message: Buffer.from(`\0${acme.login.username}\0${acme.login.password}`) })).error,
          44,
        )
        assert.equal((await acme.connect('b')).code, 0)
        await fixture.setTenant(name, { connections: 1 })
        assert.equal(await publish(first.client, 'a', 'still here'), 0)
        assert.equal(await acme.used('connections'), 2)
        assert.equal(await metric(node, `robustmq_tenant_quota_refusals_total{tenant="${name}",quota="connections"}`), 5)
        await untilMetric(node, `robustmq_tenant_connections{tenant="${name}"}`, (count) => count === 2)
        await eventually(async () => assert.match((await acme.usage()).alarms[0]?.message ?? '', /quota connections/))
        const { text } = await until(() => fetchText(node, '/health/ready').then((reply) => reply.text.includes('of a quota') && reply))
        assert.ok(!text.includes(name), text)
      },
    )

    check('connect_rate', { connect_rate: 2 }, async (acme) => {
      const codes = (await Promise.all(numbered(20).map((id) => acme.connect(id)))).map(({ code }) => code)
      assert.deepEqual([...new Set(codes)].sort(), [0, QUOTA_EXCEEDED])
      await until(async () => (await acme.connect('later')).code === 0)
    })

    check('sessions: a burst gets exactly the quota, and a stored one resumes', { sessions: 3 }, async (acme) => {
      const opened = await Promise.all(numbered(10).map((id) => acme.connect(id, PERSISTENT)))
      const admitted = numbered(10).filter((_, at) => opened[at]?.code === 0)
      assert.equal(admitted.length, 3)
      for (const { client } of opened) client.destroy()
      assert.equal((await acme.connect('new')).code, QUOTA_EXCEEDED)
      assert.equal((await acme.connect(admitted[0] as string, PERSISTENT)).isPresent, true)
    })

    check('subscriptions: stored and clean ones count together', { subscriptions: 3 }, async (acme) => {
      const [stored, clean] = [(await acme.connect('stored', PERSISTENT)).client, (await acme.connect('clean')).client]
      assert.deepEqual(await subscribe(stored, 'a'), [1])
      assert.deepEqual(await subscribe(clean, 'a', '$share/g/b', 'c', 'a'), [1, 1, QUOTA_EXCEEDED, 1])
      assert.deepEqual(await subscribe(stored, 'a', 'd'), [1, QUOTA_EXCEEDED])
      assert.equal(await acme.used('subscriptions'), 3)
      await clean.disconnect()
      await eventually(async () => assert.deepEqual(await subscribe(stored, 'd'), [1]))
    })

    check('retained: a new topic is refused, and a replacement is not, even after a restart', { retained: 2 }, async (acme, name) => {
      const { client } = await acme.connect('a')
      for (const topic of ['a', 'b']) assert.equal(await publish(client, topic, 'old', true), 0)
      await fixture.at().api.ask('PUT', `/tenants/${name}/suspend`)
      await client.untilClosed()
      await fixture.at().api.ask('DELETE', `/tenants/${name}/suspend`)
      await eventually(() => acme.api.ask('GET', '/users'))
      const { client: again } = await acme.connect('a')
      assert.deepEqual([await publish(again, 'c', 'new', true), await publish(again, 'a', 'new', true)], [QUOTA_EXCEEDED, 0])
      await acme.api.ask('POST', '/publish', { topic: 'b', payload: 'new', qos: 1, retain: true })
      await assert.rejects(acme.api.ask('POST', '/publish', { topic: 'd', payload: 'new', retain: true }), /limit on retained messages/)
      await subscribe(again, '+')
      const retained = [await again.next('publish'), await again.next('publish')]
      assert.deepEqual(retained.map(({ topic, payload }) => `${topic} ${payload}`).sort(), ['a new', 'b new'])
    })

    check('delayed', { delayed: 1 }, async (acme) => {
      const { client } = await acme.connect('a')
      assert.deepEqual([await publish(client, '$delayed/3600/a', 'x'), await publish(client, '$delayed/3600/a', 'y')], [0, QUOTA_EXCEEDED])
    })

    const objects = { partitions: 3, queues: 2, schemas: 1, connectors: 1, searches: 0 }
    check('partitions, queues, schemas, connectors and searches', objects, async ({ api, login, used }) => {
      await api.ask('POST', '/kafka/topics', { name: 'a', partitions: 2 })
      await assert.rejects(api.ask('POST', '/kafka/topics', { name: 'b', partitions: 2 }), /quota partitions/)
      const amqp = await fixture.connect(AMQP, login)
      const declared = await Promise.allSettled(numbered(5).map(async (name) => (await amqp.open()).assertQueue(`q${name}`)))
      const refusals = declared.flatMap((result) => (result.status === 'rejected' ? String(result.reason) : []))
      assert.equal(refusals.length, 3)
      for (const refusal of refusals) assert.match(refusal, /406.*quota queues/)
      for (const schema of ['{"type": "object"}', '{}']) await api.ask('POST', '/schemas/a', { type: 'json', schema })
      await assert.rejects(api.ask('POST', '/schemas/b', { type: 'json', schema: '{}' }), /429.*quota schemas/)
      const copy = (topic: string) => ({ settings: { type: 'republish', filter: 'in', topic } })
      for (const topic of ['x', 'y']) await api.ask('PUT', '/connectors/a', copy(topic))
      await assert.rejects(api.ask('PUT', '/connectors/b', copy('z')), /429.*quota connectors/)
      await assert.rejects(api.ask('GET', '/messages?topic=a&where=true'), /429.*quota searches/)
      assert.deepEqual(await Promise.all(Object.keys(objects).map(used)), [2, 2, 1, 1, 0])
    })

    check('message_rate: a chunk of MQTT messages is paced, and arrives whole', { message_rate: 50 }, async (acme) => {
      const [reader, { client }] = [await (await fixture.connect(MQTT, acme.login)).subscribe('a'), await acme.connect('writer')]
      const startMs = performance.now()
      for (const payload of numbered(200)) client.send({ cmd: 'publish', topic: 'a', payload, qos: 0, dup: false, retain: false })
      await until(() => reader.values.length === 200)
      assert.ok(performance.now() - startMs > 2_500)
      assert.deepEqual(reader.values, numbered(200))
    })

    check('a transform keeps to the rate, and skips nothing', { message_rate: 20 }, async (acme) => {
      await acme.api.ask('PUT', '/connectors/copy', { settings: { type: 'republish', filter: 'in', topic: 'out', start: 'earliest' } })
      const mqtt = await fixture.connect(MQTT, acme.login)
      const reader = await mqtt.subscribe('out')
      const writer = await fixture.connect(MQTT, acme.login)
      const startMs = performance.now()
      for (const value of numbered(50)) await writer.publish('in', value)
      await until(() => reader.values.length === 50)
      assert.ok(performance.now() - startMs > 2_000)
      assert.deepEqual(reader.values, numbered(50))
    })

    check('a definitions file whose queues do not fit creates none', { queues: 1 }, async ({ api, used }) => {
      const queues = ['a', 'b'].map((name) => ({ vhost: '/', name, durable: true, auto_delete: false, arguments: {} }))
      await assert.rejects(api.ask('POST', '/amqp/definitions', { queues }), /429.*quota queues/)
      assert.equal(await used('queues'), 0)
    })

    for (const driver of DRIVERS) {
      const transfer = async ({ login }: { readonly login: Login }, name: string): Promise<void> => {
        const [consumer, producer] = [await fixture.connect(driver, login), await fixture.connect(driver, login)]
        await driver.createTopic?.(fixture.at(1, name), 'a')
        const reader = await consumer.subscribe('a')
        const values = numbered(12, 8 * KIB)
        const startMs = performance.now()
        for (const [at, value] of values.entries()) {
          // RocketMQ refuses instead of pausing.
          await (driver === ROCKETMQ ? eventually(() => producer.publish('a', value)) : producer.publish('a', value))
          await until(() => reader.values.length > at)
        }
        assert.ok(performance.now() - startMs > 3_500)
        assert.deepEqual(reader.values, values)
      }
      check(`byte_rate slows down ${driver.name}`, { byte_rate: '16KiB' }, transfer)
      check(`delivery_byte_rate slows down ${driver.name}`, { delivery_byte_rate: '16KiB' }, transfer)
    }

    check('headers count towards the byte rates', {}, async ({ login }, name) => {
      const [amqp, rocketmq, text] = [await fixture.connect(AMQP, login), await fixture.connect(ROCKETMQ, login), 'x'.repeat(10 * KIB)]
      const channel = await amqp.open()
      await channel.assertQueue('jobs', { durable: true })
      await amqp.send('', 'jobs', 'x', { headers: { text } })
      await channel.get('jobs', { noAck: true })
      const reader = await rocketmq.subscribe('a')
      await rocketmq.send('a', 'x', { traceContext: text })
      await until(() => reader.values.length > 0)
      for (const direction of ['received', 'sent'])
        await untilMetric(node, `robustmq_tenant_bytes_${direction}_total{tenant="${name}"}`, (bytes) => bytes > 20 * KIB)
    })

    check('HTTP gets 429 beyond a rate', { byte_rate: '1KiB' }, async ({ api }) => {
      await api.ask('POST', '/publish', { topic: 'a', payload: 'x'.repeat(256 * KIB) })
      await assert.rejects(api.ask('POST', '/publish', { topic: 'a', payload: 'x' }), /429.*quota byte_rate/)
    })

    check(
      'stored_bytes refuses every publisher, but no consumer or will, and ends when a queue drains',
      { stored_bytes: '1MiB' },
      async (acme, name) => {
        const [amqp, kafka, rocketmq, mqtt] = [
          await fixture.connect(AMQP, acme.login),
          await fixture.connect(KAFKA, acme.login),
          await fixture.connect(ROCKETMQ, acme.login),
          await fixture.connect(MQTT, acme.login),
        ]
        await KAFKA.createTopic(fixture.at(1, name), 'a')
        const wills = await mqtt.subscribe('will')
        const dying = await acme.connect('dying', { will: { topic: 'will', payload: Buffer.from('gone'), qos: 1, retain: false } })
        await (await amqp.open()).assertQueue('jobs', { durable: true })
        await amqp.send('', 'jobs', 'x'.repeat(1100 * KIB))
        await eventually(() => assert.rejects(mqtt.publish('a', 'x'), /reason 151/))
        await assert.rejects(kafka.publish('a', 'x'), /error 44/)
        await assert.rejects(rocketmq.publish('a', 'x'), /quota stored_bytes/)
        await assert.rejects(acme.api.ask('POST', '/publish', { topic: 'a', payload: 'x', qos: 1 }), /429.*quota stored_bytes/)
        const old = await acme.connect('old', { protocolVersion: 4 })
        old.client.send({ cmd: 'publish', messageId: 1, topic: 'a', payload: 'x', qos: 1, dup: false, retain: false })
        assert.deepEqual(await old.client.untilClosed(), [])
        const blocked = amqp.send('', 'jobs', 'waited')
        await eventually(async () =>
          assert.match(JSON.stringify(await acme.api.ask('GET', '/connections?protocol=amqp')), /"paused":"quota"/),
        )
        dying.client.destroy()
        await until(() => wills.values.includes('gone'))
        const channel = await amqp.open()
        assert.equal(((await channel.get('jobs', { noAck: true })) || undefined)?.content.length, 1100 * KIB)
        await blocked
        await eventually(() => mqtt.publish('a', 'x'))
      },
    )

    await Promise.all(cases)

    await outer.test('the usage of an unused tenant starts nothing, and oversold storage is a warning', async () => {
      await fixture.setTenant('unused', { stored_bytes: '1000TiB' })
      const { quotas } = (await fixture.at().api.ask('GET', '/tenants/unused/usage')) as Usage
      assert.deepEqual(new Set(quotas.map(({ used }) => used)), new Set([0]))
      await eventually(async () => assert.match((await fetchText(node, '/health/ready')).text, /stored_bytes quotas add up to/))
      assert.doesNotMatch((await fetchWithNames(node, '/metrics')).text, /tenant="unused"/)
      assert.doesNotMatch((await fetchText(node, '/metrics')).text, /tenant=/)
    })
  })

  test('three nodes share connections, sessions and stored bytes', { timeout: 300_000 }, async (context) => {
    const fixture = await TenantFixture.start(context, { nodes: 3 })
    const acme = await tenantOf(fixture, context, 'acme', { connections: 3, stored_bytes: '1MiB' })
    const admitted = (id: string, node: number) =>
      until(() => acme.connect(id, PERSISTENT, node).then(({ client, code }) => code === 0 && client))
    const [a, b, c] = [await admitted('a', 1), await admitted('b', 1), await admitted('c', 2)]
    const ratio = (node: number, key: string, isWanted: (value: number) => boolean) =>
      eventually(async () =>
        assert.ok(isWanted(await metric(fixture.at(node).process, `robustmq_tenant_quota_ratio{tenant="acme",quota="${key}"}`))),
      )
    await ratio(3, 'connections', (value) => value === 1)
    assert.equal((await acme.connect('d', {}, 3)).code, QUOTA_EXCEEDED)
    await b.disconnect()
    const d = await admitted('d', 3)

    assert.equal(await publish(a, 'big', 'x'.repeat(600 * KIB)), 0)
    await ratio(3, 'stored_bytes', (value) => value > 0.5)
    assert.equal(await publish(c, 'big', 'x'.repeat(600 * KIB)), 0)
    await ratio(3, 'stored_bytes', (value) => value > 1)
    assert.equal(await publish(d, 'big', 'x'), QUOTA_EXCEEDED)
    assert.equal(Math.round(((await acme.used('stored_bytes')) ?? 0) / (600 * KIB)), 2)

    await fixture.setTenant('acme', { sessions: 4 })
    await ratio(2, 'sessions', (value) => value === 1)
    assert.equal((await acme.connect('e', {}, 2)).code, QUOTA_EXCEEDED)
    assert.equal((await acme.connect('b', PERSISTENT, 2)).isPresent, true)
  })
})
