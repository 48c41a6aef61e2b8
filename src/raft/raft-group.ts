// SPDX-License-Identifier: Apache-2.0
// A replicated group as the other layers see it.
import type { ConfChange } from './core/conf-change.ts'
import { type ConfState, type GroupId, type LogIndex, NODE_NONE, type NodeId, TERM_NONE, type Term } from './core/message.ts'
import type { Role } from './core/vote/election.ts'
import type { ProposalWaiter } from './pending-proposals.ts'

/** What a replica knows about its group. */
export interface GroupStatus {
  readonly id: GroupId
  readonly role: Role
  readonly term: Term
  /** NODE_NONE while the leader is unknown. */
  readonly leader: NodeId
  readonly commit: LogIndex
  readonly applied: LogIndex
  readonly lastIndex: LogIndex
  readonly conf: ConfState
  /** On a leader, the members that are unresponsive or well behind the commit index. */
  readonly absent: readonly NodeId[]
}

/** The status of a replica that is not restored yet. */
export const INITIAL_STATUS: Omit<GroupStatus, 'id'> = Object.freeze({
  role: 'follower',
  term: TERM_NONE,
  leader: NODE_NONE,
  commit: 0,
  applied: 0,
  lastIndex: 0,
  conf: Object.freeze({ voters: [], learners: [], outgoing: [], learnersNext: [] }),
  absent: Object.freeze([]),
})

/** Any replica accepts proposals and reads; a follower forwards them to the leader. */
export interface RaftGroup {
  readonly id: GroupId
  /** Whether this replica leads and has applied all entries of earlier terms. */
  readonly isLeader: boolean
  /** NODE_NONE while the leader is unknown. */
  readonly leader: NodeId
  readonly term: Term
  readonly applied: LogIndex
  /**
   * Proposes a command, whose bytes must not change afterwards. The waiter is called exactly once, synchronously if the proposal is
   * refused.
   */
  propose(data: Buffer, waiter: ProposalWaiter): void
  /** Resolves when everything committed at the time of the call is applied. Rejects with notLeader, proposalDropped, notReady or stopping. */
  readIndex(): Promise<void>
  status(): GroupStatus
  /** Whether a replica is being streamed entries and durably has those up to `index`. Always false on a non-leader. */
  follows(node: NodeId, index: LogIndex): boolean
  /** On a leader, the replicas whose disks could not take the last snapshot, and which still need one. */
  readonly tooFullForSnapshot: readonly NodeId[]
  /** Whether this replica leads, or has heard from its leader within the election timeout. A learner keeps `leader` when that node falls silent. */
  readonly hearsLeader: boolean
  /** On a leader, the snapshot bytes sent to replicas that have not caught up yet. Another leader would have to send them again. */
  readonly catchUpBytes: number
  /** Whether this replica has never taken part in an election or heard from a leader. */
  readonly canBootstrap: boolean
  /**
   * Commits `voters`, which include this node, to the local log without a quorum. The caller guarantees that the present voters can never elect a leader, that all
   * other replicas are empty, and that no other node does the same.
   */
  bootstrap(voters: readonly NodeId[]): void
  /** Only on the leader. Resolves when the change is committed and in effect. Rejects with notLeader, conflict, invalid or outcomeUnknown. */
  changeMembers(change: ConfChange): Promise<void>
  /** Only on the leader. Resolves when this replica no longer leads. Rejects with notLeader, notReady, invalid or outcomeUnknown. */
  transferLeadership(to: NodeId): Promise<void>
  /** Fails the pending requests, proposals with outcomeUnknown, and refuses all further ones. */
  abandonRequests(): void
}
