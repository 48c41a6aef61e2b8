// SPDX-License-Identifier: Apache-2.0
// The ways for a message to enter other than a client's plain publish.
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import type { ConfirmChannel } from 'amqplib'
import { generate, type Packet, parser } from 'mqtt-packet'
import { EndTransactionRequest } from '#contract/proto/generated/rocketmq'
import { MESSAGE_TYPE, timeOf } from '../../../src/protocol/rocketmq/wire.ts'
import { WireProducer } from '../kafka/wire-producer.ts'
import { AMQP, type EntryPoint, KAFKA, MQTT, type Publisher, ROCKETMQ } from './drivers.ts'
import { type Login, type MatrixNode, uniqueName } from './matrix-node.ts'

export async function startConnector({ api }: MatrixNode, name: string, settings: Record<string, unknown>): Promise<void> {
  await api.set(name, settings)
  await api.until(name, ({ state }) => state === 'running')
}

/** The API key is named after the login's client id, if it has one. */
const http = (
  name: string,
  role: string,
  requestOf: (topic: string, payload: string) => readonly [path: string, body: string],
): EntryPoint => ({
  name,
  label: 'http',
  async connect({ api }, { clientId: key = uniqueName('key') }) {
    const headers = {
      authorization: `Bearer ${key}:${await api.createKey(key, role)}`,
      'content-type': 'application/json',
      connection: 'close',
    }
    return {
      async publish(topic, value) {
        const [path, body] = requestOf(topic, value)
        const response = await fetch(`http://127.0.0.1:${api.port}${path}`, { method: 'POST', headers, body })
        assert.ok(response.ok, `status ${response.status} ${await response.text()}`)
      },
    }
  },
})

export const HTTP: readonly EntryPoint[] = [
  http('HTTP publish', 'operator', (topic, payload) => ['/api/v1/publish', JSON.stringify({ topic, payload, qos: 1 })]),
  http('HTTP bulk', 'operator', (topic, payload) => ['/api/v1/publish/bulk', JSON.stringify([{ topic, payload, qos: 1 }])]),
  {
    ...http('HTTP ingest', 'ingest', (topic, payload) => [`/ingest/${topic}`, payload]),
    createTopic: (node, topic) => startConnector(node, topic, { type: 'http-source', topic }),
  },
]

/** Plays the remote broker of a new MQTT source. The source also acknowledges a message that it discards. */
export async function startSource(node: MatrixNode, name: string, settings = {}): Promise<Publisher> {
  const events = new EventEmitter()
  let send: ((packet: Packet) => void) | undefined
  let unacknowledged: Packet | undefined
  const server = createServer((socket) => {
    const reply = (packet: Packet): void => void socket.write(generate(packet, { protocolVersion: 5 }))
    const reader = parser().on('packet', (packet: Packet) => {
      if (packet.cmd === 'connect') reply({ cmd: 'connack', reasonCode: 0, sessionPresent: false })
      else if (packet.cmd === 'pingreq') reply({ cmd: 'pingresp' })
      else if (packet.cmd === 'puback') events.emit('puback')
      else if (packet.cmd === 'subscribe') {
        reply({ cmd: 'suback', messageId: packet.messageId ?? 0, granted: [1] })
        send = reply
        if (unacknowledged !== undefined) reply(unacknowledged)
      }
    })
    socket.on('data', (chunk: Buffer) => reader.parse(chunk)).on('error', () => {})
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  await startConnector(node, name, {
    type: 'mqtt-source',
    url: `mqtt://127.0.0.1:${(server.address() as AddressInfo).port}`,
    filter: '#',
    ...settings,
  })
  return {
    async publish(topic, payload) {
      unacknowledged = { cmd: 'publish', messageId: 1, topic, payload, qos: 1, dup: false, retain: false }
      send?.(unacknowledged)
      await once(events, 'puback')
      unacknowledged = undefined
    },
  }
}

/** Client ACLs do not apply to these. */
export const TRUSTED: readonly EntryPoint[] = [
  ...HTTP,
  { name: 'source connector', label: 'connector', connect: (node) => startSource(node, uniqueName('source')) },
]

interface Publication {
  readonly node: MatrixNode
  readonly login: Login
  readonly topic: string
  readonly value: string
}

const route = (name: string, publish: (publication: Publication) => Promise<unknown>): EntryPoint => ({
  name,
  connect: async (node, login) => ({ publish: async (topic, value) => void (await publish({ node, login, topic, value })) }),
})

/** `declare` sets up an exchange that leads to amq.topic. */
const throughExchange = (
  name: string,
  declare: (channel: ConfirmChannel, exchange: string) => Promise<unknown>,
  headers = {},
): EntryPoint =>
  route(name, async ({ node, login, topic, value }) => {
    const [client, exchange] = [await AMQP.connect(node, login), uniqueName('exchange')]
    await declare(await client.open(), exchange)
    await client.send(exchange, topic, value, { headers })
  })

const bound =
  (type: string, table = {}) =>
  async (channel: ConfirmChannel, exchange: string): Promise<void> => {
    await channel.assertExchange(exchange, type, { arguments: table })
    await channel.bindExchange('amq.topic', exchange, '')
  }

export const INDIRECT: readonly EntryPoint[] = [
  route('MQTT will message', async ({ node, login, topic, value }) => {
    const { raw } = await MQTT.connect(node, login, { will: { topic, payload: Buffer.from(value), qos: 1 } })
    raw.send({ cmd: 'disconnect', reasonCode: 4 })
    await raw.untilClosed()
  }),
  route('MQTT delayed message', async ({ node, login, topic, value }) =>
    (await MQTT.connect(node, login)).publish(`$delayed/1/${topic}`, value),
  ),
  {
    ...route('Kafka transaction', async ({ node, login, topic, value }) => {
      const producer = new WireProducer((await KAFKA.connect(node, login)).wire, topic)
      assert.deepEqual([await producer.init(), await producer.send(value), await producer.end('commit')], [0, 0, 0])
    }),
    createTopic: KAFKA.createTopic,
  },
  ...['CC', 'BCC'].map((header) =>
    route(`AMQP ${header} header`, async ({ node, login, topic, value }) =>
      (await AMQP.connect(node, login)).send('amq.topic', 'other', value, { [header]: [topic] }),
    ),
  ),
  throughExchange('AMQP dead-letter exchange', async (channel, name) => {
    await channel.assertExchange(name, 'fanout')
    await channel.assertQueue(name, { messageTtl: 0, deadLetterExchange: 'amq.topic' })
    await channel.bindQueue(name, name, '')
  }),
  throughExchange('AMQP alternate exchange', (channel, name) => channel.assertExchange(name, 'direct', { alternateExchange: 'amq.topic' })),
  throughExchange('AMQP exchange binding', bound('fanout')),
  throughExchange('AMQP delayed exchange', bound('x-delayed-message', { 'x-delayed-type': 'fanout' }), { 'x-delay': 100 }),
  route('RocketMQ delayed message', async ({ node, login, topic, value }) =>
    (await ROCKETMQ.connect(node, login)).send(topic, value, {
      messageType: MESSAGE_TYPE.delay,
      deliveryTimestamp: timeOf(Date.now() + 1000),
    }),
  ),
  route('RocketMQ transaction', async ({ node, login, topic, value }) => {
    const client = await ROCKETMQ.connect(node, login)
    const { transactionId = '' } = (await client.send(topic, value, { messageType: MESSAGE_TYPE.transaction })) ?? {}
    await client.call('EndTransaction', EndTransactionRequest.encode({ topic: { name: topic }, transactionId, resolution: 1 }))
  }),
]
