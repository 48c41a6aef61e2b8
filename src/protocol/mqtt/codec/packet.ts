// SPDX-License-Identifier: Apache-2.0
// Decoded client packets, and the interface of their handler.
import type { ExpirySeconds, Will } from '#contract/record/session'
import type { ProtocolViolation } from './violation.ts'

/** Protocol levels: MQTT 3.1, 3.1.1 and 5.0. */
export type ProtocolVersion = 3 | 4 | 5

/** Packet types (MQTT 5 section 2.1.2). */
export const PACKET = Object.freeze({
  connect: 1,
  connack: 2,
  publish: 3,
  puback: 4,
  pubrec: 5,
  pubrel: 6,
  pubcomp: 7,
  subscribe: 8,
  suback: 9,
  unsubscribe: 10,
  unsuback: 11,
  pingreq: 12,
  pingresp: 13,
  disconnect: 14,
  auth: 15,
})

/** PUBACK, PUBREC, PUBREL, PUBCOMP. */
export type AckType = 4 | 5 | 6 | 7

/** Order and duplicates must be preserved [MQTT-3.1.3-10]. */
export type UserProperty = readonly [name: string, value: string]

/** The largest Maximum Packet Size that is safe to advertise: Paho throws at one byte more. */
export const PACKET_SIZE_MAX = 268_435_455

/** Stands for an absent Maximum Packet Size. */
export const PACKET_SIZE_UNLIMITED = 0xffff_ffff

/** A CONNECT in MQTT 5 terms; 3.x fields are mapped to their equivalents. All buffers are copies. */
export interface ConnectPacket {
  readonly version: ProtocolVersion
  /** A 3.x client that set the bridge flag. Its subscriptions get No Local and Retain As Published. */
  readonly isBridge: boolean
  /** May be empty; the handler decides whether that is allowed. */
  readonly clientId: string
  /** 3.x: Clean Session. */
  readonly cleanStart: boolean
  readonly keepAliveSeconds: number
  readonly userName: string | undefined
  readonly password: Buffer | undefined
  /** `headers` holds the forwardable properties, as received. */
  readonly will: Will | undefined
  /** 3.x: 0 with Clean Session, EXPIRY_NEVER without. */
  readonly sessionExpirySeconds: ExpirySeconds
  readonly receiveMaximum: number
  /** PACKET_SIZE_UNLIMITED if the client set none. */
  readonly maximumPacketSize: number
  readonly topicAliasMaximum: number
  readonly requestResponseInformation: boolean
  readonly requestProblemInformation: boolean
  readonly userProperties: readonly UserProperty[]
  readonly authenticationMethod: string | undefined
  readonly authenticationData: Buffer | undefined
}

export interface SubscriptionRequest {
  readonly filter: string
  readonly qos: 0 | 1 | 2
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  /** 0: send retained messages; 1: only if the subscription is new; 2: do not. */
  readonly retainHandling: 0 | 1 | 2
}

export interface SubscribePacket {
  readonly packetId: number
  /** Subscription identifier; 0 for none. */
  readonly identifier: number
  readonly filters: readonly SubscriptionRequest[]
  readonly userProperties: readonly UserProperty[]
}

export interface UnsubscribePacket {
  readonly packetId: number
  readonly filters: readonly string[]
  readonly userProperties: readonly UserProperty[]
}

export interface DisconnectPacket {
  readonly reasonCode: number
  /** Undefined keeps the value from CONNECT. */
  readonly sessionExpirySeconds: ExpirySeconds | undefined
  readonly reasonString: string | undefined
  readonly userProperties: readonly UserProperty[]
}

export interface AuthPacket {
  readonly reasonCode: number
  readonly authenticationMethod: string
  readonly authenticationData: Buffer | undefined
  readonly reasonString: string | undefined
  readonly userProperties: readonly UserProperty[]
}

/** A zero-copy view of one PUBLISH. Valid only during the handler call, because the object and its bytes are reused. */
export interface PublishView {
  readonly bytes: Buffer
  readonly dup: boolean
  readonly qos: 0 | 1 | 2
  readonly retain: boolean
  /** Start equals end when the topic is only named by its alias. */
  readonly topicStart: number
  readonly topicEnd: number
  /** The validated topic name. It outlives the call, and is the same string object while the topic repeats. */
  readonly topic: string
  /** 0 at QoS 0. */
  readonly packetId: number
  /** The properties without their length. Empty for 3.x. */
  readonly propertiesStart: number
  readonly propertiesEnd: number
  readonly payloadStart: number
  readonly payloadEnd: number
  /** 0 for none. The handler checks it against the maximum. */
  readonly topicAlias: number
  /** -1 for none. */
  readonly messageExpirySeconds: number
  /** The properties that are passed on unaltered, encoded, in their order; empty for none. A copy: outlives the call. */
  readonly headers: Buffer
}

/** Receives a client's packets, synchronously and in order. No call follows `onMalformed`. */
export interface PacketHandler {
  /** `body` is the packet without its fixed header, and is valid only during the call. */
  onConnect(packet: ConnectPacket, body: Buffer): void
  onPublish(publish: PublishView): void
  onAck(type: AckType, packetId: number, reasonCode: number): void
  onSubscribe(packet: SubscribePacket): void
  onUnsubscribe(packet: UnsubscribePacket): void
  /** A slice of a large SUBSCRIBE or UNSUBSCRIBE was decoded. The handler may suspend the reader before the next one. */
  onDecodeSlice?(): void
  onPingreq(): void
  onDisconnect(packet: DisconnectPacket): void
  onAuth(packet: AuthPacket): void
  /** The reader has stopped. Its `version` is the protocol version for an error reply; 0 means close without one. */
  onMalformed(violation: ProtocolViolation): void
}
