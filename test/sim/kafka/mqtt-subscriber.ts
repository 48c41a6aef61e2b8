// SPDX-License-Identifier: Apache-2.0
// An MQTT client with a persistent session, which receives the output topic, and a shared input topic, at QoS 1 and moves between brokers.
import type { Packet } from 'mqtt-packet'
import { ClientConnection } from '../client/client-connection.ts'
import { type ClientContext, pause } from './kafka-client.ts'
import { KafkaViolation, nameOf, type SentRecord } from './kafka-ledger.ts'

const NAME = 'mqtt-subscriber'
const RECONNECT_MS = 500
const CONNECT = { cmd: 'connect', protocolId: 'MQTT', protocolVersion: 5, clientId: NAME, clean: false, keepalive: 10 } as const

export class MqttSubscriber {
  readonly received = new Set<SentRecord>()
  readonly #context: ClientContext
  /** The highest offset received, by partition. */
  readonly #highest = new Map<string, number>()
  #connection: ClientConnection | undefined
  #isSubscribed = false

  constructor(context: ClientContext) {
    this.#context = context
  }

  get isSubscribed(): boolean {
    return this.#isSubscribed
  }

  /** Drops the current connection, if any. */
  connect(): void {
    const { world, network, random, cluster } = this.#context
    const options = { client: NAME, port: cluster.portFor(NAME), version: 5, keepAliveMs: CONNECT.keepalive * 1000 } as const
    const connection: ClientConnection = new ClientConnection(world, network, random, options, {
      opened: () => connection.send({ ...CONNECT, properties: { sessionExpiryInterval: 86_400 } }),
      packet: (packet) => this.#onPacket(connection, packet),
      lost: () => void pause(this.#context, RECONNECT_MS).then(() => this.#connection === connection && this.connect()),
    })
    this.#connection?.drop('reset')
    this.#connection = connection
  }

  /** The offsets after the backup are used again. */
  onRestore(): void {
    this.#highest.clear()
    this.connect()
  }

  #onPacket(connection: ClientConnection, packet: Packet): void {
    const topics = this.#context.configuration.hasSharedPartitions === true ? ['output', 'input'] : ['output']
    if (packet.cmd === 'connack' && !this.#isSubscribed)
      connection.send({ cmd: 'subscribe', messageId: 1, subscriptions: topics.map((topic) => ({ topic, qos: 1 })) })
    if (packet.cmd === 'suback') this.#isSubscribed = packet.granted.every((qos) => qos === 1)
    if (packet.cmd !== 'publish') return
    const index = Number(packet.properties?.userProperties?.['kafka.partition'])
    const offset = Number(packet.properties?.userProperties?.['kafka.offset'])
    const partition = { topic: packet.topic === 'input' ? 'input' : 'output', index } as const
    const record = this.#context.ledger.receive(NAME, partition, offset, packet.payload.toString())
    connection.send({ cmd: 'puback', messageId: packet.messageId ?? 0 })
    if (this.received.has(record)) return
    if (offset < (this.#highest.get(nameOf(partition)) ?? 0))
      throw new KafkaViolation('order', `${NAME} got ${nameOf(partition)}@${offset} late`)
    this.#highest.set(nameOf(partition), offset)
    this.received.add(record)
  }
}
