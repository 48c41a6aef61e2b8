// SPDX-License-Identifier: Apache-2.0
// Messages for those who operate the brokers: published and looked at without a session.

/** What MQTT 5 passes on with a message. */
export interface MessageProperties {
  /** The payload is text. */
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
  readonly properties: MessageProperties
}

export interface StoredMessage {
  readonly topic: string
  readonly log: number
  /** In a topic that has partitions. */
  readonly partition?: number
  /** Rises within a topic, with gaps. */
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

/** A stored message of which `payload` may be only the beginning. */
export interface MessageExcerpt extends StoredMessage {
  readonly payloadBytes: number
}

/** A page of large messages ends at about this size, before its limit on entries. */
export const PAGE_BYTES_MAX = 16 * 1024 * 1024

export type ReadStart =
  /** The last ones there are. */
  | { readonly kind: 'newest' }
  | { readonly kind: 'earliest' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'time'; readonly timeMs: number }
  /** `next` of a page. */
  | { readonly kind: 'after'; readonly cursor: string }

export interface MessagePage {
  /** In the order in which they were stored. */
  readonly messages: readonly MessageExcerpt[]
  /** Goes on behind these, also when nothing more is there yet. */
  readonly next: string
}

export interface MessageClient {
  /** Resolves when a message of QoS 1 or 2 is stored, as for a client that gets its acknowledgement. Rejects with invalid for a topic that is none, and with quotaExceeded. */
  publish(message: NewMessage): Promise<void>
  /** Stored messages whose topics match. Rejects with invalid for a cursor that is none. */
  read(filter: string, start: ReadStart, limit: number, payloadBytesMax: number): Promise<MessagePage>
}
