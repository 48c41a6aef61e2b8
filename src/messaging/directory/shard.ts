// SPDX-License-Identifier: Apache-2.0
// The publisher's view of a topic: its logs and its payload validation.
import type { LogId } from '#contract/client/engine-client'

/** A topic and its placement, shared by all its publishers. Placement follows the settings, so callers must not cache it. */
export interface Shard {
  readonly topic: string
  /** Maximum message lifetime in ms, as of the last `logFor` or `retained`. Undefined for none, because V8 would box an Infinity for each message. */
  readonly messageExpiryMs: number | undefined
  /** The highest QoS with which the topic's messages are stored and delivered. */
  readonly maxQos: number
  /** Validates payloads before they are published. */
  readonly guard: PayloadGuard | undefined
  /** Whether records carry their publisher's client id and user name, as of the last `logFor` or `retained`. */
  readonly storesAuthor?: boolean
  /** Whether the topic has an ordering key, as of the last `logFor` or `retained`. */
  readonly isOrdered?: boolean
  /** The log for a non-retained message. May create a dedicated log, so call it only for a message that will be appended. */
  logFor(qos: number): LogId
  /** The log for retained messages, which is the durable one at any QoS. May also create the log. */
  readonly retained: LogId
  /** The memory log for messages that are not stored. */
  readonly transient: LogId
  /** The log and batch of the last message. The publisher uses them to keep the topic ordered across logs. */
  lastLog: LogId
  lastBatch: number
  /** The log, other than `transient`, that holds earlier messages of the topic. */
  storedLog: LogId
}

export const NO_LOG: LogId = -1

/** Initial ordering state of a shard. */
export const UNPUBLISHED = Object.freeze({ lastLog: NO_LOG, lastBatch: 0, storedLog: NO_LOG })

/** The action for an invalid payload. 'count' publishes the message anyway. */
export type OnInvalid = 'reject' | 'drop' | 'disconnect' | 'dead-letter' | 'count'

/** Identifies the publisher in validation reports and for connectors. */
export interface MessageAuthor {
  readonly clientId: string | undefined
  /** The client id is only a label that many clients can share, so it is not stored. */
  readonly isIdLabel?: boolean
  /** The host, or a label in its place. */
  readonly address: string
  readonly userName?: string | undefined
}

/** Why a message must not be published: how it violates its schema, or the obstacle that keeps it from being validated for now. */
export type PayloadProblem = string | { readonly obstacle: string }

export interface PayloadGuard {
  readonly onInvalid: OnInvalid
  /** The guard for a message whose publisher cannot be told of a refusal. It dead-letters what this one refuses. */
  readonly forAcknowledged: PayloadGuard
  /** Why messages are refused until the schema is repaired. Undefined while it is usable. */
  readonly obstacle: string | undefined
  /** Validates the payload `bytes[start, end)`. Violations are always counted and reported. */
  validate(topic: string, retain: boolean, bytes: Buffer, start: number, end: number, author: MessageAuthor): PayloadProblem | undefined
  /** The dead-letter shard for an invalid message, and headers that carry the reason. */
  deadLetter(topic: string, headers: Buffer, problem: string, author: MessageAuthor): { readonly shard: Shard; readonly headers: Buffer }
}

/** Returns the cached guard for a schema. */
export type GuardOf = (schema: string, onInvalid: OnInvalid) => PayloadGuard
