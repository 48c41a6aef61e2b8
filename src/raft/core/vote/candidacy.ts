// SPDX-License-Identifier: Apache-2.0
// Leader election: when a replica campaigns, and how it handles votes and pre-votes.

import type { RaftLog } from '../log.ts'
import type { Membership } from '../membership.ts'
import {
  type LogIndex,
  NODE_NONE,
  type NodeId,
  type PreVoteRequest,
  type PreVoteResponse,
  type VoteRequest,
  type VoteResponse,
} from '../message.ts'
import type { Outbox } from '../outbox.ts'
import type { Respond } from '../response.ts'
import type { Election } from './election.ts'
import type { LogEnd, VoteGuard } from './vote-guard.ts'

export interface CandidacyOptions {
  readonly node: NodeId
  readonly log: RaftLog
  readonly election: Election
  readonly guard: VoteGuard
  readonly membership: Membership
  readonly outbox: Outbox
  readonly respond: Respond
  readonly rejoinIndex: LogIndex
}

export class Candidacy {
  readonly #options: CandidacyOptions

  constructor(options: CandidacyOptions) {
    this.#options = options
  }

  /** Advances the election timer of a non-leader, which campaigns no sooner than `ticksMin` after the timer's start. */
  tick(ticksMin: number): void {
    const { election, guard, membership } = this.#options
    election.tick()
    if (election.leader === NODE_NONE) guard.tick()
    // A sole voter need not wait for the timeout: no other node can lead.
    if (membership.isOnlyVoter) {
      if (election.role !== 'candidate') this.campaign(false)
    } else if (election.isTimedOut && election.elapsedTicks >= ticksMin && this.#mayCampaign) this.#preCampaign()
  }

  /**
   * Starts an election without a pre-vote. `transfer`: the leader requested it. Ignored if the replica is ineligible or already
   * campaigning.
   */
  campaign(transfer: boolean): void {
    const { node, log, election, membership, outbox } = this.#options
    if (!this.#mayCampaign || election.role === 'candidate' || election.role === 'leader') return
    if (!transfer && !this.#guardAllows(log)) return
    election.campaign()
    const { term } = election
    outbox.sendAfterPersist({ kind: 'voteResponse', from: node, to: node, term, granted: true })
    const { lastIndex, lastTerm } = log
    for (const to of this.#otherVoters(membership))
      outbox.send({ kind: 'voteRequest', from: node, to, term, lastIndex, lastTerm, transfer })
  }

  onPreVoteRequest({ from, term, lastIndex, lastTerm }: PreVoteRequest): void {
    const { node, log, election, guard, respond } = this.#options
    guard.observe(from, { lastIndex, lastTerm })
    const mayVote = term > election.term || (term === election.term && election.canVoteFor(from))
    const granted = mayVote && !this.isRejoining && log.isUpToDate(lastIndex, lastTerm) && this.#guardAllows({ lastIndex, lastTerm })
    // A grant echoes the future term. A refusal carries the current one, so that a stale candidate learns it.
    const { commit, commitTerm } = log
    respond({ kind: 'preVoteResponse', from: node, to: from, term: granted ? term : election.term, granted, commit, commitTerm })
  }

  onPreVoteResponse({ from, term, granted, commit, commitTerm }: PreVoteResponse): void {
    const { log, election, membership } = this.#options
    if (election.role !== 'preCandidate' || (granted && term !== election.term + 1)) return
    // Accept the commit index from any voter. Otherwise removed voters could block a candidate for ever that has their removal in its
    // log but does not know that it is committed.
    if (log.term(commit) === commitTerm) log.commitTo(commit)
    const result = election.count(from, granted, membership.voters)
    if (result === 'won') this.campaign(false)
    else if (result === 'lost') election.stepDown()
  }

  /** A learner votes too: it may have been promoted without knowing it yet. */
  onVoteRequest({ from, term, lastIndex, lastTerm, transfer }: VoteRequest): void {
    const { node, log, election, respond } = this.#options
    // The target of a transfer has the whole log of the leader.
    const isAllowed = !this.isRejoining && (transfer || this.#guardAllows({ lastIndex, lastTerm }))
    const granted = isAllowed && election.canVoteFor(from) && log.isUpToDate(lastIndex, lastTerm)
    if (granted) election.grant(from)
    respond({ kind: 'voteResponse', from: node, to: from, term, granted })
  }

  /** Returns whether the election is won. */
  onVoteResponse({ from, granted }: VoteResponse): boolean {
    const { election, membership } = this.#options
    if (election.role !== 'candidate') return false
    const result = election.count(from, granted, membership.voters)
    if (result === 'lost') election.stepDown()
    return result === 'won'
  }

  /** Only a voter with no pending snapshot and no committed but unapplied membership change may campaign. */
  get #mayCampaign(): boolean {
    const { log, membership } = this.#options
    return membership.isVoter && !this.isRejoining && log.installing === undefined && !membership.hasUnapplied(log.commit)
  }

  /** See `RaftCoreOptions.rejoinIndex`. */
  get isRejoining(): boolean {
    return this.#options.log.commit < this.#options.rejoinIndex
  }

  /** Whether an acknowledgement of this index may come from an earlier replica on this node, which left the group. */
  isOfPredecessor(acknowledged: LogIndex): boolean {
    return acknowledged <= this.#options.rejoinIndex
  }

  /** Starts a pre-vote, so that a replica that cannot win does not disrupt the group. */
  #preCampaign(): void {
    const { node, log, election, membership, outbox } = this.#options
    election.preCampaign()
    const { lastIndex, lastTerm } = log
    const term = election.term + 1
    for (const to of this.#otherVoters(membership)) outbox.send({ kind: 'preVoteRequest', from: node, to, term, lastIndex, lastTerm })
  }

  #guardAllows(candidate: LogEnd): boolean {
    const { guard, membership } = this.#options
    return guard.allows(candidate, this.#otherVoters(membership))
  }

  #otherVoters({ voters }: Membership): readonly NodeId[] {
    const others = new Set([...voters.incoming, ...voters.outgoing])
    others.delete(this.#options.node)
    return [...others]
  }
}
