// SPDX-License-Identifier: Apache-2.0
// Clients that report a refusal instead of failing, and that read without consuming.
import { generate, type Packet, parser } from 'mqtt-packet'
import { FETCH } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { OFFSET_FETCH } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { type ClientProcess, KafkaConnection } from '../kafka/kafka-connection.ts'
import type { Endpoint } from '../port/connection.ts'
import type { SimNetwork } from '../port/network.ts'
import { AmqpClient, Disconnected } from '../queue/amqp-client.ts'
import type { World } from '../world/world.ts'
import { type Installation, PASSWORD, sleep } from './installation.ts'

const REPLY_MS = 10_000
/** A backlog has ended when nothing more arrives for this long. */
const QUIET_MS = 400
/** The idle timeout while expected messages are missing, because a busy node can delay any message. */
const MISSING_MS = 4_000
const POLL_MS = 50
const V5 = { protocolVersion: 5 }
const OFFSET_OUT_OF_RANGE = 1
const UNKNOWN_TOPIC = 3
/** access-refused, not-found, precondition-failed and not-allowed. */
const AMQP_REFUSALS = [403, 404, 406, 530]

/** Every payload of a backlog begins with a marker, such as <17>. */
export const markersIn = (bytes: Buffer | string): string[] => bytes.toString('latin1').match(/<\d+>/g) ?? []

const networkFor = ({ network }: Installation, username: string | undefined) =>
  ({
    connect: (port, callbacks) => network.connect(port, callbacks),
    login: username === undefined ? undefined : { username, password: PASSWORD, mayBeRefused: true },
  }) as SimNetwork

export class MqttProbe {
  readonly received: string[] = []
  readonly #installation: Installation
  #endpoint: Endpoint | undefined
  #answer: (packet?: Packet) => void = () => {}
  #isOpen = true
  #packetId = 0

  private constructor(installation: Installation) {
    this.#installation = installation
  }

  /** Undefined if the login is refused. With `clientId`, the session is persistent. */
  static async connect(installation: Installation, username: string | undefined, clientId?: string): Promise<MqttProbe | undefined> {
    const client = new MqttProbe(installation)
    const input = parser(V5).on('packet', (packet) => {
      if (packet.cmd === 'publish') client.received.push(...markersIn(packet.payload))
      else client.#answer(packet)
    })
    const login = username === undefined ? {} : { username, password: Buffer.from(PASSWORD) }
    const session = { clientId: clientId ?? 'probe', clean: !clientId, properties: { sessionExpiryInterval: clientId ? 86_400 : 0 } }
    const reply = await client.#call(() =>
      installation.network.connect(installation.ports.mqtt, {
        refused: () => client.close(),
        opened: (endpoint) => {
          client.#endpoint = endpoint
          endpoint.write(generate({ cmd: 'connect', protocolVersion: 5, keepalive: 0, ...session, ...login }))
          return { onData: (chunk) => void input.parse(chunk), onDrain() {}, onEnd: () => client.close(), onClose: () => client.close() }
        },
      }),
    )
    if (reply?.cmd === 'connack' && reply.reasonCode === 0) return client
    client.close()
    return undefined
  }

  async subscribe(topic: string): Promise<boolean> {
    const reply = await this.#send({ cmd: 'subscribe', messageId: ++this.#packetId, subscriptions: [{ topic, qos: 1 }] })
    return reply?.cmd === 'suback' && Number(reply.granted[0]) < 0x80
  }

  async publish(topic: string): Promise<boolean> {
    const reply = await this.#send({
      cmd: 'publish',
      messageId: ++this.#packetId,
      topic,
      payload: 'probe',
      qos: 1,
      dup: false,
      retain: false,
    })
    return reply?.cmd === 'puback' && (reply.reasonCode ?? 0) < 0x80
  }

  /** Acknowledges nothing, so the session keeps its backlog. */
  async readBacklog(expectedCount = 1): Promise<readonly string[]> {
    for (let quietMs = 0, count = 0; quietMs < (count < expectedCount ? MISSING_MS : QUIET_MS); count = this.received.length) {
      await sleep(this.#installation, POLL_MS)
      quietMs = this.received.length > count ? 0 : quietMs + POLL_MS
    }
    return this.received
  }

  close(): void {
    this.#isOpen = false
    this.#endpoint?.destroy()
    this.#answer()
  }

  #send(packet: Packet): Promise<Packet | undefined> {
    return this.#call(() => this.#endpoint?.write(generate(packet, V5)))
  }

  async #call(send: () => void): Promise<Packet | undefined> {
    if (!this.#isOpen) return undefined
    const timeout = this.#installation.world.schedule('client', undefined, REPLY_MS, () => this.close())
    const reply = await new Promise<Packet | undefined>((resolve) => {
      this.#answer = resolve
      send()
    })
    timeout.run = undefined
    return reply
  }
}

export class KafkaProbe {
  readonly #connection: KafkaConnection

  constructor(installation: Installation, username: string | undefined) {
    const process = { world: installation.world, network: networkFor(installation, username) } as ClientProcess
    this.#connection = new KafkaConnection(process, 'probe', installation.ports.kafka)
  }

  /** False once the broker has refused the login. */
  get isOpen(): boolean {
    return this.#connection.isOpen
  }

  async produce(name: string): Promise<boolean> {
    const topics = [{ name, partitions: [{ index: 0, records: sentBatch([{ value: Buffer.from('probe') }]) }] }]
    const reply = await this.#send({ api: PRODUCE, version: 11, body: { acks: -1, timeoutMs: 5_000, topics } })
    return reply?.topics[0]?.partitions[0]?.error === 0
  }

  /** Undefined if the fetch is refused. A topic that does not exist has no records. */
  async read(name: string, from: number, index = 0): Promise<readonly string[] | undefined> {
    const topics = [{ name, partitions: [{ index, offset: from, bytesMax: 1 << 22 }] }]
    const reply = await this.#send({ api: FETCH, version: 12, body: { waitMsMax: 0, bytesMin: 0, bytesMax: 1 << 22, topics } })
    const { error, firstOffset = 0, records } = reply?.topics[0]?.partitions[0] ?? {}
    if (error === OFFSET_OUT_OF_RANGE) return firstOffset > from ? await this.read(name, firstOffset, index) : []
    return error === 0 || error === UNKNOWN_TOPIC ? markersIn(records ?? '') : undefined
  }

  /** What a member of the group would get. Without an offset, it starts at the end. */
  async readAsGroup(groupId: string, name: string): Promise<readonly string[] | undefined> {
    const reply = await this.#send({ api: OFFSET_FETCH, version: 7, body: { groupId, topics: [{ name, partitions: [0] }] } })
    const offset = reply?.error === 0 ? reply.topics[0]?.partitions[0]?.offset : undefined
    return offset === undefined ? undefined : offset < 0 ? [] : await this.read(name, offset)
  }

  close(): void {
    this.#connection.close()
  }

  readonly #send: KafkaConnection['send'] = async (message) => (this.isOpen ? await this.#connection.send(message) : undefined)
}

/** Resolves with undefined if the broker refuses the login or anything that `work` does. Unacknowledged messages return to their queues. */
export async function withAmqp<T>(installation: Installation, username: string | undefined, work: (probe: AmqpProbe) => Promise<T>) {
  const client = new AmqpClient(installation.world as World, 'probe', AMQP_REFUSALS)
  const timeout = installation.world.schedule('client', undefined, 2 * REPLY_MS, () => client.drop('reset', 'timed out'))
  try {
    await client.open(networkFor(installation, username), installation.ports.amqp)
    const result = await work(new AmqpProbe(client))
    await client.closeChannel()
    return result
  } catch (error) {
    if (error instanceof Disconnected) return undefined
    throw error
  } finally {
    timeout.run = undefined
    client.drop('reset')
  }
}

class AmqpProbe {
  readonly #client: AmqpClient

  constructor(client: AmqpClient) {
    this.#client = client
  }

  async publish(exchange: string, routingKey: string, body: string): Promise<boolean> {
    let isConfirmed: boolean | undefined
    this.#client.onConfirm = ({ name }) => (isConfirmed = name === 'basic.ack')
    await this.#client.call({ name: 'confirm.select', nowait: false })
    this.#client.publish(exchange, routingKey, { properties: Buffer.of(0x10, 0, 2), body: Buffer.from(body) })
    await this.#client.until(() => isConfirmed !== undefined)
    return isConfirmed === true
  }

  /** Reads the whole queue. Messages with a marker stay in it, and the others are acknowledged or rejected. */
  async read(queue: string, others: 'ack' | 'reject' = 'ack'): Promise<readonly string[]> {
    const bodies: string[] = []
    this.#client.onMessage = ({ deliveryTag }, { body }) => {
      bodies.push(body.toString('latin1'))
      if (markersIn(body).length > 0) return
      this.#client.send(
        others === 'ack' ? { name: 'basic.ack', deliveryTag, multiple: false } : { name: 'basic.reject', deliveryTag, requeue: false },
      )
    }
    while ((await this.#client.call({ name: 'basic.get', ticket: 0, queue, noAck: false })).name === 'basic.get-ok');
    return bodies
  }
}
