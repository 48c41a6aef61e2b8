// SPDX-License-Identifier: Apache-2.0
// Proposals that wait for their entry to be applied. Ordered by index, so entries without a waiter cost nothing.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Entry, LogIndex, Term } from './core/message.ts'

/** Receives the result of a proposal, exactly once. */
export interface ProposalWaiter {
  /** Binds the proposal to this node's leadership in this term; otherwise it fails with notLeader. If absent, any leader may take it. */
  readonly term?: Term
  /** Committed and applied at `index`; `reply` is the state machine's. */
  committed(index: LogIndex, reply: unknown): void
  /** notLeader, proposalDropped, notReady, stopping: it was not and will not be committed. outcomeUnknown: it may have been, or may yet be. */
  failed(error: PlatformError): void
}

interface PendingProposal {
  readonly index: LogIndex
  readonly term: Term
  readonly waiter: ProposalWaiter
  /** The tick at which it was added. */
  readonly tick: number
}

/** The array is compacted after this many settled proposals. */
const SETTLED_MAX = 1024

/** Replaces a settled proposal at once, so that its entry data can be collected while still in the young generation (D-837). */
const SETTLED: PendingProposal = { index: 0, term: 0, waiter: { committed: () => {}, failed: () => {} }, tick: 0 }

export class PendingProposals {
  #pending: PendingProposal[] = []
  #settled = 0

  get count(): number {
    return this.#pending.length - this.#settled
  }

  /** Inserts in index order. The new proposal is nearly always the last, unless a leader's responses were reordered. */
  add(index: LogIndex, term: Term, waiter: ProposalWaiter, tick = 0): void {
    let at = this.#pending.length
    while (at > this.#settled && (this.#pending[at - 1] as PendingProposal).index > index) at--
    if (at === this.#pending.length) this.#pending.push({ index, term, waiter, tick })
    else this.#pending.splice(at, 0, { index, term, waiter, tick })
  }

  /**
   * Settles the waiters for an applied entry. One with the same index and another term was overwritten, and so were all later ones of
   * an older term, since terms never decrease along a log.
   */
  settle(entry: Entry, reply: unknown): void {
    let proposal = this.#pending[this.#settled]
    while (proposal !== undefined && proposal.index <= entry.index) {
      this.#pending[this.#settled++] = SETTLED
      if (proposal.index === entry.index && proposal.term === entry.term) proposal.waiter.committed(entry.index, reply)
      else proposal.waiter.failed(replacedError(entry))
      proposal = this.#pending[this.#settled]
    }
    if (proposal !== undefined && proposal.term < entry.term)
      this.#failWhere(
        ({ term }) => term < entry.term,
        () => replacedError(entry),
      )
    else this.#trim()
  }

  /**
   * Fails with outcomeUnknown the proposals added before `tick` or with an index up to `index`. Term-bound proposals never time out,
   * because their proposer relies on a definite result.
   */
  abandon(tick: number, index: LogIndex): void {
    const isAbandoned = (proposal: PendingProposal): boolean =>
      (proposal.tick < tick && proposal.waiter.term === undefined) || proposal.index <= index
    if (this.#pending.some((proposal, at) => at >= this.#settled && isAbandoned(proposal))) this.#failWhere(isAbandoned, unknownError)
  }

  #failWhere(isFailed: (proposal: PendingProposal) => boolean, error: () => PlatformError): void {
    const waiting = this.#pending.slice(this.#settled)
    this.#pending = waiting.filter((proposal) => !isFailed(proposal))
    this.#settled = 0
    for (const proposal of waiting) if (isFailed(proposal)) proposal.waiter.failed(error())
  }

  #trim(): void {
    if (this.#settled < this.#pending.length && this.#settled < SETTLED_MAX) return
    this.#pending.splice(0, this.#settled)
    this.#settled = 0
  }
}

const replacedError = ({ index, term }: Entry): PlatformError =>
  new PlatformError(ERROR_CODES.notLeader, `the leader of term ${term} has replaced entry ${index}; send it to the new leader`)

export const unknownError = (): PlatformError =>
  new PlatformError(
    ERROR_CODES.outcomeUnknown,
    'the command timed out and may or may not have been applied: check its effect, or retry it if it is idempotent',
  )
