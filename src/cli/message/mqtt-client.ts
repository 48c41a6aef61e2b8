// SPDX-License-Identifier: Apache-2.0
// The I/O that `robustmq pub` and `sub` need: an MQTT client, files and the standard streams.
import type { Clock } from '#base/port/clock'

export type Qos = 0 | 1 | 2

export interface MessageProperties {
  readonly isText?: boolean
  readonly expirySeconds?: number
  readonly topicAlias?: number
  readonly responseTopic?: string
  readonly correlationData?: Buffer
  readonly contentType?: string
  readonly userProperties: readonly (readonly [string, string])[]
  readonly subscriptionIds?: readonly number[]
}

export interface Message {
  readonly topic: string
  readonly payload: Buffer
  readonly qos: Qos
  readonly retain: boolean
  readonly properties: MessageProperties
}

export interface Tls {
  readonly ca: Buffer | undefined
  readonly cert: Buffer | undefined
  readonly key: Buffer | undefined
  readonly minVersion?: 'TLSv1.1' | 'TLSv1.2' | 'TLSv1.3' | undefined
  /** False accepts any server certificate. */
  readonly isVerified: boolean
}

/** The broker's address and the CONNECT parameters. */
export interface Connection {
  /** The scheme is mqtt, mqtts, ws or wss. */
  readonly url: string
  readonly version: 3 | 4 | 5
  /** Undefined to generate one. */
  readonly clientId: string | undefined
  readonly username: string | undefined
  readonly password: string | undefined
  /** MQTT 5 enhanced authentication. A SCRAM method without `data` uses `username` and `password`. */
  readonly authentication: { readonly method: string; readonly data: Buffer | undefined } | undefined
  readonly isClean: boolean
  readonly keepaliveSeconds: number
  readonly sessionExpirySeconds: number | undefined
  /** Messages that the broker may send without waiting for acknowledgements. */
  readonly receiveMaximum: number | undefined
  readonly packetBytesMax: number | undefined
  readonly userProperties: MessageProperties['userProperties']
  readonly tls: Tls
  readonly will: (Message & { readonly delaySeconds: number | undefined }) | undefined
  /** Whether to reconnect after the connection is lost. */
  readonly reconnects: boolean
}

export interface Subscription {
  readonly filter: string
  readonly qos: Qos
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  readonly retainHandling: 0 | 1 | 2
  readonly identifier: number | undefined
  readonly userProperties: MessageProperties['userProperties']
}

export interface MqttEvents {
  /** A message is acknowledged when this resolves with true. */
  received(message: Message): Promise<boolean>
  /** The connection was lost and the client is reconnecting. */
  lost(reason: string): void
  /** The connection was lost permanently. */
  ended(reason: string): void
  /** Receives a description of each packet. */
  readonly debug?: ((line: string) => void) | undefined
}

/** Methods reject with a `PlatformError` that carries the broker's reason. */
export interface MqttClient {
  /** Resolves when the message's QoS flow is complete. */
  publish(message: Message): Promise<void>
  subscribe(subscription: Subscription): Promise<void>
  unsubscribe(filter: string): Promise<void>
  close(): Promise<void>
}

export interface MessageShell {
  readonly clock: Clock
  /** Resolves once the bytes are written. */
  out(bytes: string | Buffer): Promise<void>
  err(text: string): void
  readFile(path: string): Promise<Buffer>
  /** The paths of a directory's regular files, including symlinks to them. */
  listFiles(directory: string): Promise<readonly string[]>
  readonly processId: number
  /** Streams standard input. */
  input(): AsyncIterable<Buffer>
  /** Returns undefined without a terminal or for empty input. */
  promptPassword(prompt: string): Promise<string | undefined>
  openMqtt(connection: Connection, events: MqttEvents): Promise<MqttClient>
  /** Resolves on SIGINT or SIGTERM, or when standard output is closed. */
  readonly interrupted: Promise<void>
}
