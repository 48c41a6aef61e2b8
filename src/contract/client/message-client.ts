// SPDX-License-Identifier: Apache-2.0
// Publishing and reading messages without a session, for the admin API.

/** The MQTT 5 properties that are forwarded to subscribers. */
export interface MessageProperties {
  /** Payload Format Indicator: the payload is UTF-8. */
  readonly isText?: boolean | undefined
  readonly contentType?: string | undefined
  readonly responseTopic?: string | undefined
  readonly correlationData?: Buffer | undefined
  readonly userProperties?: readonly (readonly [name: string, value: string])[] | undefined
}

export interface NewMessage {
  readonly topic: string
  readonly payload: Buffer
  readonly qos: 0 | 1 | 2
  /** With an empty payload, the retained message of the topic is removed. */
  readonly retain: boolean
  readonly expirySeconds?: number | undefined
  /** By default, that of the server's own messages. */
  readonly publisher?: number
  readonly properties: MessageProperties
}

export interface StoredMessage {
  readonly topic: string
  readonly log: number
  /** Set for partitioned topics. */
  readonly partition?: number
  /** Increases within a topic, with gaps. */
  readonly offset: number
  readonly storedMs: number
  /** 0 for none. */
  readonly expiryMs: number
  readonly qos: number
  readonly retain: boolean
  readonly payload: Buffer
  readonly properties: MessageProperties
  /** The message has more properties than were decoded. */
  readonly propertiesTruncated?: true
}

/** A stored message whose `payload` may be truncated. */
export interface MessageExcerpt extends StoredMessage {
  readonly payloadBytes: number
  readonly kafka?: KafkaRecord | undefined
}

/** What a Kafka consumer gets besides the value. */
export interface KafkaRecord {
  readonly partition: number
  readonly offset: number
  /** Negative for none. */
  readonly timeMs: number
  readonly key: Buffer | undefined
  readonly headers: readonly (readonly [name: string, value: Buffer | undefined])[]
  readonly isTombstone: boolean
  /** The key or the headers are incomplete. */
  readonly isTruncated: boolean
}

/** Adds `kafka` to the messages that Kafka producers wrote. */
export type WithRecords = (messages: readonly MessageExcerpt[]) => Promise<readonly MessageExcerpt[]>

/** A page of large messages ends at about this size, before its limit on entries. */
export const PAGE_BYTES_MAX = 16 * 1024 * 1024

export type ReadStart =
  | { readonly kind: 'newest' }
  | { readonly kind: 'earliest' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'time'; readonly timeMs: number }
  /** `next` of a page. */
  | { readonly kind: 'after'; readonly cursor: string }

export interface MessagePage {
  /** In the order in which they were stored. */
  readonly messages: readonly MessageExcerpt[]
  /** Cursor after these messages, valid even at the end of the log. */
  readonly next: string
}

export interface MessageClient {
  /** For QoS 1 and 2, resolves once the message is stored. Rejects with invalid for a malformed topic, or with quotaExceeded. */
  publish(message: NewMessage): Promise<void>
  /** False if a message that was just published went only to the connected subscribers. */
  isStored(message: NewMessage): boolean
  /** Why `publish` would reject the message as invalid; undefined if it would not. */
  validate(message: NewMessage): string | undefined
  /** Reads stored messages that match `filter`. Rejects with invalid for a malformed cursor. */
  read(filter: string, start: ReadStart, limit: number, payloadBytesMax: number): Promise<MessagePage>
}
