// SPDX-License-Identifier: Apache-2.0
// The reference broker's state: one plain value, stored as a whole.
import type { IConnectPacket, IPublishPacket } from 'mqtt-packet'
import { matches } from '#base/topic-filter'
import type { Qos } from '../client/client-observer.ts'

export interface StoredMessage {
  readonly topic: string
  readonly qos: Qos
  readonly retain: boolean
  readonly payload: string
  /** Absent for a message that never expires. */
  /** The offset in the history. Set only in a replay. */
  readonly offset?: number
  readonly expiry?: { readonly endsMs: number; readonly seconds: number }
}

/** The message's expiry, counted from now. */
export function expiryOf({ properties }: IPublishPacket, nowMs: number, unitMs: number): Pick<StoredMessage, 'expiry'> {
  const seconds = properties?.messageExpiryInterval
  return seconds === undefined ? {} : { expiry: { endsMs: nowMs + seconds * unitMs, seconds } }
}

export const isOver = ({ expiry }: StoredMessage, nowMs: number): boolean => expiry !== undefined && expiry.endsMs <= nowMs

export interface StoredWill extends StoredMessage {
  readonly delaySeconds: number
}

/** A QoS 1 or 2 message on its way to the client, in order of sending. */
export interface Flight {
  readonly id: number
  readonly message: StoredMessage
  /** PUBREC was received. */
  released: boolean
}

export interface StoredSession {
  readonly id: string
  readonly subscriptions: { readonly filter: string; qos: Qos }[]
  /** QoS 1 and 2 messages that have not been sent. */
  readonly queue: StoredMessage[]
  flights: Flight[]
  /** QoS 2 ids of the client, not yet released. */
  received: number[]
  lastId: number
  expirySeconds: number
  /** The maximum number of in-flight messages. */
  window: number
  connected: boolean
  offlineSinceMs: number
  will: StoredWill | undefined
}

/** A delayed message. */
export interface StoredDelayed {
  readonly dueMs: number
  readonly message: StoredMessage
}

export interface BrokerState {
  sessions: StoredSession[]
  retained: StoredMessage[]
  delayed: StoredDelayed[]
}

const EXPIRY_NEVER_SECONDS = 0xffffffff
const WINDOW_DEFAULT = 20

export function newSession(id: string): StoredSession {
  return {
    id,
    subscriptions: [],
    queue: [],
    flights: [],
    received: [],
    lastId: 0,
    expirySeconds: 0,
    window: WINDOW_DEFAULT,
    connected: false,
    offlineSinceMs: 0,
    will: undefined,
  }
}

/** Applies the settings of a CONNECT to the session. */
export function attach(session: StoredSession, packet: IConnectPacket): void {
  const { properties, will } = packet
  const v4Expiry = packet.clean === true ? 0 : EXPIRY_NEVER_SECONDS
  session.expirySeconds = packet.protocolVersion === 5 ? (properties?.sessionExpiryInterval ?? 0) : v4Expiry
  session.window = properties?.receiveMaximum ?? WINDOW_DEFAULT
  session.connected = true
  session.will =
    will === undefined
      ? undefined
      : {
          topic: will.topic,
          qos: will.qos ?? 0,
          retain: will.retain ?? false,
          payload: will.payload.toString(),
          delaySeconds: will.properties?.willDelayInterval ?? 0,
        }
}

export function hasExpired(session: StoredSession, nowMs: number): boolean {
  if (session.connected || session.expirySeconds === EXPIRY_NEVER_SECONDS) return false
  return nowMs >= session.offlineSinceMs + session.expirySeconds * 1000
}

/** The highest QoS of the matching subscriptions; undefined when none matches. */
export function qosFor(session: StoredSession, topic: string): Qos | undefined {
  let highest: Qos | undefined
  for (const { filter, qos } of session.subscriptions) {
    if ((highest === undefined || qos > highest) && matches(filter, topic)) highest = qos
  }
  return highest
}

/** Moves the next queued message into flight; undefined when there is none or the window is full. */
export function nextFlight(session: StoredSession): Flight | undefined {
  const message = session.queue[0]
  if (message === undefined || session.flights.length >= session.window) return undefined
  session.queue.shift()
  do session.lastId = (session.lastId % 65_535) + 1
  while (session.flights.some(({ id }) => id === session.lastId))
  const flight: Flight = { id: session.lastId, message, released: false }
  session.flights.push(flight)
  return flight
}

export function publishPacket(message: StoredMessage, messageId: number | undefined, dup: boolean, nowMs: number): IPublishPacket {
  const { topic, qos, retain, payload, expiry, offset } = message
  const packet: IPublishPacket = { cmd: 'publish', topic, qos, retain, payload, dup, ...(messageId === undefined ? {} : { messageId }) }
  if (expiry !== undefined)
    packet.properties = { messageExpiryInterval: Math.min(expiry.seconds, Math.max(0, Math.ceil((expiry.endsMs - nowMs) / 1000))) }
  if (offset !== undefined) packet.properties = { ...packet.properties, userProperties: { offset: String(offset) } }
  return packet
}

/** Aliases of topics, in both directions. They belong to a connection. */
export interface Aliases {
  readonly inbound: Map<number, string>
  readonly outbound: Map<string, number>
  outboundMax: number
}

export const newAliases = (): Aliases => ({ inbound: new Map(), outbound: new Map(), outboundMax: 0 })

/** Resolves the topic of a client's PUBLISH. */
export function topicOf({ topic, properties }: IPublishPacket, { inbound }: Aliases, keepsFirst: boolean): string {
  const alias = properties?.topicAlias
  if (alias === undefined) return topic
  if (topic !== '' && !(keepsFirst && inbound.has(alias))) inbound.set(alias, topic)
  return topic === '' ? (inbound.get(alias) ?? '') : topic
}

/** Replaces the topic with its alias, or assigns an alias if one is free. */
export function aliased(packet: IPublishPacket, { outbound, outboundMax }: Aliases): IPublishPacket {
  const known = outbound.get(packet.topic)
  if (known === undefined && outbound.size >= outboundMax) return packet
  const topicAlias = known ?? outbound.size + 1
  outbound.set(packet.topic, topicAlias)
  return { ...packet, topic: known === undefined ? packet.topic : '', properties: { ...packet.properties, topicAlias } }
}
