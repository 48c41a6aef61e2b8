// SPDX-License-Identifier: Apache-2.0
// A topic as publishers know it: its place in the logs, and who looks at its messages before they are published.
import type { LogId } from '#contract/client/engine-client'

/** A topic with its place in the logs. Shared by everyone who publishes to it. The place follows the settings, so it is read at use. */
export interface Shard {
  readonly topic: string
  /** Bound of the lifetime of its messages, in ms. Undefined for none: V8 would allocate an Infinity for each message. */
  readonly messageExpiryMs: number | undefined
  /** Looks at its messages before they are published. */
  readonly guard: PayloadGuard | undefined
  /** Log of a message that is not retained. A log of the topic's own is created when it is first asked for, so ask only for a message that will be appended. */
  logFor(qos: number): LogId
  /** Log of retained messages: always the durable one, whatever the QoS (D10). The same holds for asking. */
  readonly retained: LogId
  /** Log of what only passes. */
  readonly passing: LogId
  /** Kept by the publisher, which orders messages of the topic over its logs by it: where the last one went, and in which batch of that log. */
  lastLog: LogId
  lastBatch: number
  /** Log, other than `passing`, in which the topic has messages that were published before the last one. */
  storedLog: LogId
}

/** Stands for a log where there is none. */
export const NO_LOG: LogId = -1

/** Of a topic on which nothing was published yet. */
export const UNPUBLISHED = Object.freeze({ lastLog: NO_LOG, lastBatch: 0, storedLog: NO_LOG })

/** What becomes of a message whose payload does not fit. 'count': it is published all the same. */
export type OnInvalid = 'reject' | 'drop' | 'disconnect' | 'dead-letter' | 'count'

/** Who is named when a payload does not fit. */
export interface MessageAuthor {
  readonly clientId: string | undefined
  /** Host, or what stands for it. */
  readonly address: string
  readonly userName?: string | undefined
}

export interface PayloadGuard {
  readonly onInvalid: OnInvalid
  /** Why a message with the payload `bytes[start, end)` may not be published; undefined when it may. What is wrong is counted and told, also when it may. */
  judge(topic: string, retain: boolean, bytes: Buffer, start: number, end: number, author: MessageAuthor): string | undefined
  /** Where a message goes in place of its topic, with properties that say why. */
  deadLetter(topic: string, headers: Buffer, problem: string, author: MessageAuthor): { readonly shard: Shard; readonly headers: Buffer }
}

/** The guard of topics with this schema: the same one each time. */
export type GuardOf = (schema: string, onInvalid: OnInvalid) => PayloadGuard
