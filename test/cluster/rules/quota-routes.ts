// SPDX-License-Identifier: Apache-2.0
// The ways in which a tenant stores or reads bytes. Every call uses a connection of its own, and closes it.
import assert from 'node:assert/strict'
import { MESSAGE_TYPE, timeOf } from '../../../src/protocol/rocketmq/wire.ts'
import { until } from '../eventually.ts'
import { configure } from '../kafka/share-setup.ts'
import { WireProducer } from '../kafka/wire-producer.ts'
import { WireShareConsumer } from '../kafka/wire-share-consumer.ts'
import { basic, send } from '../tenants/http-caller.ts'
import { AMQP, type Client, DRIVERS, type DriverNode, HOUR_MS, KAFKA, MQTT, type Reader, ROCKETMQ } from './drivers.ts'
import { type Login, uniqueName } from './matrix-node.ts'
import { FROM_EARLIEST, PERSISTENT } from './read-routes.ts'

/** The node's `api` acts in the tenant. */
export interface Tenant {
  readonly name: string
  readonly node: DriverNode
  readonly login: Login
  readonly ports: { readonly management: number; readonly webSocket: number }
  createNeighbour(): Promise<Tenant>
}

type PublishRate = 'message_rate' | 'byte_rate'

export interface WriteRoute {
  /** By default both. */
  readonly rates?: readonly PublishRate[]
  /** "drop-oldest" cannot drop what the route stores. */
  readonly isPinned?: boolean
  /** How many connections stay open. */
  readonly connections?: number
  prepare?(tenant: Tenant): Promise<unknown>
  /** Fails an assertion if the broker refuses. */
  write(tenant: Tenant, value: string): Promise<unknown>
}

export interface ReadRoute {
  prepare?(tenant: Tenant, value: string): Promise<unknown>
  /** Resolves with something that contains the value. */
  read(tenant: Tenant, value: string): Promise<unknown>
}

/** The name of the topic or queue. */
export const NAME = 'a'

const connected =
  <C extends Client>(
    driver: { connect(node: DriverNode, login: Login): Promise<C> },
    use: (client: C, value: string) => Promise<unknown>,
  ) =>
  async ({ node, login }: Tenant, value = ''): Promise<unknown> => {
    const client = await driver.connect(node, login)
    try {
      return await use(client, value)
    } finally {
      client.close()
    }
  }

const post =
  (path: string, fields: () => object = () => ({})) =>
  ({ node }: Tenant, payload: string) =>
    node.api.ask('POST', path, { payload, ...fields() })
const get =
  (path: string) =>
  ({ node }: Tenant) =>
    node.api.ask('GET', path)
const createTopic = ({ node }: Tenant) => KAFKA.createTopic(node, NAME)
export const createQueue = ({ node }: Tenant) => node.api.ask('POST', '/amqp/queues', { name: NAME })
const enqueue = post(`/amqp/queues/${NAME}/messages`)
const createStream = connected(AMQP, async ({ open }) => (await open()).assertQueue(NAME, { arguments: { 'x-queue-type': 'stream' } }))
const sendToQueue = connected(AMQP, (client, value) => client.send('', NAME, value))

async function manage({ ports, login }: Tenant, path: string, body: object): Promise<string> {
  const { status, text } = await send(ports.management, basic(login.username, login.password), 'POST', `/api${path}`, body)
  assert.equal(status, 200, text)
  return text
}

export const WRITE_ROUTES: Readonly<Record<string, WriteRoute>> = {
  ...Object.fromEntries(
    DRIVERS.map((driver): [string, WriteRoute] => [
      `${driver.name} publish`,
      {
        prepare: async ({ node }) => driver.createTopic?.(node, NAME),
        write: connected(driver, (client, value) => client.publish(NAME, value)),
      },
    ]),
  ),
  'MQTT retained message': {
    isPinned: true,
    write: connected(MQTT, async ({ raw }, payload) => {
      raw.send({ cmd: 'publish', messageId: 1, topic: uniqueName(NAME), payload, qos: 1, dup: false, retain: true })
      assert.ok(((await raw.next('puback')).reasonCode ?? 0) < 0x80)
    }),
  },
  'MQTT delayed message': { isPinned: true, write: connected(MQTT, (client, value) => client.publish(`$delayed/3600/${NAME}`, value)) },
  'MQTT will message': {
    rates: ['byte_rate'],
    write: async ({ node, login }, value) =>
      (await MQTT.connect(node, login, { will: { topic: NAME, payload: Buffer.from(value), qos: 1 } })).close(),
  },
  'MQTT pending will message': {
    rates: [],
    isPinned: true,
    async write({ node, login }, value) {
      const will = { topic: NAME, payload: Buffer.from(value), properties: { willDelayInterval: 3600 } }
      const client = await MQTT.connect(node, login, { ...PERSISTENT, will })
      client.close()
    },
  },
  'MQTT subscription': {
    rates: [],
    isPinned: true,
    write: connected({ connect: (node, login) => MQTT.connect(node, login, PERSISTENT) }, (client, value) => client.subscribe(value)),
  },
  'Kafka transaction': {
    prepare: createTopic,
    write: connected(KAFKA, async ({ wire }, value) => {
      const producer = new WireProducer(wire, NAME)
      assert.deepEqual([await producer.init(), await producer.send(value), await producer.end('commit')], [0, 0, 0])
    }),
  },
  'AMQP queue': { isPinned: true, prepare: createQueue, write: sendToQueue },
  'AMQP stream': { prepare: createStream, write: sendToQueue },
  'management API publish': {
    isPinned: true,
    prepare: createQueue,
    write: (tenant, payload) =>
      manage(tenant, '/exchanges/%2F/amq.default/publish', { routing_key: NAME, properties: {}, payload, payload_encoding: 'string' }),
  },
  'AMQP delayed exchange': {
    isPinned: true,
    prepare: connected(AMQP, async ({ open }) =>
      (await open()).assertExchange(NAME, 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } }),
    ),
    write: connected(AMQP, (client, value) => client.send(NAME, '', value, { headers: { 'x-delay': HOUR_MS } })),
  },
  'RocketMQ delayed message': {
    isPinned: true,
    write: connected(ROCKETMQ, (client, value) =>
      client.send(NAME, value, { messageType: MESSAGE_TYPE.delay, deliveryTimestamp: timeOf(Date.now() + HOUR_MS) }),
    ),
  },
  'RocketMQ half message': {
    isPinned: true,
    write: connected(ROCKETMQ, (client, value) => client.send(NAME, value, { messageType: MESSAGE_TYPE.transaction })),
  },
  'HTTP publish': { write: post('/publish', () => ({ topic: NAME, qos: 1 })) },
  'HTTP retained message': { isPinned: true, write: post('/publish', () => ({ topic: uniqueName(NAME), qos: 1, retain: true })) },
  'HTTP Kafka record': { prepare: createTopic, write: post(`/kafka/topics/${NAME}/messages`) },
  'HTTP queue message': { isPinned: true, prepare: createQueue, write: enqueue },
}

const retain = post('/publish', () => ({ topic: NAME, qos: 1, retain: true }))
const fillQueue = (tenant: Tenant, value: string) => createQueue(tenant).then(() => enqueue(tenant, value))
const fillTopic = (tenant: Tenant, value: string) => createTopic(tenant).then(() => post(`/kafka/topics/${NAME}/messages`)(tenant, value))
const firstOf = ({ values }: Reader): Promise<string> => until(() => values[0])

export const READ_ROUTES: Readonly<Record<string, ReadRoute>> = {
  'MQTT retained message': { prepare: retain, read: connected(MQTT, (client) => client.subscribe(NAME).then(firstOf)) },
  'MQTT replay': { prepare: retain, read: connected(MQTT, (client) => client.subscribe(NAME, FROM_EARLIEST).then(firstOf)) },
  'Kafka fetch': {
    prepare: fillTopic,
    read: connected(KAFKA, (client) => client.subscribe(NAME).then(firstOf)),
  },
  'Kafka share fetch': {
    prepare: fillTopic,
    read: connected(KAFKA, async ({ wire }) => {
      const group = uniqueName('group')
      assert.equal(await configure(wire, group, { 'auto.offset.reset': 'earliest' }), 0)
      const consumer = await new WireShareConsumer(wire, group, 'member').join([wire], [NAME])
      return await until(async () => (await consumer.poll({ waitMsMax: 500 }))[0])
    }),
  },
  'AMQP stream consumer': {
    prepare: (tenant, value) => createStream(tenant).then(() => sendToQueue(tenant, value)),
    read: connected(AMQP, async ({ open }) => {
      const [channel, values] = [await open(), [] as string[]]
      await channel.prefetch(1)
      await channel.consume(NAME, (message) => values.push(String(message?.content)), { arguments: { 'x-stream-offset': 'first' } })
      return await until(() => values[0])
    }),
  },
  'management API get': {
    prepare: fillQueue,
    read: (tenant) => manage(tenant, `/queues/%2F/${NAME}/get`, { count: 1, ackmode: 'ack_requeue_true', encoding: 'auto' }),
  },
  'AMQP get': {
    prepare: fillQueue,
    read: connected(AMQP, async ({ open }) => String(((await (await open()).get(NAME)) || undefined)?.content)),
  },
  'AMQP consumer': {
    prepare: fillQueue,
    read: connected(AMQP, async ({ open }) => {
      const values: string[] = []
      await (await open()).consume(NAME, (message) => values.push(String(message?.content)))
      return await until(() => values[0])
    }),
  },
  'RocketMQ receive': {
    prepare: connected(ROCKETMQ, (client) => client.join('group', NAME)),
    read: connected(ROCKETMQ, async (client, value) => {
      await client.publish(NAME, value)
      return String(await until(async () => (await client.receive('group', NAME, 5_000))[0]?.body))
    }),
  },
  'HTTP page': { prepare: retain, read: get(`/messages?topic=${NAME}`) },
  'HTTP search': { prepare: retain, read: get(`/messages?topic=${NAME}&order=oldest`) },
  'HTTP retained message': { prepare: retain, read: get(`/retained/${NAME}`) },
  'HTTP retained list': { prepare: retain, read: get('/retained') },
  'HTTP queue peek': { prepare: fillQueue, read: get(`/amqp/queues/${NAME}/messages`) },
}
