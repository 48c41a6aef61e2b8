// SPDX-License-Identifier: Apache-2.0
// Entries, persistent state and messages of the Raft core.

export type NodeId = number
/** A u32 starting at 1. Never reused after the group is deleted. */
export type GroupId = number
export type LogIndex = number
export type Term = number

export const NODE_NONE: NodeId = 0
/** Before the first entry. */
export const INDEX_NONE: LogIndex = 0
/** Before the first election. */
export const TERM_NONE: Term = 0

/** 'empty' opens a term, 'normal' carries a command, 'conf' a membership change. */
export type EntryKind = 'empty' | 'normal' | 'conf'

export interface Entry {
  readonly index: LogIndex
  readonly term: Term
  readonly kind: EntryKind
  /** Empty for 'empty'. Must not change once proposed. */
  readonly data: Buffer
}

/** The state that a replica persists besides its log. */
export interface HardState {
  readonly term: Term
  /** The candidate voted for in `term`, or NODE_NONE. */
  readonly vote: NodeId
  readonly commit: LogIndex
}

/** The members of a group. `voters` and `learners` are disjoint, and all lists are in ascending order. */
export interface ConfState {
  readonly voters: readonly NodeId[]
  /** Replicas without a vote. */
  readonly learners: readonly NodeId[]
  /** During joint consensus the old voters, whose quorum is also required. Otherwise empty. */
  readonly outgoing: readonly NodeId[]
  /** Voters of `outgoing` that are learners once the change is complete. */
  readonly learnersNext: readonly NodeId[]
}

/** The hard state of a new replica. */
export const HARD_STATE_NONE: HardState = Object.freeze({ term: TERM_NONE, vote: NODE_NONE, commit: INDEX_NONE })

/** The configuration of an empty replica, which stays passive until a leader contacts it. */
export const CONF_NONE: ConfState = Object.freeze({ voters: [], learners: [], outgoing: [], learnersNext: [] })

/** Everything up to `index` is in the state machine and no longer in the log. */
export interface LogStart {
  readonly index: LogIndex
  readonly term: Term
  readonly conf: ConfState
}

/** The log start of an empty replica. */
export const START_NONE: LogStart = Object.freeze({ index: INDEX_NONE, term: TERM_NONE, conf: CONF_NONE })

interface Envelope {
  readonly from: NodeId
  readonly to: NodeId
  /** The sender's term. A term below the receiver's marks the message as stale. Pre-votes define it differently. */
  readonly term: Term
}

/** Asks whether the voter would grant a vote, without changing its state. */
export interface PreVoteRequest extends Envelope {
  readonly kind: 'preVoteRequest'
  /** The term that the election would start. */
  readonly term: Term
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

export interface PreVoteResponse extends Envelope {
  readonly kind: 'preVoteResponse'
  /** The request's term if granted, otherwise the voter's. */
  readonly term: Term
  readonly granted: boolean
  /** The voter's commit index. It lets a candidate learn that a membership change in its log is committed. */
  readonly commit: LogIndex
  readonly commitTerm: Term
}

/** Granted only if the candidate's log is at least as up to date as the voter's. */
export interface VoteRequest extends Envelope {
  readonly kind: 'voteRequest'
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  /** The election is a leadership transfer, so a live leader is no reason to refuse. */
  readonly transfer: boolean
}

export interface VoteResponse extends Envelope {
  readonly kind: 'voteResponse'
  readonly granted: boolean
}

/** Entries that follow (previousIndex, previousTerm). Without entries, a probe for that entry. */
export interface AppendRequest extends Envelope {
  readonly kind: 'appendRequest'
  readonly previousIndex: LogIndex
  readonly previousTerm: Term
  readonly entries: readonly Entry[]
  readonly commit: LogIndex
  /** Numbers the leader's requests within its term, from 1. The response echoes it, which exposes stale responses. */
  readonly sequence: number
}

export interface AppendResponse extends Envelope {
  readonly kind: 'appendResponse'
  /** If accepted, the last durable index that matches the leader's log. If rejected, the request's `previousIndex`. */
  readonly index: LogIndex
  readonly rejected: boolean
  /** If rejected, the last index at which the logs can match, and its term. Otherwise 0. */
  readonly hintIndex: LogIndex
  readonly hintTerm: Term
  /** The request's sequence number; 0 for an unsolicited response. */
  readonly sequence: number
}

export interface HeartbeatRequest extends Envelope {
  readonly kind: 'heartbeatRequest'
  /** min(match, commit), so never beyond the entries that the follower is known to have. */
  readonly commit: LogIndex
  /** The term of the entry at `commit`, by which a follower detects that it lost entries. TERM_NONE if the leader has compacted it. */
  readonly commitTerm: Term
  /** The ReadIndex heartbeat round, scoped to the leader's term. */
  readonly readRound: number
}

export interface HeartbeatResponse extends Envelope {
  readonly kind: 'heartbeatResponse'
  readonly readRound: number
}

/** Snapshot metadata. The data travels on a separate stream and is durable before this message is stepped. */
export interface SnapshotOffer extends Envelope {
  readonly kind: 'snapshotOffer'
  readonly start: LogStart
  readonly formatVersion: number
}

/** Tells the target of a leadership transfer to campaign now. */
export interface TimeoutNow extends Envelope {
  readonly kind: 'timeoutNow'
}

/**
 * Tells a replica that it no longer has entries which it acknowledged up to `index`. `term` is the last one that the sender led. The
 * notice is valid in any term.
 */
export interface LogLostNotice extends Envelope {
  readonly kind: 'logLost'
  readonly index: LogIndex
}

/** Messages between replicas. A replica also sends its own vote and acknowledgement to itself, so that they count only once durable. */
export type Message =
  | PreVoteRequest
  | PreVoteResponse
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | HeartbeatRequest
  | HeartbeatResponse
  | SnapshotOffer
  | TimeoutNow
  | LogLostNotice
