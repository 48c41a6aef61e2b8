// SPDX-License-Identifier: Apache-2.0
// What a replica does with the entries, commit indexes and snapshots of the leader of its term (R19-R25, R41).
import { type Answer, acknowledgement } from './answer.ts'
import type { RaftLog } from './log.ts'
import type { Membership } from './membership.ts'
import {
  type AppendRequest,
  type AppendResponse,
  type HeartbeatRequest,
  type LogIndex,
  type NodeId,
  type SnapshotOffer,
  TERM_NONE,
  type Term,
} from './message.ts'
import type { Outbox } from './outbox.ts'

export interface FollowerOptions {
  readonly node: NodeId
  readonly log: RaftLog
  readonly membership: Membership
  readonly outbox: Outbox
  readonly answer: Answer
}

export class Follower {
  readonly #options: FollowerOptions

  constructor(options: FollowerOptions) {
    this.#options = options
  }

  onAppendRequest({ from, term, previousIndex, previousTerm, entries, commit, sequence }: AppendRequest): void {
    const { log, answer } = this.#options
    // Everything up to the commit index is the same in every log: no need to look, and nothing there that could be replaced.
    if (previousIndex < log.commit) {
      answer(this.#accepted(from, term, log.commit, sequence))
      return
    }
    if (log.term(previousIndex) !== previousTerm) {
      answer(this.#refused(from, term, previousIndex, previousTerm, sequence))
      return
    }
    this.#accept(entries)
    const verified = previousIndex + entries.length
    log.commitTo(Math.min(commit, verified))
    answer(this.#accepted(from, term, verified, sequence))
  }

  /** Whether the sender claims that this replica acknowledged a committed entry which it does not hold (R25). */
  lacksCommit({ commit, commitTerm }: HeartbeatRequest): boolean {
    return commit > this.#options.log.commit && !this.#holds(commit, commitTerm)
  }

  /** Only for a heartbeat of which `lacksCommit` is false. */
  onHeartbeatRequest({ from, term, commit, readRound }: HeartbeatRequest): void {
    const { node, log, outbox } = this.#options
    log.commitTo(commit)
    // Says only that this replica knows of no later leader, which needs nothing durable.
    outbox.send({ kind: 'heartbeatResponse', from: node, to: from, term, readRound })
  }

  /** Its members may be of a time before this replica was one: the snapshot of a state that refers to its log is as old as that log, and the rest follows as entries. */
  onSnapshotOffer({ from, term, start }: SnapshotOffer): void {
    const { log, membership, answer } = this.#options
    if (this.wouldInstall(start.index, start.term)) {
      log.restore(start)
      membership.restore(start)
    } else if (log.term(start.index) === start.term) log.commitTo(start.index)
    answer(this.#accepted(from, term, log.commit, 0))
  }

  /** Whether a snapshot has anything that this log does not have. */
  wouldInstall(index: LogIndex, term: Term): boolean {
    const { log } = this.#options
    return index > log.commit && log.term(index) !== term
  }

  /** `term` may be TERM_NONE when it is not known to who asks. */
  #holds(index: LogIndex, term: Term): boolean {
    const own = this.#options.log.term(index)
    return own !== undefined && (own === term || term === TERM_NONE)
  }

  #accept(entries: AppendRequest['entries']): void {
    const { log, membership } = this.#options
    const first = log.accept(entries)
    if (first === undefined) return
    membership.truncatedFrom(first)
    for (const entry of entries) if (entry.kind === 'conf' && entry.index >= first) membership.appended(entry)
  }

  #accepted(to: NodeId, term: Term, index: LogIndex, sequence: number): AppendResponse {
    return acknowledgement(this.#options.node, to, term, index, sequence)
  }

  /** Tells up to where the logs may be equal: entries here that are later than the leader's at that place cannot be (R24). */
  #refused(to: NodeId, term: Term, index: LogIndex, previousTerm: Term, sequence: number): AppendResponse {
    const { log, node } = this.#options
    const hintIndex = log.lastOfTerm(Math.min(index, log.lastIndex), previousTerm)
    const hintTerm = log.term(hintIndex) ?? 0
    return { kind: 'appendResponse', from: node, to, term, index, rejected: true, hintIndex, hintTerm, sequence }
  }
}
