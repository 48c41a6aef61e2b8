// SPDX-License-Identifier: Apache-2.0
// The sending half of a bridge's MQTT session. It outlives connections, so a message that is written again after a reconnect keeps its
// packet id, or is skipped if the remote broker has already acknowledged it.
import type { IPublishPacket, Packet } from 'mqtt-packet'
import { Sleeper } from '#base/async/sleep'
import { BoundedMap } from '#base/collection/bounded-map'
import type { Clock } from '#base/port/clock'
import { REFUSED_FROM, type RemoteConnection } from '../source/mqtt/remote-connection.ts'

export const WINDOW_MAX = 100
/** Enough for a full window beside the QoS 2 messages that an earlier connection left unanswered. */
export const PACKET_IDS = 2 * WINDOW_MAX
/** A connection is closed after this long without an acknowledgement. */
const ACK_MS_MAX = 120_000
/** Limits the messages of failed writes that never come again, such as dead letters. */
const FLIGHTS_MAX = 10_000
const QUOTA_EXCEEDED = 0x97

export interface OutgoingMessage {
  /** Deduplication key, stable across retries. Undefined for a message that is never retried. */
  readonly id: string | undefined
  readonly packet: Omit<IPublishPacket, 'cmd' | 'dup' | 'messageId'>
}

/** A connection, with the limits of its remote broker. */
export interface Outlet {
  readonly connection: Pick<RemoteConnection, 'isOpen' | 'encode' | 'send' | 'finish'>
  readonly window: number
  readonly packetBytesMax: number
  /** Called when a message is sent for the first time. */
  sent(packet: OutgoingMessage['packet']): void
}

interface Flight {
  readonly id: string | undefined
  readonly packetId: number
  readonly qos: number
  /** 'releasing': the remote broker has the message, and its packet id awaits PUBCOMP. */
  stage: 'sent' | 'releasing' | 'done'
  refusal?: string
}

export class Outbox {
  readonly #clock: Clock
  readonly #changes: Sleeper
  /** By message id, until a write has reported the outcome. */
  readonly #flights = new BoundedMap<string | undefined, Flight>(FLIGHTS_MAX)
  /** By packet id, oldest first. */
  readonly #unfinished = new Map<number, Flight>()
  /** The unfinished flights that await an answer on this connection. */
  readonly #active = new Set<Flight>()
  #outlet: Outlet | undefined
  #lastPacketId = 0
  #isCongested = false
  #progressMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#changes = new Sleeper(clock)
  }

  get wasAttached(): boolean {
    return this.#outlet !== undefined
  }

  /** Continues the session on a new connection. */
  attach(outlet: Outlet): void {
    this.#outlet = outlet
    this.#isCongested = false
    this.#active.clear()
    let excess = this.#unfinished.size - WINDOW_MAX
    for (const flight of this.#unfinished.values()) {
      if (flight.stage === 'sent' && (flight.qos === 1 || flight.id === undefined || excess-- > 0)) this.#flights.delete(flight.id)
      else if (flight.stage === 'sent') continue
      if (flight.qos === 1) this.#unfinished.delete(flight.packetId)
      else this.#release(flight)
    }
  }

  /**
   * Frees the packet ids that a previous owner of the bridge may have left open. The remote broker would take a new QoS 2 message with
   * such an id for a duplicate, and drop it.
   */
  releaseAll(): void {
    for (let messageId = 1; messageId <= PACKET_IDS; messageId++) this.#outlet?.connection.send({ cmd: 'pubrel', messageId })
  }

  /** Resolves with each message's refusal, if any, or with undefined if the connection ended first. Calls must not overlap. */
  async publish(messages: readonly OutgoingMessage[]): Promise<readonly (string | undefined)[] | undefined> {
    const outlet = this.#outlet as Outlet
    const flights: Flight[] = []
    this.#progressMs = this.#clock.monotonic()
    for (const message of messages) {
      const known = this.#flights.get(message.id)
      if (known !== undefined && known.stage !== 'sent') {
        flights.push(known)
        continue
      }
      while (outlet.connection.isOpen && (this.#isCongested || this.#active.size >= outlet.window)) await this.#awaitChange(outlet)
      if (!outlet.connection.isOpen) return undefined
      flights.push(this.#send(outlet, message, known))
    }
    while (flights.some(({ stage }) => stage === 'sent')) {
      if (!outlet.connection.isOpen) return undefined
      await this.#awaitChange(outlet)
    }
    for (const { id } of flights) this.#flights.delete(id)
    return flights.map(({ refusal }) => refusal)
  }

  answered(packet: Packet): void {
    if (packet.cmd !== 'puback' && packet.cmd !== 'pubrec' && packet.cmd !== 'pubcomp') return
    const { cmd, messageId = 0, reasonCode = 0, properties } = packet
    const flight = this.#unfinished.get(messageId)
    if (flight === undefined || (cmd === 'pubcomp') !== (flight.stage === 'releasing')) return
    if (reasonCode === QUOTA_EXCEEDED) {
      this.#flights.delete(flight.id)
      this.#unfinished.delete(messageId)
      this.#outlet?.connection.finish('retry', 'a quota of the remote broker is exceeded')
      return
    }
    const isRefused = cmd !== 'pubcomp' && reasonCode >= REFUSED_FROM
    if (isRefused) flight.refusal = `${properties?.reasonString ?? 'the remote broker refuses the message'} (code ${reasonCode})`
    if (cmd === 'pubrec' && !isRefused) this.#release(flight)
    else {
      flight.stage = 'done'
      this.#unfinished.delete(messageId)
      this.#active.delete(flight)
    }
    this.wake()
  }

  drained(): void {
    this.#isCongested = false
    this.wake()
  }

  /** Call it when the connection has ended. */
  wake(): void {
    this.#progressMs = this.#clock.monotonic()
    this.#changes.wake()
  }

  #send(outlet: Outlet, { id, packet }: OutgoingMessage, known: Flight | undefined): Flight {
    const { connection, packetBytesMax } = outlet
    const flight = known ?? { id, packetId: this.#freePacketId(), qos: packet.qos, stage: 'done' }
    const bytes = connection.encode({ ...packet, cmd: 'publish', dup: known !== undefined, messageId: flight.packetId })
    if (id !== undefined) this.#flights.set(id, flight)
    if (known === undefined && bytes.length > packetBytesMax) {
      flight.refusal = `a packet of ${bytes.length} bytes exceeds the limit of ${packetBytesMax}`
      return flight
    }
    if (flight.qos > 0) {
      flight.stage = 'sent'
      this.#unfinished.set(flight.packetId, flight)
      this.#active.add(flight)
    }
    if (known === undefined) outlet.sent(packet)
    this.#isCongested = !connection.send(bytes)
    return flight
  }

  #release(flight: Flight): void {
    flight.stage = 'releasing'
    this.#active.add(flight)
    this.#outlet?.connection.send({ cmd: 'pubrel', messageId: flight.packetId })
  }

  #freePacketId(): number {
    do this.#lastPacketId = (this.#lastPacketId % PACKET_IDS) + 1
    while (this.#unfinished.has(this.#lastPacketId))
    return this.#lastPacketId
  }

  async #awaitChange({ connection }: Outlet): Promise<void> {
    const leftMs = this.#progressMs + ACK_MS_MAX - this.#clock.monotonic()
    if (leftMs > 0) await this.#changes.sleep(leftMs)
    else connection.finish('retry', 'the remote broker does not acknowledge messages')
  }
}
