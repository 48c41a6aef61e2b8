// SPDX-License-Identifier: Apache-2.0
// Leader behaviour: heartbeats, reads, membership changes, leadership transfer, and stepping down without a quorum.

import { type ConfChange, changedConf, encodeConfChange, LEAVE_JOINT } from '../conf-change.ts'
import type { RaftLog } from '../log.ts'
import type { Membership } from '../membership.ts'
import { type AppendResponse, INDEX_NONE, type LogIndex, NODE_NONE, type NodeId } from '../message.ts'
import type { RaftTiming } from '../options.ts'
import type { Outbox } from '../outbox.ts'
import { voteResult } from '../quorum.ts'
import type { Election } from '../vote/election.ts'
import { type ReadNumber, ReadQueue } from './read-index.ts'
import type { Replication } from './replication.ts'

export interface LeadershipOptions {
  readonly node: NodeId
  readonly log: RaftLog
  readonly election: Election
  readonly membership: Membership
  readonly replication: Replication
  readonly outbox: Outbox
  readonly timing: RaftTiming
}

export type ConfRefusal = 'confPending' | 'termNotCommitted' | 'confInvalid'

const EMPTY = Buffer.alloc(0)

export class Leadership {
  readonly #options: LeadershipOptions
  readonly reads = new ReadQueue()
  readonly #transfer = new Transfer()
  #heartbeatElapsedTicks = 0
  /** `handOver` has started a transfer in this term. */
  #hasTriedHandover = false

  constructor(options: LeadershipOptions) {
    this.#options = options
  }

  get isTransferring(): boolean {
    return this.#transfer.isInProgress
  }

  get hasCommittedInTerm(): boolean {
    const { log, election } = this.#options
    return log.term(log.commit) === election.term
  }

  /** Starts the term after a won election. */
  begin(): void {
    const { log, election, replication } = this.#options
    election.lead()
    replication.begin(election.term)
    this.#heartbeatElapsedTicks = 0
    this.#hasTriedHandover = false
    log.append(election.term, 'empty', EMPTY)
  }

  end(): void {
    this.#options.replication.end()
    this.reads.failUnconfirmed()
    this.#transfer.end()
  }

  /** Returns false if the leader must step down, because no quorum responded within an election timeout. */
  tick(): boolean {
    const { election, membership, replication, timing } = this.#options
    if (membership.isAlone) return true
    election.tick()
    this.#transfer.tick(timing.electionTicks)
    if (election.elapsedTicks >= timing.electionTicks) {
      election.resetTimer()
      if (!replication.checkQuorum()) return false
    }
    if (++this.#heartbeatElapsedTicks >= timing.heartbeatTicks) {
      this.#heartbeatElapsedTicks = 0
      replication.heartbeat(this.reads.round)
    }
    this.leaveJoint()
    return true
  }

  onAppendResponse(response: AppendResponse): void {
    const { log, replication } = this.#options
    const { from } = response
    if (response.rejected) {
      replication.reject(from, response)
      return
    }
    if (replication.acknowledge(from, response.index)) this.#committed()
    if (from === this.#transfer.to && replication.progress(from)?.match === log.lastIndex) this.#sendTimeoutNow(from)
  }

  onHeartbeatResponse(from: NodeId, round: number): void {
    const { replication } = this.#options
    // Ignore a response to a round that was never sent.
    if (round > this.reads.round) return
    replication.resume(from, round)
    this.#confirmReads()
  }

  read(): ReadNumber {
    if (!this.hasCommittedInTerm) return this.reads.hold()
    const { log, membership } = this.#options
    return membership.isOnlyVoter ? this.reads.confirm(log.commit) : this.reads.enqueue(log.commit)
  }

  /**
   * A follower forwards a read only to the leader of its own term, so its request proves what a heartbeat response would: after the read
   * began, its term was not above this one. If the two are a quorum, no later leader had been elected by then (D-3602).
   */
  isReadQuorumWith(follower: NodeId): boolean {
    const { node, log, membership, replication } = this.#options
    if (!this.hasCommittedInTerm || membership.isJoint || membership.hasUnapplied(log.lastIndex)) return false
    if (replication.progress(follower)?.isExcluded !== false) return false
    return voteResult(membership.voters, (voter) => voter === node || voter === follower) === 'won'
  }

  /** Why a membership change cannot be proposed now; undefined if it can. */
  confRefusal(change: ConfChange): ConfRefusal | undefined {
    const { log, membership } = this.#options
    if (!this.hasCommittedInTerm) return 'termNotCommitted'
    if (membership.isJoint || membership.hasUnapplied(log.lastIndex)) return 'confPending'
    return change.length === 0 || changedConf(membership.conf, change) === undefined ? 'confInvalid' : undefined
  }

  appendConf(change: ConfChange): LogIndex {
    const { log, election, membership, replication } = this.#options
    const entry = log.append(election.term, 'conf', encodeConfChange(change))
    membership.appended(entry)
    replication.markDirty()
    return entry.index
  }

  /** Proposes leaving a joint configuration once it is applied. Every leader does so, in case its predecessor failed halfway. */
  leaveJoint(): void {
    const { log, membership } = this.#options
    if (membership.isJoint && !membership.hasUnapplied(log.lastIndex) && this.hasCommittedInTerm && !this.isTransferring) {
      this.appendConf(LEAVE_JOINT)
    }
  }

  /** Handles an applied membership change. Returns whether this replica may still lead. */
  membersChanged(): boolean {
    const { membership, replication } = this.#options
    if (!membership.isVoter) {
      // Announce the commit index first, so that the remaining voters can elect a leader without this replica.
      replication.heartbeat(this.reads.round)
      return false
    }
    if (!membership.conf.voters.includes(this.#transfer.to)) this.#transfer.end()
    replication.membersChanged()
    // A smaller quorum may already have entries that the larger one lacked.
    if (replication.commit()) this.#committed()
    this.#confirmReads()
    return true
  }

  transfer(to: NodeId): 'started' | 'refused' {
    const { node, log, membership, replication } = this.#options
    const progress = replication.progress(to)
    if (to === node || !membership.conf.voters.includes(to) || membership.hasUnapplied(log.lastIndex)) return 'refused'
    if (progress === undefined || progress.isExcluded || progress.state === 'snapshot') return 'refused'
    if (this.isTransferring) return this.#transfer.to === to ? 'started' : 'refused'
    this.#transfer.start(to)
    if (progress.match === log.lastIndex) this.#sendTimeoutNow(to)
    return 'started'
  }

  /**
   * Transfers leadership to the most advanced of `successors`, the first among equals. Returns false if the leader must step down instead,
   * because no transfer is possible or one has failed.
   */
  handOver(successors: readonly NodeId[]): boolean {
    if (this.isTransferring) return true
    if (this.#hasTriedHandover) return false
    this.#hasTriedHandover = true
    const matchOf = (node: NodeId): LogIndex => this.#options.replication.progress(node)?.match ?? INDEX_NONE
    return [...successors].sort((a, b) => matchOf(b) - matchOf(a)).some((to) => this.transfer(to) === 'started')
  }

  /** Sends missing entries to followers, and the heartbeat round that pending reads need. */
  flush(): void {
    const { replication } = this.#options
    if (replication.isDirty) replication.flush()
    if (this.reads.needsRound) replication.heartbeat(this.reads.nextRound())
  }

  get hasOutput(): boolean {
    return this.#options.replication.isDirty || this.reads.needsRound
  }

  #committed(): void {
    if (!this.hasCommittedInTerm) return
    this.reads.enqueueHeld(this.#options.log.commit)
    if (this.#options.membership.isOnlyVoter) this.#confirmReads()
  }

  #confirmReads(): void {
    if (!this.reads.hasUnconfirmed) return
    const { membership, replication } = this.#options
    // A sole voter is its own quorum and needs no heartbeat round.
    const own = membership.isOnlyVoter ? Number.MAX_SAFE_INTEGER : this.reads.round
    this.reads.confirmTo(replication.confirmedRound(own))
  }

  #sendTimeoutNow(to: NodeId): void {
    const { node, election, outbox } = this.#options
    outbox.send({ kind: 'timeoutNow', from: node, to, term: election.term })
  }
}

/**
 * State of a leadership transfer: proposals stop, the target voter catches up and is told to campaign. The transfer is aborted if
 * the target is not elected within an election timeout.
 */
class Transfer {
  #to: NodeId = NODE_NONE
  #elapsedTicks = 0

  /** The target, or NODE_NONE. */
  get to(): NodeId {
    return this.#to
  }

  get isInProgress(): boolean {
    return this.#to !== NODE_NONE
  }

  start(to: NodeId): void {
    this.#to = to
    this.#elapsedTicks = 0
  }

  end(): void {
    this.#to = NODE_NONE
  }

  /** Aborts the transfer after `ticksMax`. */
  tick(ticksMax: number): void {
    if (this.isInProgress && ++this.#elapsedTicks >= ticksMax) this.end()
  }
}
