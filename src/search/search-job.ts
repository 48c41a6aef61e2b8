// SPDX-License-Identifier: Apache-2.0
// Jobs and results exchanged with the search worker. Jobs are self-contained, so the worker keeps no query state.

import type { Operand } from '#base/value/operand'
import type { LogId, Position } from '#contract/client/engine-client'
import type { InvalidQuery } from '#contract/client/search-client'
import type { PayloadType } from '#contract/record/payload'
import type { DecodePlan } from './job-decoder.ts'

/** The same for all jobs of a request. */
export interface Criteria {
  readonly where: string | undefined
  readonly value: string | undefined
  readonly by: readonly string[]
  readonly payloadType: PayloadType | undefined
  readonly fromMs: number
  readonly toMs: number
}

/** Records of one log. */
export interface JobRecords {
  readonly log: LogId
  /** Concatenated record batches. */
  readonly batches: Uint8Array
  /** Records from this position on are left out. */
  readonly end: Position
  readonly decoding: DecodePlan | undefined
}

/** The matches whose decoded payloads are wanted: the first `count`, or the last. */
export interface Shown {
  readonly count: number
  readonly isFromEnd: boolean
  readonly payloadBytesMax: number
}

export interface Grouping {
  /** Undefined for one interval. */
  readonly everyMs: number | undefined
  readonly isByTopic: boolean
}

export type SearchJob =
  | { readonly kind: 'check'; readonly criteria: Criteria }
  | { readonly kind: 'match'; readonly criteria: Criteria; readonly records: JobRecords; readonly shown: Shown }
  | { readonly kind: 'sum'; readonly criteria: Criteria; readonly records: JobRecords; readonly grouping: Grouping }

export interface Tally {
  scanned: number
  skipped: number
}

/** Lists of numbers, which cross between threads much faster than objects. */
export interface Matches extends Tally {
  /** Ascending. */
  readonly positions: number[]
  /** For each match, the records of the job that were scanned before it, and those that were skipped. */
  readonly scannedBefore: number[]
  readonly skippedBefore: number[]
  /** Truncated JSON and its whole size, by position. */
  readonly decoded: Map<Position, { readonly json: Uint8Array; readonly bytes: number }>
}

/** The values of one group, or of all messages, in one interval. */
export interface Cell {
  readonly timeMs: number
  /** The topic, or a text that is equal for equal values of `by`; '' without groups. */
  readonly key: string
  /** The values of `by`, as a JSON array. */
  readonly group: string | undefined
  count: number
  sum: Operand
  min: Operand
  max: Operand
}

export interface Sums extends Tally {
  readonly cells: Cell[]
}

export interface SearchJobResults {
  readonly check: InvalidQuery | undefined
  readonly match: Matches
  readonly sum: Sums
}
