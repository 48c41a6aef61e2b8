// SPDX-License-Identifier: Apache-2.0
// The events that a simulated client reports to the oracle, in order.

export type Qos = 0 | 1 | 2

/** A message of the workload. Its payload is unique, but for the empty payload that removes a retained value. */
export interface TestMessage {
  readonly publisher: string
  /** Unique and increasing for each publisher. */
  readonly sequence: number
  readonly topic: string
  readonly qos: Qos
  readonly retain: boolean
  readonly payload: string
  /** The delay of a message that is published through `$delayed`. */
  readonly delaySeconds?: number
  /** Message Expiry Interval; absent for none. */
  readonly expirySeconds?: number
}

export interface DeliveredMessage {
  readonly topic: string
  readonly payload: string
  readonly qos: Qos
  readonly duplicate: boolean
  readonly retain: boolean
  /** The Message Expiry Interval of the packet: what is left of the lifetime. Undefined when it has none. */
  readonly lifetimeSeconds: number | undefined
  /** Whether the receiver's MQTT version has a Message Expiry Interval. */
  readonly supportsExpiry: boolean
  /** When the receiver sent the CONNECT of this connection: the packet was written after it. */
  readonly connectingSinceMs: number
}

/** The server's restarts and crashes, which determine the anomalies that a client tolerates. */
export interface ServerHistory {
  /** Processes that have run so far. */
  readonly incarnations: number
  /** The number of processes that ended without a graceful stop. */
  readonly deaths: number
  /** Whether a node's replica of a leaderless log may lack messages that the client received elsewhere. */
  readonly mayLag: boolean
}

export interface ClientObserver {
  /** CONNECT was sent. */
  connectSent(client: string): void
  /** CONNACK with Session Present. */
  sessionResumed(client: string): void
  /** CONNACK without Session Present: whatever session there was has ended. */
  sessionBegan(client: string): void
  /** The session ended with its connection, or may have. */
  sessionEnded(client: string): void
  publishBegan(message: TestMessage): void
  /** Sent again after a reconnect, with DUP. */
  publishRepeated(message: TestMessage): void
  publishAcknowledged(message: TestMessage): void
  /** The server said that it has not stored the message. */
  publishRefused(message: TestMessage): void
  /** The session ended before PUBACK or PUBREC, so the message is not retransmitted. Called before `sessionBegan`. */
  publishAbandoned(message: TestMessage): void
  /** Deliveries at `qos` are allowed from this moment. */
  subscribeSent(client: string, filter: string, qos: Qos): void
  subscribed(client: string, filter: string): void
  unsubscribeSent(client: string, filter: string): void
  /** The application received a message. Not called for deduplicated QoS 2 retransmissions. */
  delivered(client: string, message: DeliveredMessage): void
  /** PUBREL has arrived, which proves that the server will not send the message again. */
  released?(client: string, payload: string): void
  /** CONNECT with a will was sent. With a delay of 0 nothing can cancel it, once the connection is lost. */
  willSent(client: string, will: TestMessage, delaySeconds: number): void
  /** The server has accepted the connection with this will. */
  willArmed(will: TestMessage): void
  /** The connection that carried the will ended. */
  willReleased(client: string, will: TestMessage, how: ConnectionEnd): void
}

/**
 * How a connection ended: 'farewell' by DISCONNECT, which cancels the will if it arrives; 'lost' without; 'unknown' by a DISCONNECT that the server need not
 * have read, because MQTT 3.1.1 lets it refuse a PUBLISH before it only by closing the connection.
 */
export type ConnectionEnd = 'farewell' | 'lost' | 'unknown'
