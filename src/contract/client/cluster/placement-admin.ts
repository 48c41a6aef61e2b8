// SPDX-License-Identifier: Apache-2.0
// Manual control of the replicas and leaders of logs, and the state of the metadata quorum. Works on any node of a cluster.
import type { NodeId } from '#base/port/peer-transport'
import type { LogId } from '../engine-client.ts'

export interface LogAssignment {
  /** The first is the preferred leader. */
  readonly voters: readonly NodeId[]
  /** Set once an operator has chosen the voters. Balancing then leaves the log alone. */
  readonly isPinned?: boolean
  /** The state before a manual reassignment that is still in progress. */
  readonly original?: { readonly voters: readonly NodeId[] } | undefined
}

export interface ReassignmentRefusal {
  readonly reason: 'replica-count' | 'node' | 'not-in-progress' | 'not-ready'
  readonly message: string
}

export interface QuorumReplica {
  readonly node: NodeId
  /** Undefined if the node did not respond. */
  readonly lastIndex: number | undefined
}

export interface QuorumStatus {
  readonly leader: NodeId
  readonly term: number
  readonly commit: number
  readonly voters: readonly QuorumReplica[]
  readonly learners: readonly QuorumReplica[]
}

/** Rejections are retriable, and leave the outcome unknown. */
export interface PlacementAdmin {
  /** Undefined while the log has not been placed. */
  assignmentOf(log: LogId): LogAssignment | undefined
  /** Resolves when `assignmentOf` reflects all earlier changes. */
  upToDate(): Promise<void>
  /** Starts moving each log to the given voters, or cancels its move for null. Resolves with the refusals once the rest is committed. */
  reassign(targets: ReadonlyMap<LogId, readonly NodeId[] | null>): Promise<ReadonlyMap<LogId, ReassignmentRefusal>>
  /** Resolves when `from` has stepped down. Also rejects if `to` is down, drained or short of disk space. */
  transferLeadership(log: LogId, from: NodeId, to: NodeId): Promise<void>
  /** The root group as its leader sees it; undefined if no leader responds. */
  describeQuorum(): Promise<QuorumStatus | undefined>
}
