// SPDX-License-Identifier: Apache-2.0
// Options of the Raft core, and the outcomes of proposals and reads.

import type { ReadNumber } from './leader/read-index.ts'
import type { ReplicationLimits } from './leader/replication.ts'
import type { StableTerms } from './log.ts'
import type { Entry, HardState, LogIndex, LogStart, NodeId, Term } from './message.ts'

/** Memory limits of a group. Sizes include a fixed overhead per entry. */
export interface RaftLimits extends ReplicationLimits {
  /** Proposed but uncommitted entries. A single proposal is always admitted, whatever its size. */
  readonly uncommittedBytesMax: number
  /** Entries that are not yet durable or applied. Lets a slow state machine exert backpressure on proposers. */
  readonly windowBytesMax: number
  /** Applied entries that a leader keeps in memory for followers that have not acknowledged them. */
  readonly trailingBytes: number
  /** Pending ReadIndex requests. */
  readonly readsMax: number
}

/** The largest useful value of `RaftTiming.backoffMax`. */
export const BACKOFF_MAX = 32

export interface RaftTiming {
  /** The election timeout is random in [electionTicks, 2 * electionTicks). A leader steps down after this long without a quorum. */
  readonly electionTicks: number
  readonly heartbeatTicks: number
  /** Each further leaderless term doubles the election timeout, up to this factor (default 1). Read at every tick. */
  readonly backoffMax?: () => number
}

export interface RaftCoreOptions {
  readonly node: NodeId
  readonly hardState: HardState
  readonly start: LogStart
  readonly lastIndex: LogIndex
  /** The state machine's applied index. */
  readonly applied: LogIndex
  /** The membership changes in the log, in order. */
  readonly confEntries: readonly Entry[]
  readonly stable: StableTerms
  readonly limits: RaftLimits
  readonly timing: RaftTiming
  /** Returns an integer in [min, max]. */
  readonly random: (min: number, max: number) => number
  /**
   * For a node that was removed and added again with an empty disk: the commit index after its removal. Below that index it replays configurations in which its
   * predecessor was a voter, so it neither campaigns nor votes.
   */
  readonly rejoinIndex?: LogIndex | undefined
  /** Recovery discarded an incomplete end of the log, which may have held acknowledged entries. */
  readonly hadTornTail?: boolean
  /** Whether a node's replica needs only recent entries, and so gets a snapshot instead of old ones. */
  readonly skipsAhead?: (node: NodeId) => boolean
  /**
   * The nodes that should lead instead of this one, whose disk is stalled, in order of preference. If they form a quorum, a leader hands
   * over and a follower campaigns late. Read at every tick.
   */
  readonly successors?: () => readonly NodeId[]
}

/**
 * 'overLimit': a `RaftLimits` bound is reached. 'transferring': a leadership transfer is in progress. The last three concern
 * membership changes.
 */
export type RefusedReason = 'notLeader' | 'overLimit' | 'transferring' | 'confPending' | 'termNotCommitted' | 'confInvalid'

/** 'appended' is no guarantee: the proposal succeeds only when an entry with this index and term is applied. */
export type ProposeOutcome =
  | { readonly kind: 'appended'; readonly index: LogIndex; readonly term: Term }
  | { readonly kind: 'refused'; readonly reason: RefusedReason }

export type ReadOutcome =
  | { readonly kind: 'accepted'; readonly read: ReadNumber }
  | { readonly kind: 'refused'; readonly reason: 'notLeader' | 'overLimit' }
