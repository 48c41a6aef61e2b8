// SPDX-License-Identifier: Apache-2.0
// Follower behaviour: handles the appends, heartbeats and snapshots of the current leader.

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
import { acknowledgement, type Respond } from './response.ts'

export interface FollowerOptions {
  readonly node: NodeId
  readonly log: RaftLog
  readonly membership: Membership
  readonly outbox: Outbox
  readonly respond: Respond
}

export class Follower {
  readonly #options: FollowerOptions

  constructor(options: FollowerOptions) {
    this.#options = options
  }

  onAppendRequest({ from, term, previousIndex, previousTerm, entries, commit, sequence }: AppendRequest): void {
    const { log, respond } = this.#options
    // Committed entries are identical in every log, so there is nothing to compare or replace.
    if (previousIndex < log.commit) {
      respond(this.#accepted(from, term, log.commit, sequence))
      return
    }
    if (log.term(previousIndex) !== previousTerm) {
      respond(this.#refused(from, term, previousIndex, previousTerm, sequence))
      return
    }
    this.#accept(entries)
    const verified = previousIndex + entries.length
    log.commitTo(Math.min(commit, verified))
    respond(this.#accepted(from, term, verified, sequence))
  }

  /** Whether the leader claims that this replica acknowledged a committed entry which it does not have. */
  lacksCommit({ commit, commitTerm }: HeartbeatRequest): boolean {
    return commit > this.#options.log.commit && !this.#holds(commit, commitTerm)
  }

  /** Requires that `lacksCommit` is false for the heartbeat. */
  onHeartbeatRequest({ from, term, commit, readRound }: HeartbeatRequest): void {
    const { node, log, outbox } = this.#options
    log.commitTo(commit)
    // The response only says that no later leader is known, so it need not wait for a write.
    outbox.send({ kind: 'heartbeatResponse', from: node, to: from, term, readRound })
  }

  /**
   * The snapshot's configuration may predate this replica's membership: a state that refers to its log yields a snapshot as old as
   * that log, and the rest follows as entries.
   */
  onSnapshotOffer({ from, term, start }: SnapshotOffer): void {
    const { log, membership, respond } = this.#options
    if (this.wouldInstall(start.index, start.term)) {
      log.restore(start)
      membership.restore(start)
    } else if (log.term(start.index) === start.term) log.commitTo(start.index)
    respond(this.#accepted(from, term, log.commit, 0))
  }

  /** Whether a snapshot contains entries that this log lacks. */
  wouldInstall(index: LogIndex, term: Term): boolean {
    const { log } = this.#options
    return index > log.commit && log.term(index) !== term
  }

  /** `term` is TERM_NONE if the leader has compacted that entry. */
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

  /** The hint is the last index at which the logs can still match: local entries with a term above `previousTerm` cannot. */
  #refused(to: NodeId, term: Term, index: LogIndex, previousTerm: Term, sequence: number): AppendResponse {
    const { log, node } = this.#options
    const hintIndex = log.lastOfTerm(Math.min(index, log.lastIndex), previousTerm)
    const hintTerm = log.term(hintIndex) ?? 0
    return { kind: 'appendResponse', from: node, to, term, index, rejected: true, hintIndex, hintTerm, sequence }
  }
}
