// SPDX-License-Identifier: Apache-2.0
// Storage of delayed messages in the meta service. Durability and rejections are those of MetaClient.
import type { WillAuthor } from '../record/session.ts'

/** Keys sort by due time, then by insertion order. */
export interface DelayedKey {
  /** When it is to be published, on the timer clock. */
  readonly dueMs: number
  /** Never reused. */
  readonly id: number
}

export interface DelayedHead {
  readonly topic: string
  readonly qos: number
  readonly retain: boolean
  /** Uid of the session that published it. */
  readonly publisher: number
  readonly clientId: string
}

export interface DelayedMessage extends DelayedHead {
  /** Lifetime of the message once published; undefined for none. */
  readonly messageExpirySeconds: number | undefined
  /** Encoded headers, as in a record. */
  readonly headers: Buffer
  readonly payload: Buffer
  /** The publisher's identity, authorized again when the message is due. Absent in data from older versions. */
  readonly author?: WillAuthor | undefined
}

/** A pending message without its content. */
export interface DelayedEntry extends DelayedKey, DelayedHead {
  /** Size of headers and payload. */
  readonly sizeBytes: number
}

/** A stored QoS 2 publish that awaits its PUBREL. */
export interface DelayedReceipt {
  readonly publisher: number
  readonly packetId: number
}

export interface DelayedClient {
  /**
   * Stores a message. For QoS 2, `packetId` is recorded atomically: until it is released, a duplicate stores nothing and returns the
   * original key (D14). Rejects with fenced if `epoch` is nonzero and the publisher has stored a QoS 2 message under a later one,
   * since the client has then resent this message.
   */
  put(message: DelayedMessage, dueMs: number, packetId: number | undefined, epoch: number): Promise<DelayedKey>
  /** Pending messages in the cluster. May lag as DutyClient does. */
  count(): number
  /** Pending messages, paged by key. */
  entries(after: DelayedKey | undefined, count: number): Promise<readonly DelayedEntry[]>
  /** In the order of `keys`; undefined for a message that is no longer pending. */
  messages(keys: readonly DelayedKey[]): Promise<readonly (DelayedMessage | undefined)[]>
  /** In the order of `keys`. */
  arePending(keys: readonly DelayedKey[]): Promise<readonly boolean[]>
  /** Removes published or cancelled messages. Returns whether each was pending. */
  take(keys: readonly DelayedKey[]): Promise<readonly boolean[]>
  /** Packet ids of one publisher, whichever broker has stored the messages. */
  receiptsOf(publisher: number): Promise<readonly number[]>
  /** Forgets a receipt after PUBREL. */
  release(receipt: DelayedReceipt): Promise<void>
  /** Forgets all receipts of publishers whose sessions have ended; their messages stay. */
  forget(publishers: readonly number[]): Promise<void>
}
