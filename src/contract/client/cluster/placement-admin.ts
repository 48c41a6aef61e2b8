// SPDX-License-Identifier: Apache-2.0
// Manual control of the replicas and leaders of logs, and the state of the metadata quorum. Works on any node of a cluster.
import type { NodeId } from '#base/port/peer-transport'
import type { LogId } from '../engine-client.ts'

/** A topic's replication factor after a change. Each change raises the revision, so a node with an outdated topic cannot undo it (D-3080). */
export interface ChangedFactor {
  readonly replicas: number
  readonly revision: number
}

export const REPLICAS_MAX = 5

/** Rounds up to odd: an even replica count adds no fault tolerance to a quorum. */
export const roundedFactor = (factor: number): number => Math.min(factor | 1, REPLICAS_MAX)

export interface LogAssignment {
  /** The number of voters, if enough engines exist. */
  readonly replicas: number
  /** Set once `replicas` has been changed: the topic's revision at that time. Only a higher one changes it again. */
  readonly factorRevision?: number | undefined
  /** The first is the preferred leader. */
  readonly voters: readonly NodeId[]
  /** Set once an operator has chosen the voters. Balancing then leaves the log alone. */
  readonly isPinned?: boolean
  /** The state before a manual reassignment that is still in progress. */
  readonly original?: { readonly voters: readonly NodeId[] } | undefined
}

export interface Reassignment {
  /** Null cancels the move in progress. */
  readonly voters: readonly NodeId[] | null
  /** The revision of the topic's replication factor; 0 if it has never changed. */
  readonly factorRevision: number
  /** Why the number of voters may not change, if so. */
  readonly fixedBecause?: string | undefined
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
  /** Starts or cancels the move of each log. Resolves with the refusals once the rest is committed. */
  reassign(targets: ReadonlyMap<LogId, Reassignment>): Promise<ReadonlyMap<LogId, ReassignmentRefusal>>
  /** Resolves when `from` has stepped down. Also rejects if `to` is down, drained or short of disk space. */
  transferLeadership(log: LogId, from: NodeId, to: NodeId): Promise<void>
  /** The root group as its leader sees it; undefined if no leader responds. */
  describeQuorum(): Promise<QuorumStatus | undefined>
}
