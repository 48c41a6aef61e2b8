// SPDX-License-Identifier: Apache-2.0
// Queries over stored messages: filtered searches and time-series aggregation.

import type { Value } from '#base/value/value'
import type { PayloadType } from '../record/payload.ts'
import type { MessageExcerpt } from './message-client.ts'

/** The range to scan. Times are append times in ms since 1970. */
export interface SearchRange {
  readonly fromMs: number
  /** Exclusive; Infinity for no end. */
  readonly toMs: number
  /** Lowest offset in each log. */
  readonly fromOffset: number
  readonly isNewestFirst: boolean
}

export interface SearchQuery {
  readonly filter: string
  readonly range: SearchRange
  /** A predicate expression. */
  readonly where: string | undefined
  /** Which schema decodes the payloads. Found messages then have their payload as JSON. */
  readonly decode?: string | undefined
  /** How expressions read the payload. Undefined lets each payload's content decide. */
  readonly payloadType?: PayloadType | undefined
  /** The `next` cursor of the previous page. Its range overrides `range`, so that "the last hour" does not drift. */
  readonly after: string | undefined
  /** Whether the caller has stopped waiting. */
  readonly isAbandoned: () => boolean
}

/** Scan statistics of one request. Across all pages of a query, each message counts once. */
export interface Coverage {
  /** Messages within the filter and range. */
  readonly scanned: number
  /** Scanned messages for which an expression had no usable result, for example because of a missing field. */
  readonly skipped: number
  /** The cursor to resume from; undefined once the range is exhausted. */
  readonly next: string | undefined
  /** A human-readable reason if the request stopped early. */
  readonly cutShort: string | undefined
}

export interface MessageQuery extends SearchQuery {
  readonly limit: number
  /** Longer payloads are truncated. */
  readonly payloadBytesMax: number
}

export type FoundMessage = MessageExcerpt

export interface FoundMessages extends Coverage {
  readonly messages: readonly FoundMessage[]
}

export const AGGREGATES = ['count', 'sum', 'avg', 'min', 'max'] as const
export type Aggregate = (typeof AGGREGATES)[number]

export interface SeriesQuery extends SearchQuery {
  /** An expression that gives a number. Without it messages are only counted. */
  readonly value: string | undefined
  readonly aggregate: Aggregate
  /** Bucket width; buckets start at its multiples. If undefined, a round width is chosen for the range. */
  readonly everyMs: number | 'all' | undefined
  readonly isByTopic: boolean
  /** Expressions whose values form the groups, unless the series is by topic. */
  readonly by?: readonly string[] | undefined
  /** Keeps the groups with the highest aggregate over the whole range. */
  readonly top?: number | undefined
  /** The caller merges partial results. Otherwise a series too large for one request is rejected. */
  readonly takesParts: boolean
}

export interface SeriesPoint {
  /** Start of the bucket. */
  readonly timeMs: number
  /** Undefined unless the series is by topic. */
  readonly topic: string | undefined
  /** The values of `by`. */
  readonly group?: readonly Value[]
  /** A bigint where a double could round an integer. */
  readonly value: number | bigint
  /** Number of messages aggregated. */
  readonly count: number
}

export interface Series extends Coverage {
  /** Sorted by time, then by topic, group or rank. Empty buckets appear only when counting. */
  readonly points: readonly SeriesPoint[]
  readonly range: SearchRange
  readonly everyMs: number
}

/** An invalid query parameter. */
export interface InvalidQuery {
  readonly mistakeIn: 'where' | 'value' | 'after' | 'every' | 'by' | 'decode'
  readonly message: string
}

/**
 * Calls reject with quotaExceeded (too many concurrent queries), notReady (messages are unavailable) or tooLarge (the result or its
 * cost exceeds a limit).
 */
export interface SearchClient {
  find(query: MessageQuery): Promise<FoundMessages | InvalidQuery>
  series(query: SeriesQuery): Promise<Series | InvalidQuery>
}
