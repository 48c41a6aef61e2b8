// SPDX-License-Identifier: Apache-2.0
// The sending half of a client's session: packet ids, unacknowledged messages, and retransmission after a reconnect.
import type { IPublishPacket, Packet } from 'mqtt-packet'
import { SimFailure } from '../world/world.ts'
import type { TestMessage } from './client-observer.ts'

const PACKET_ID_MAX = 65_535

export interface OutboundOptions {
  /** The maximum number of in-flight messages, if the server allows that many. */
  readonly window: number
  /** Uses the lowest free packet id instead of cycling, so that ids are reused immediately (Q5). */
  readonly reuseIds: boolean
}

export class ClientOutbound {
  readonly #client: string
  readonly #options: OutboundOptions
  /** Messages awaiting PUBACK or PUBREC, in order of first transmission. */
  readonly #publishes = new Map<number, TestMessage>()
  /** PUBREC received, PUBCOMP not, in order of PUBREC [MQTT-4.6.0-4]. */
  readonly #releases = new Map<number, TestMessage>()
  /** SUBSCRIBE and UNSUBSCRIBE requests in flight. */
  readonly #requests = new Set<number>()
  #lastId = 0
  #window: number

  constructor(client: string, options: OutboundOptions) {
    this.#client = client
    this.#options = options
    this.#window = options.window
  }

  /** Starts a connection, and returns the packets to retransmit. */
  begin(serverReceiveMaximum: number): { readonly packets: readonly Packet[]; readonly repeated: readonly TestMessage[] } {
    this.#requests.clear()
    this.#window = Math.min(this.#options.window, serverReceiveMaximum)
    const packets: Packet[] = []
    for (const [id, message] of this.#publishes) packets.push(publishPacket(message, id, true))
    for (const id of this.#releases.keys()) packets.push({ cmd: 'pubrel', messageId: id })
    return { packets, repeated: [...this.#publishes.values()] }
  }

  /** Discards the session, leaving the outcome of in-flight messages unknown. Returns those that had no response. */
  discard(): readonly TestMessage[] {
    const unanswered = [...this.#publishes.values()]
    this.#publishes.clear()
    this.#releases.clear()
    return unanswered
  }

  get hasRoom(): boolean {
    return this.inFlight < this.#window
  }

  get inFlight(): number {
    return this.#publishes.size + this.#releases.size
  }

  send(message: TestMessage): IPublishPacket {
    if (message.qos === 0) return publishPacket(message, undefined, false)
    const id = this.#freeId()
    this.#publishes.set(id, message)
    return publishPacket(message, id, false)
  }

  request(): number {
    const id = this.#freeId()
    this.#requests.add(id)
    return id
  }

  /** Handles SUBACK or UNSUBACK. */
  answered(id: number): void {
    if (!this.#requests.delete(id)) this.#violated('an answer to a request that is not under way', id)
  }

  acknowledged(id: number): TestMessage {
    const message = this.#publishes.get(id)
    if (message?.qos !== 1) this.#violated('PUBACK answers a QoS 1 message in flight', id)
    this.#publishes.delete(id)
    return message
  }

  /** Handles PUBREC. An error code ends the flow. */
  recorded(id: number, failed: boolean): TestMessage {
    const message = this.#publishes.get(id)
    if (message?.qos !== 2) this.#violated('PUBREC answers a QoS 2 message in flight', id)
    this.#publishes.delete(id)
    if (!failed) this.#releases.set(id, message)
    return message
  }

  completed(id: number): TestMessage {
    const message = this.#releases.get(id)
    if (message === undefined) this.#violated('PUBCOMP answers a PUBREL in flight', id)
    this.#releases.delete(id)
    return message
  }

  #freeId(): number {
    const start = this.#options.reuseIds ? 0 : this.#lastId
    for (let step = 1; step <= PACKET_ID_MAX; step++) {
      const id = ((start + step - 1) % PACKET_ID_MAX) + 1
      if (this.#publishes.has(id) || this.#releases.has(id) || this.#requests.has(id)) continue
      this.#lastId = id
      return id
    }
    throw new SimFailure(`client ${this.#client} has no free packet id`)
  }

  #violated(rule: string, id: number): never {
    throw new SimFailure(`server to ${this.#client}, packet id ${id}: ${rule}`)
  }
}

function publishPacket(message: TestMessage, messageId: number | undefined, dup: boolean): IPublishPacket {
  const { qos, retain, payload, delaySeconds, expirySeconds } = message
  const topic = delaySeconds === undefined ? message.topic : `$delayed/${delaySeconds}/${message.topic}`
  return {
    cmd: 'publish',
    qos,
    dup,
    retain,
    topic,
    payload,
    ...(messageId === undefined ? {} : { messageId }),
    ...(expirySeconds === undefined ? {} : { properties: { messageExpiryInterval: expirySeconds } }),
  }
}
