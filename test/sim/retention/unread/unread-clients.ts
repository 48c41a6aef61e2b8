// SPDX-License-Identifier: Apache-2.0
// MQTT clients that reconnect until they are told otherwise. Unlike the strict client, a publisher accepts refusals.
import type { IPublishPacket, Packet } from 'mqtt-packet'
import { ClientConnection } from '../../client/client-connection.ts'
import type { BrokerCluster } from '../../cluster/broker/broker-cluster.ts'
import type { SimRandom } from '../../world/random.ts'
import { type Claim, numberOf, type SentMessage, type UnreadLedger } from './unread-ledger.ts'

const RECONNECT_MS = 300
const FIRST_ERROR_CODE = 0x80
const QUOTA_EXCEEDED = 0x97
const WINDOW = 8
const PACKET_IDS = 0xffff
const EXPIRY_SECONDS = 86_400

export interface ClientContext {
  readonly cluster: BrokerCluster
  readonly random: SimRandom
  readonly ledger: UnreadLedger
}

abstract class ReconnectingClient {
  protected readonly context: ClientContext
  /** Set once the server has accepted it. */
  protected connection: ClientConnection | undefined
  #attempt: ClientConnection | undefined
  readonly #id: string

  /** Without an id, each connection has a clean session. */
  constructor(context: ClientContext, id: string) {
    this.context = context
    this.#id = id
    this.repeat(RECONNECT_MS, () => {
      if (this.#attempt === undefined && this.wantsConnection) this.#connect()
    })
  }

  protected abstract get wantsConnection(): boolean
  protected abstract onPacket(packet: Packet, connection: ClientConnection): void

  protected repeat(everyMs: number, act: () => void): void {
    const { cluster, random } = this.context
    cluster.world.schedule('client', undefined, everyMs * (0.5 + random.fraction()), () => {
      act()
      this.repeat(everyMs, act)
    })
  }

  protected disconnect(): void {
    this.#attempt?.drop('reset')
    this.#attempt = this.connection = undefined
  }

  #connect(): void {
    const { cluster, random } = this.context
    const [clientId, client] = [this.#id, this.#id || 'publisher']
    const properties = clientId === '' ? {} : { sessionExpiryInterval: EXPIRY_SECONDS, receiveMaximum: WINDOW }
    const options = { client, port: cluster.portFor(client), version: 5, keepAliveMs: 4_000 } as const
    const connection: ClientConnection = new ClientConnection(cluster.world, cluster.network, random, options, {
      opened: () => connection.send({ cmd: 'connect', protocolVersion: 5, clientId, clean: clientId === '', keepalive: 0, properties }),
      packet: (packet) => {
        if (packet.cmd === 'connack' && packet.reasonCode === 0) this.connection = connection
        if (this.connection === connection) this.onPacket(packet, connection)
      },
      lost: () => this.disconnect(),
    })
    this.#attempt = connection
  }
}

export class Publisher extends ReconnectingClient {
  readonly topic: string
  isActive = false
  acknowledgedBytes = 0
  refusals = 0
  readonly #bytes: number
  readonly #pending = new Map<number, SentMessage>()

  constructor(context: ClientContext, topic: string, bytes: number, everyMs: number) {
    super(context, '')
    this.topic = topic
    this.#bytes = bytes
    this.repeat(everyMs, () => this.#publish())
  }

  /** Whether no answer is outstanding. */
  get isIdle(): boolean {
    return this.connection === undefined || this.#pending.size === 0
  }

  protected get wantsConnection(): boolean {
    return this.isActive
  }

  protected onPacket(packet: Packet): void {
    if (packet.cmd === 'connack') this.#pending.clear()
    if (packet.cmd !== 'puback') return
    const { messageId = 0, reasonCode = 0 } = packet
    const message = this.#pending.get(messageId) as SentMessage
    this.#pending.delete(messageId)
    if (reasonCode < FIRST_ERROR_CODE) {
      message.outcome = 'acknowledged'
      this.acknowledgedBytes += this.#bytes
    } else if (reasonCode === QUOTA_EXCEEDED) {
      message.outcome = 'refused'
      // Faults can delay the creation of a topic's own log, which refuses its first messages too.
      if (this.acknowledgedBytes > 0) this.refusals++
    }
  }

  #publish(): void {
    if (!this.isActive || this.connection === undefined || this.#pending.size === WINDOW) return
    const { message, payload } = this.context.ledger.send(this.topic, this.#bytes)
    const messageId = 1 + (numberOf(payload) % PACKET_IDS)
    this.#pending.set(messageId, message)
    this.connection.send({ cmd: 'publish', topic: this.topic, payload, qos: 1, messageId, dup: false, retain: false })
  }
}

/** A 'stuck' reader is connected and acknowledges nothing. */
export type Pace = 'offline' | 'stuck' | 'slow' | 'fast'

const PROCESSING_MS = { slow: 4_000, fast: 0 }

/** A persistent session. A message counts as processed only when it is acknowledged, so those in flight must come again. */
export class Subscriber extends ReconnectingClient {
  readonly id: string
  /** Undefined until the subscription is acknowledged. */
  claim: Claim | undefined
  readonly #subscription: string
  readonly #filter: string
  #pace: Pace = 'offline'
  #subscribes = false
  #received: IPublishPacket[] = []

  /** `filter` selects the published messages that reach the subscription. */
  constructor(context: ClientContext, id: string, subscription: string, filter = subscription) {
    super(context, id)
    this.id = id
    this.#subscription = subscription
    this.#filter = filter
  }

  /** Connects for as long as that takes, whatever its pace. */
  subscribe(): void {
    this.#subscribes = true
  }

  setPace(pace: Pace): void {
    if (pace !== this.#pace) this.disconnect()
    this.#pace = pace
  }

  protected get wantsConnection(): boolean {
    return this.claim === undefined ? this.#subscribes : this.#pace !== 'offline'
  }

  protected onPacket(packet: Packet, connection: ClientConnection): void {
    if (packet.cmd === 'connack') this.#received = []
    if (packet.cmd === 'connack' && this.claim === undefined)
      connection.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: this.#subscription, qos: 1 }] })
    if (packet.cmd === 'suback') {
      if (packet.granted[0] === 1)
        this.claim = { reader: this.id, filter: this.#filter, from: this.context.ledger.count, processed: new Set() }
      this.disconnect()
    }
    if (packet.cmd !== 'publish' || this.#pace === 'offline' || this.#pace === 'stuck') return
    this.#received.push(packet)
    // Events of the same time run in any order.
    this.context.cluster.world.schedule('client', undefined, PROCESSING_MS[this.#pace], () => {
      if (this.connection !== connection) return
      const { messageId = 0, payload } = this.#received.shift() as IPublishPacket
      this.claim?.processed.add(numberOf(payload.toString()))
      connection.send({ cmd: 'puback', messageId })
    })
  }
}
