// SPDX-License-Identifier: Apache-2.0
// A batch on its way through the group of a log.
import type { PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { AppendOutcome, Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { type AppendNumber, NOT_LEADER, type NumberedOutcome } from './append-number.ts'
import type { NumberedDone } from './numbered-appends.ts'

/** Told once what became of a proposal, never before `propose` has returned, unless it is refused. */
export interface ProposalWaiter {
  /** The entry is for the leader of this term alone. Absent for one that any leader may propose. */
  readonly term?: number
  committed(index: number, reply: unknown): void
  failed(error: PlatformError): void
}

/** The group that replicates a log. A refusal is thrown, or told to the waiter at once. */
export interface Proposer {
  /** The last entries that are known to be committed, and applied here. */
  status(): { readonly commit: number; readonly applied: number }
  propose(data: Buffer, waiter: ProposalWaiter): void
}

export type AppendDone = (outcome: AppendOutcome) => void

export interface AppendReserve {
  /** Whether the disk has room for a batch of so many bytes, which is stored then. */
  takesNew(bytes: number): boolean
}

/** The log that proposed it. */
export interface AppendOwner {
  /** `reply` is that of the state machine. */
  appendCommitted(append: Append, reply: unknown): void
  appendFailed(append: Append, error: PlatformError): void
}

/** One batch on its way. */
export class Append implements ProposalWaiter {
  readonly batch: RecordBatch
  /** The entry that holds it. */
  readonly data: Buffer
  readonly base: Position
  readonly end: Position
  readonly term: number
  /** By the monotonic clock. */
  readonly proposedAtMs: number
  /** Undefined where nobody writes but this node. */
  readonly number: AppendNumber | undefined
  readonly done: NumberedDone
  /** Later batches that hold duplicates of its records. */
  #followers: AppendDone[] | undefined
  readonly #owner: AppendOwner

  constructor(
    owner: AppendOwner,
    batch: RecordBatch,
    data: Buffer,
    base: Position,
    term: number,
    proposedAtMs: number,
    number: AppendNumber | undefined,
    done: NumberedDone,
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

  /** `done` is told its outcome too. */
  follow(done: AppendDone): void {
    this.#followers ??= []
    this.#followers.push(done)
  }

  /** What its failure means for the batch. Certainly not stored is said only when it is certain (L11, L35). */
  outcomeOf({ code }: PlatformError): NumberedOutcome {
    if (this.number !== undefined && LEADER_CODES.has(code)) return NOT_LEADER
    if (BUSY_CODES.has(code)) return { kind: 'rejected', reason: 'busy' }
    if (code === ERROR_CODES.stopping) return { kind: 'rejected', reason: 'stopping' }
    return code === ERROR_CODES.tooLarge ? { kind: 'rejected', reason: 'too-large' } : UNKNOWN
  }

  settle(outcome: NumberedOutcome): void {
    this.done(outcome)
    if (this.#followers !== undefined) for (const done of this.#followers) done(outcome.kind === 'refused' ? UNKNOWN : outcome)
  }
}

export const later = <Outcome>(done: (outcome: Outcome) => void, outcome: Outcome): void => queueMicrotask(() => done(outcome))

const UNKNOWN: AppendOutcome = { kind: 'unknown' }
/** Another replica may take what was refused with these. */
const LEADER_CODES: ReadonlySet<ErrorCode> = new Set([ERROR_CODES.notLeader, ERROR_CODES.notReady, ERROR_CODES.stopping])
const BUSY_CODES: ReadonlySet<ErrorCode> = new Set([ERROR_CODES.proposalDropped, ERROR_CODES.notLeader, ERROR_CODES.notReady])
