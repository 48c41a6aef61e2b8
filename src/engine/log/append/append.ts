// SPDX-License-Identifier: Apache-2.0
// A batch that was proposed to the Raft group of a log, and the interfaces between the two.

import type { PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { AppendOutcome, Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { MarkSets } from '../state/mark-set.ts'
import { type AppendNumber, NOT_LEADER, type NumberedOutcome } from './append-number.ts'
import type { NumberedCallback } from './numbered-appends.ts'

/** Receives the outcome of a proposal exactly once. Only a refusal may be reported before `propose` returns. */
export interface ProposalWaiter {
  /** Restricts the proposal to the leader of this term. */
  readonly term?: number
  committed(index: number, reply: unknown): void
  failed(error: PlatformError): void
}

/** The Raft group that replicates a log. A refusal is either thrown or reported to the waiter synchronously. */
export interface Proposer {
  /** This replica's commit index and applied index. */
  status(): { readonly commit: number; readonly applied: number }
  propose(data: Buffer, waiter: ProposalWaiter): void
}

export type AppendDone = (outcome: AppendOutcome) => void

export interface AppendReserve {
  /** Whether the disk has space for a batch of this size. If so, the batch is counted as stored. */
  tryReserve(bytes: number): boolean
}

/** The log that proposed an `Append`. */
export interface AppendOwner {
  /** `reply` comes from the state machine. */
  appendCommitted(append: Append, reply: unknown): void
  appendFailed(append: Append, error: PlatformError): void
}

export class Append implements ProposalWaiter {
  readonly batch: RecordBatch
  /** The Raft entry that contains the batch. */
  readonly data: Buffer
  readonly base: Position
  readonly end: Position
  readonly term: number
  /** Monotonic time. */
  readonly proposedAtMs: number
  /** Undefined when this node is the log's only writer. */
  readonly number: AppendNumber | undefined
  readonly done: NumberedCallback
  /** The batch's origin marks, indexed once a later batch has marks too. */
  marks: MarkSets | undefined
  /** Callbacks of later batches that contain duplicates of these records. */
  #waiters: AppendDone[] | undefined
  readonly #owner: AppendOwner

  constructor(
    owner: AppendOwner,
    batch: RecordBatch,
    data: Buffer,
    base: Position,
    term: number,
    proposedAtMs: number,
    number: AppendNumber | undefined,
    done: NumberedCallback,
  ) {
    this.#owner = owner
    this.batch = batch
    this.data = data
    this.base = base
    this.end = base + batch.recordCount
    this.term = term
    this.proposedAtMs = proposedAtMs
    this.number = number
    this.done = done
  }

  committed(_index: number, reply: unknown): void {
    this.#owner.appendCommitted(this, reply)
  }

  failed(error: PlatformError): void {
    this.#owner.appendFailed(this, error)
  }

  /** Reports this batch's outcome to `done` as well. */
  follow(done: AppendDone): void {
    this.#waiters ??= []
    this.#waiters.push(done)
  }

  /** Maps a proposal error to an outcome, which is 'unknown' unless the batch was definitely not stored. */
  outcomeOf({ code }: PlatformError): NumberedOutcome {
    if (this.number !== undefined && LEADER_CODES.has(code)) return NOT_LEADER
    if (BUSY_CODES.has(code)) return { kind: 'rejected', reason: 'busy' }
    if (code === ERROR_CODES.stopping) return { kind: 'rejected', reason: 'stopping' }
    return code === ERROR_CODES.tooLarge ? { kind: 'rejected', reason: 'too-large' } : UNKNOWN
  }

  settle(outcome: NumberedOutcome): void {
    this.done(outcome)
    if (this.#waiters !== undefined) for (const done of this.#waiters) done(outcome.kind === 'refused' ? UNKNOWN : outcome)
  }
}

export const deferCallback = <Outcome>(done: (outcome: Outcome) => void, outcome: Outcome): void => queueMicrotask(() => done(outcome))

const UNKNOWN: AppendOutcome = { kind: 'unknown' }
/** Errors after which another replica may accept the batch. */
const LEADER_CODES: ReadonlySet<ErrorCode> = new Set([ERROR_CODES.notLeader, ERROR_CODES.notReady, ERROR_CODES.stopping])
const BUSY_CODES: ReadonlySet<ErrorCode> = new Set([ERROR_CODES.proposalDropped, ERROR_CODES.notLeader, ERROR_CODES.notReady])
