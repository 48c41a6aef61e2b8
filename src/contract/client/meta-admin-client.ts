// SPDX-License-Identifier: Apache-2.0
// Members and leaders of the Raft groups of the cluster, as one node knows and changes them.
import type { NodeId } from '#base/port/peer-transport'

export interface MetaGroupStatus {
  readonly group: number
  readonly role: string
  readonly term: number
  /** 0 while none is known. */
  readonly leader: NodeId
  readonly commit: number
  readonly applied: number
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
  /** Of a log, which follows the members of the metadata by itself: so many of them are to vote in it. 0 for a group that is changed by an operator. */
  readonly votesMax: number
  /** Of a log: members that have its newest records only. */
  readonly partial: readonly NodeId[]
}

/** A new node becomes a learner first, and a voter when it has caught up (R34). */
export type MemberChange = 'addLearner' | 'promote' | 'remove'

/** A node that is in the cluster, or was. */
export interface MetaMember {
  readonly node: NodeId
  /** 'host:port' at which the others reach it; '' when none is stored. */
  readonly address: string
  /** The highest cluster version that its program has announced (R55); 0 when it has never served as a member. */
  readonly programVersion: number
}

/** What a node reports about itself. */
export interface NodeHealth {
  readonly roles: readonly string[]
  /** The reasons that /health/ready gives; empty when the node is ready. */
  readonly unready: readonly string[]
}

export interface MetaMembers {
  /** Describes the answering node. Absent from earlier releases. */
  readonly health?: NodeHealth
  /** The version that the whole cluster runs at. */
  readonly clusterVersion: number
  /** By node id. */
  readonly members: readonly MetaMember[]
}

/** Of a node in the cluster. 'removed': it has served as a member, and is in no group any more. 'stranger': it has never served, and is in no group. */
export type Standing = 'member' | 'removed' | 'stranger'

/** Rejections of changes: notLeader, conflict (another change is under way), invalid, notFound (no such group), outcomeUnknown. */
export interface MetaAdminClient {
  status(): Promise<readonly MetaGroupStatus[]>
  /** The same for all these nodes, at once. Resolves when the change is committed and in effect. Only on the leader of the group. */
  changeMembers(group: number, change: MemberChange, nodes: readonly NodeId[]): Promise<void>
  /** Only on the leader of the group. Resolves when it leads no more. */
  transferLeadership(group: number, to: NodeId): Promise<void>
  /** As the node that is asked has applied it: answered also while the cluster has no majority. */
  members(): Promise<MetaMembers>
  /** What must be the same on all nodes, as the one that is asked has it: 'engine.stripes' is 4. */
  numbers(): Promise<ReadonlyMap<string, number>>
  /** As a majority confirms after the call; rejects without one. */
  standing(node: NodeId): Promise<Standing>
  /** Gives a log up that lacks the majority of its voters for ever, on all nodes, with its messages. On any node; resolves when it is committed. Rejects with invalid for a group that can't be given up. */
  dropLog(group: number): Promise<void>
  /** Where a node is reached, for all others. On any node; resolves when it is committed. Rejects with invalid for what is no address. */
  setAddress(node: NodeId, address: string): Promise<void>
  /** Lets in a node without data that is reached at this address, and gives it its id. It becomes a member within moments. On any node. */
  admitBroker(address: string): Promise<NodeId>
  /** The votes of a node in the logs, and what it leads, go to others; or it takes part again. On any node; resolves when it is committed. */
  drain(node: NodeId, isDrained: boolean): Promise<void>
  /** The node has left all groups. On any node; resolves when it is committed. */
  removeAddress(node: NodeId): Promise<void>
}
