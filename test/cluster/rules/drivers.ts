// SPDX-License-Identifier: Apache-2.0
// A minimal client for each protocol. `DRIVERS` follows the node's own list, so a protocol without a driver fails every test here.
import assert from 'node:assert/strict'
import { promisify } from 'node:util'
import type { ConfirmChannel, Options } from 'amqplib'
import type { ProtocolFactory } from '#broker'
import { amqpProtocol, kafkaProtocol, mqttProtocol, rocketmqProtocol } from '#protocol'
import { PROTOCOLS } from '../../../roles/compose/messaging.ts'
import { swapSeparators } from '../../../src/protocol/amqp/topic/names.ts'
import { FETCH } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { OFFSET_COMMIT } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/protocol/kafka/security/sasl.ts'
import { messagesIn, sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { connectAmqp, openChannel } from '../amqp/amqp-nodes.ts'
import { until } from '../eventually.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { type ConnectOptions, RawClient } from '../raw-client.ts'
import { messageOf, RocketmqWireClient, withToken } from '../rocketmq/wire-client.ts'
import { type Login, type MatrixNode, uniqueName } from './matrix-node.ts'

export interface Reader {
  /** Grows as messages arrive. */
  readonly values: readonly string[]
  /** Call it once another reader has a message. Resolves when this one has it too, or will not get it. */
  settle(value: string): Promise<unknown>
}

export interface Publisher {
  /** Resolves on the acknowledgement, and rejects on a refusal. */
  publish(topic: string, value: string): Promise<void>
}

/** Every method rejects if the broker refuses. */
export interface Client extends Publisher {
  subscribe(topic: string): Promise<Reader>
  /** Uses a consumer group, or the protocol's equivalent. */
  join(group: string, topic: string): Promise<unknown>
  isClosed(): boolean
  close(): void
}

export interface EntryPoint {
  readonly name: string
  /** The value of `protocol` in metrics, if it is not the name. */
  readonly label?: string
  /** For an entry point whose topics must exist before use. */
  createTopic?(node: MatrixNode, name: string): Promise<unknown>
  connect(node: MatrixNode, login: Login): Promise<Publisher>
}

/** What a driver needs of a node. */
export interface DriverNode extends Pick<MatrixNode, 'scope' | 'process' | 'ports'> {
  readonly api: Pick<MatrixNode['api'], 'ask'>
}

export interface Driver extends EntryPoint {
  /** Matches the protocol's refusal for lack of permission. */
  readonly denial: RegExp
  /** Each call has its own credentials, so the connection outlives a token. */
  readonly authenticatesCalls?: boolean
  /** What an ACL rule must name to allow `join`. */
  groupResource(group: string, topic: string): string
  createTopic?(node: DriverNode, name: string): Promise<unknown>
  connect(node: DriverNode, login: Login): Promise<Client>
}

const POLL_MS = 60_000
export const HOUR_MS = 3_600_000

/** Keeps a long poll waiting until one fails. */
export async function polling(poll: (waitMs: number) => Promise<readonly string[]>): Promise<Reader> {
  const values = [...(await poll(0))]
  let hasEnded = false
  const run = async (): Promise<void> => {
    for (;;) values.push(...(await poll(POLL_MS)))
  }
  run().catch(() => {
    hasEnded = true
  })
  return { values, settle: (value) => until(() => hasEnded || values.includes(value)) }
}

export const MQTT = {
  name: 'mqtt',
  denial: /reason 135/,
  groupResource: (group, topic) => `$share/${group}/${topic}`,
  async connect(node, { username, password, clientId = uniqueName('client') }, options: ConnectOptions = {}) {
    const raw = await RawClient.open(node.process.port, 5)
    const values: string[] = []
    raw.onPacket = (packet) => packet.cmd === 'publish' && values.push(String(packet.payload)) > 0
    const connack = await raw.handshake(clientId, { username, password: Buffer.from(password), ...options })
    assert.equal(connack.reasonCode, 0, 'login refused')
    const reader: Reader = { values, settle: () => raw.drain() }
    const subscribe = async (topic: string, userProperties?: Record<string, string>): Promise<Reader> => {
      raw.send({
        cmd: 'subscribe',
        messageId: 1,
        subscriptions: [{ topic, qos: 1 }],
        ...(userProperties && { properties: { userProperties } }),
      })
      const [reason] = (await raw.next('suback')).granted
      assert.equal(reason, 1, `reason ${reason}`)
      return reader
    }
    return {
      raw,
      reader,
      subscribe,
      async publish(topic: string, payload: string) {
        raw.send({ cmd: 'publish', messageId: 2, topic, payload, qos: 1, dup: false, retain: false })
        const { reasonCode = 0 } = await raw.next('puback')
        assert.ok(reasonCode < 0x80, `reason ${reasonCode}`)
      },
      join: (group: string, topic: string) => subscribe(`$share/${group}/${topic}`),
      isClosed: () => raw.closed,
      close: () => raw.destroy(),
    }
  },
} satisfies Driver

function onlyPartition<P extends { readonly error: number }>({
  topics,
}: {
  readonly topics: readonly { readonly partitions: readonly P[] }[]
}): P {
  const partition = topics[0]?.partitions[0]
  assert.ok(partition?.error === 0, `error ${partition?.error}`)
  return partition
}

export const KAFKA = {
  name: 'kafka',
  denial: /error (29|30)/,
  groupResource: (group) => `$kafka/group/${group}`,
  createTopic: (node, name) => node.api.ask('POST', '/kafka/topics', { name, partitions: 1 }),
  async connect(node, { username, password, clientId = uniqueName('client') }) {
    const wire = Object.assign(await WireClient.connect(node.scope, node.ports.kafka), { clientId })
    await wire.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    const { error } = await wire.call(SASL_AUTHENTICATE, { message: Buffer.from(`\0${username}\0${password}`) })
    assert.equal(error, 0, 'login refused')
    return {
      wire,
      async publish(name: string, value: string) {
        const topics = [{ name, partitions: [{ index: 0, records: sentBatch([value]) }] }]
        onlyPartition(await wire.call(PRODUCE, { acks: -1, timeoutMs: POLL_MS, topics }, 9))
      },
      subscribe(name: string) {
        const partition = { index: 0, offset: 0, bytesMax: 1 << 20 }
        return polling(async (waitMsMax) => {
          const request = { waitMsMax, bytesMin: 1, bytesMax: 1 << 20, topics: [{ name, partitions: [partition] }] }
          const messages = messagesIn(onlyPartition(await wire.call(FETCH, request, 12)).records)
          for (const { offset } of messages) partition.offset = offset + 1
          return messages.map(({ value }) => value ?? '')
        })
      },
      async join(groupId: string, name: string) {
        const topics = [{ name, partitions: [{ index: 0, offset: 0, metadata: '' }] }]
        onlyPartition(await wire.call(OFFSET_COMMIT, { groupId, generation: -1, memberId: '', topics }))
      },
      isClosed: () => wire.socket.destroyed,
      close: () => void wire.socket.destroy(),
    }
  },
} satisfies Driver

/** A refusal closes its channel, so each operation gets a new one. Rejects with the reason for which the channel was closed. */
async function onChannel<T>(channel: ConfirmChannel, operation: () => Promise<T>): Promise<T> {
  return await Promise.race([new Promise<never>((_, reject) => channel.on('error', reject)), operation()])
}

export const AMQP = {
  name: 'amqp',
  denial: /ACCESS.REFUSED/,
  groupResource: (group) => `$amqp/+/+/${group}`,
  async connect(node, { username, password, clientId = uniqueName('client') }) {
    const url = `amqp://${username}:${encodeURIComponent(password)}@127.0.0.1:${node.ports.amqp}`
    const connection = await connectAmqp({ url }, clientId).catch(({ message }: Error) =>
      assert.fail(message.includes('ACCESS_REFUSED') ? 'login refused' : message),
    )
    let isClosed = false
    connection.on('close', () => {
      isClosed = true
    })
    const open = (): Promise<ConfirmChannel> => openChannel(connection)
    const send = async (exchange: string, key: string, value: string, options: Options.Publish = {}): Promise<void> => {
      const channel = await open()
      await onChannel(
        channel,
        promisify(
          (done: (error: unknown) => void) =>
            void channel.publish(exchange, key, Buffer.from(value), { persistent: true, ...options }, done),
        ),
      )
    }
    const subscribe = async (topic: string, { exchange = 'amq.topic', exclusive = false } = {}): Promise<Reader> => {
      const channel = await open()
      const { queue } = await channel.assertQueue(uniqueName('queue'), { exclusive })
      const values: string[] = []
      await channel.bindQueue(queue, exchange, swapSeparators(topic))
      await channel.consume(queue, (message) => message && values.push(String(message.content)), { noAck: true })
      return { values, settle: () => Promise.allSettled([open().then((other) => other.checkQueue(queue))]) }
    }
    return {
      open,
      send,
      subscribe,
      publish: (topic: string, value: string) => send('amq.topic', swapSeparators(topic), value),
      async join(queue: string) {
        await node.api.ask('POST', '/amqp/queues', { name: queue })
        await (await open()).get(queue)
      },
      isClosed: () => isClosed,
      close: () => void connection.close().catch(() => {}),
    }
  },
} satisfies Driver

export const ROCKETMQ = {
  name: 'rocketmq',
  denial: /the ACL/,
  authenticatesCalls: true,
  groupResource: (group) => `$rocketmq/group/${group}`,
  async connect(node, { username, password, clientId = uniqueName('client') }) {
    const wire = new RocketmqWireClient(node.scope, `127.0.0.1:${node.ports.rocketmq}`)
    const headers = { ...withToken(username, password), 'x-mq-client-id': clientId }
    const call = async (method: string, request: Buffer): Promise<void> => {
      const { message } = await wire.status(method, request, headers)
      assert.equal(message, 'OK', message)
    }
    await call('Heartbeat', Buffer.alloc(0)).catch((error: unknown) => {
      wire.session.destroy()
      throw error
    })
    const receive = (group: string, topic: string, waitMs = 0) => wire.receive({ group, topic, waitMs }, 32, HOUR_MS, headers)
    const send = async (...message: Parameters<typeof messageOf>) => {
      const { status, entries } = await wire.send([messageOf(...message)], headers)
      assert.equal(status.message, 'OK', status.message)
      return entries[0]
    }
    return {
      call,
      send,
      receive,
      publish: async (topic: string, value: string) => void (await send(topic, value)),
      subscribe(topic: string) {
        const group = uniqueName('group')
        return polling(async (waitMs) => (await receive(group, topic, waitMs)).map(({ body }) => String(body)))
      },
      join: receive,
      isClosed: () => wire.session.destroyed,
      close: () => wire.session.destroy(),
    }
  },
} satisfies Driver

const BY_PROTOCOL = new Map<ProtocolFactory, Driver>([
  [mqttProtocol, MQTT],
  [kafkaProtocol, KAFKA],
  [amqpProtocol, AMQP],
  [rocketmqProtocol, ROCKETMQ],
])

export const DRIVERS: readonly Driver[] = PROTOCOLS.map(
  (protocol) => BY_PROTOCOL.get(protocol) ?? assert.fail(`${protocol.name} has no driver`),
)
