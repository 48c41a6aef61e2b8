// SPDX-License-Identifier: Apache-2.0
// Questions to the stored messages: which of them meet a condition, and what their values come to in intervals of time.
import type { MessageExcerpt } from './message-client.ts'

/** Where a question looks. Times are those at which messages were stored, in ms since 1970. */
export interface SearchRange {
  readonly fromMs: number
  /** The first time that is left out; infinite for no end. */
  readonly toMs: number
  /** Lowest offset in each log. */
  readonly fromOffset: number
  readonly isNewestFirst: boolean
}

export interface Question {
  readonly filter: string
  readonly range: SearchRange
  /** An expression; messages count when it gives true. */
  readonly where: string | undefined
  /** `next` of an earlier answer to the same question. Its range replaces `range`, so that "the last hour" stays the same hour. */
  readonly after: string | undefined
  /** The caller does not wait for the answer any more. */
  readonly isAbandoned: () => boolean
}

/** What one request has looked at. Summed over all answers to a question, each message counts once. */
export interface Coverage {
  /** Messages of the topics and the range. */
  readonly scanned: number
  /** Those of them for which an expression gave nothing usable, such as for a payload that lacks a field. */
  readonly skipped: number
  /** Where to go on; undefined when the whole range has been looked at. */
  readonly next: string | undefined
  /** For people: why the request ended before it had its answer. Undefined when it did not. */
  readonly cutShort: string | undefined
}

export interface MessageQuestion extends Question {
  readonly limit: number
  /** Of a longer payload only the beginning is given. */
  readonly payloadBytesMax: number
}

export type FoundMessage = MessageExcerpt

export interface FoundMessages extends Coverage {
  readonly messages: readonly FoundMessage[]
}

export const AGGREGATES = ['count', 'sum', 'avg', 'min', 'max'] as const
export type Aggregate = (typeof AGGREGATES)[number]

export interface SeriesQuestion extends Question {
  /** An expression that gives a number. Without it messages are only counted. */
  readonly value: string | undefined
  readonly aggregate: Aggregate
  /** Length of the intervals, which begin at its multiples. Undefined: a round one that suits the range. */
  readonly everyMs: number | undefined
  readonly isByTopic: boolean
  /** The caller puts answers together. Otherwise a series that is too much for one request is refused. */
  readonly takesParts: boolean
}

export interface SeriesPoint {
  /** Where its interval begins. */
  readonly timeMs: number
  /** Undefined unless the series is by topic. */
  readonly topic: string | undefined
  /** A bigint where a double could round an integer. */
  readonly value: number | bigint
  /** Messages that the value is made of. */
  readonly count: number
}

export interface Series extends Coverage {
  /** By time, then by topic. Intervals without messages have a point only when messages are counted. */
  readonly points: readonly SeriesPoint[]
  readonly range: SearchRange
  readonly everyMs: number
}

/** The part of a question that was refused. */
export interface Mistake {
  readonly mistakeIn: 'where' | 'value' | 'after' | 'every'
  readonly message: string
}

/**
 * Both reject with quotaExceeded when too many questions are under way, with notReady when messages can't be read now, and with tooLarge when the
 * answer, or the work for it, is over a limit.
 */
export interface SearchClient {
  find(question: MessageQuestion): Promise<FoundMessages | Mistake>
  series(question: SeriesQuestion): Promise<Series | Mistake>
}
