// SPDX-License-Identifier: Apache-2.0
// Inspects and changes the membership and leadership of Raft groups through one node.

import type { NodeId } from '#base/port/peer-transport'
import type { MemoryContents } from '../change/memory-contents.ts'
import type { ReplicaMove } from './cluster/replica-directory.ts'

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
  /** Target voter count of a log, or 0 for a metadata group. */
  readonly votesMax: number
  /** Log members that hold only recent records. */
  readonly partial: readonly NodeId[]
}

/** The membership that a group is to reach. */
export interface GroupAssignment {
  readonly group: number
  readonly replicas: number
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
  /** Hosts whose replicas are being moved away. */
  readonly leaving: readonly NodeId[]
}

/** A new node starts as a learner and is promoted once it has caught up. */
export type MemberChange = 'addLearner' | 'promote' | 'remove'

/** A current or former cluster member. */
export interface MetaMember {
  readonly node: NodeId
  /** 'host:port' at which the others reach it; '' when none is stored. */
  readonly address: string
  /** The highest cluster version that the node has announced; 0 if it has never served. */
  readonly programVersion: number
}

export interface NodeZone {
  readonly node: NodeId
  readonly zone: string
}

/** The state of an upgrade, in words. */
export interface UpgradeSummary {
  /** Whether a rollback is possible, and until when. */
  readonly message: string
  /** What a rollback would delete or break. */
  readonly rollbackRisks: readonly string[]
}

/** The program that a node runs. An unknown field is absent or '', as all are for releases before 0.2.0. */
export interface ProgramIdentity {
  /** The release number, such as '0.2.0'. */
  readonly release?: string
  readonly commit?: string
  readonly build?: string
}

/** What the cluster knows about a member, whether or not it responds. */
export interface KnownNode extends ProgramIdentity {
  readonly node: NodeId
  /** Empty if the node has never reported them. */
  readonly roles: readonly string[]
  /** Why the node is drained: by an operator, or for a long outage. */
  readonly drained: 'operator' | 'outage' | undefined
  /** Whether the root leader is getting its heartbeats. False for all nodes if there is no such leader. */
  readonly isAlive: boolean
}

/** What a node reports about itself. */
export interface NodeHealth extends ProgramIdentity {
  readonly roles: readonly string[]
  /** The reasons that /health/ready gives; empty when the node is ready. */
  readonly unready: readonly string[]
  /** The zones of this node and of all storage members, including members that are down. */
  readonly zones?: readonly NodeZone[]
  /** All members. Absent from earlier releases. */
  readonly known?: readonly KnownNode[]
}

export interface MetaMembers {
  /** Describes the answering node. Absent from earlier releases. */
  readonly health?: NodeHealth
  /** The version that the whole cluster runs at. */
  readonly clusterVersion: number
  /** By node id. */
  readonly members: readonly MetaMember[]
}

/** A node outside all groups is 'removed' if it once served as a member, otherwise a 'stranger'. */
export type MembershipStatus = 'member' | 'removed' | 'stranger'

/** Changes reject with notLeader, conflict (another change is in progress), invalid, notFound (no such group) or outcomeUnknown. */
export interface MetaAdminClient {
  /** The replicas on this node. */
  status(): Promise<readonly MetaGroupStatus[]>
  /** All groups but the root, wherever they are. */
  assignments(): Promise<readonly GroupAssignment[]>
  /** The moves in progress, sorted by group. */
  moves(): Promise<readonly ReplicaMove[]>
  upgrade(): Promise<UpgradeSummary>
  /** What any node and its workers hold only in memory. Earlier releases reject the call. */
  memoryContents(node: NodeId): Promise<MemoryContents>
  /** Applies one change to all `nodes` at once. Leader only. Resolves when committed and in effect. */
  changeMembers(group: number, change: MemberChange, nodes: readonly NodeId[]): Promise<void>
  /** Leader only. Resolves once this node has stepped down. */
  transferLeadership(group: number, to: NodeId): Promise<void>
  /** Reads local state, so it works without a quorum. */
  members(): Promise<MetaMembers>
  /** This node's group and stripe counts, by configuration key. */
  numbers(): Promise<ReadonlyMap<string, number>>
  /** Linearizable: rejects without a quorum. */
  standing(node: NodeId): Promise<MembershipStatus>
  /**
   * Drops a log that has permanently lost its quorum, with its messages, on all nodes. Rejects with invalid for a group that cannot be
   * dropped. This and the following calls work on any node and resolve on commit.
   */
  dropLog(group: number): Promise<void>
  /** Sets a node's peer address. Rejects with invalid if it is malformed. */
  setAddress(node: NodeId, address: string): Promise<void>
  /** Assigns an id to a broker-only node, which becomes a member shortly afterwards. */
  admitBroker(address: string): Promise<NodeId>
  /** Moves a node's log votes and leaderships to other nodes, or makes it eligible again. */
  drain(node: NodeId, isDrained: boolean): Promise<void>
  /** Call after the node has left all groups. */
  removeAddress(node: NodeId): Promise<void>
}
