// SPDX-License-Identifier: Apache-2.0
// Where the replicas of each Raft group are, and which of them are being moved. Operators know every group, log or not, by its group id.
import type { NodeId } from '#base/port/peer-transport'
import type { LogId } from '../engine-client.ts'

/** The group id of log 0. */
export const FIRST_LOG_GROUP = 0x1000

export const groupOfLog = (log: LogId): number => FIRST_LOG_GROUP + log

export interface GroupReplicas {
  readonly group: number
  /** What the group stores, such as 'sessions' or 'partition 3 of orders'. */
  readonly content: string
  /** Undefined if no responding node leads the group. */
  readonly leader: NodeId | undefined
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
  /** Nodes whose replica is still being filled. */
  readonly joining: readonly NodeId[]
  /** Nodes whose replica is being moved away. */
  readonly leaving: readonly NodeId[]
  /** The size of one replica. Known only for a log with a responding host. */
  readonly bytes: number | undefined
}

export const MOVE_PHASES = ['waiting', 'copying', 'finishing'] as const

export interface ReplicaMove {
  readonly group: number
  readonly content: string
  /** The node that gives up its replica. Undefined if the group gains one. */
  readonly source: NodeId | undefined
  /** Undefined if the group only loses a replica. */
  readonly target: NodeId | undefined
  /** The node that sends the data. */
  readonly leader: NodeId | undefined
  readonly phase: (typeof MOVE_PHASES)[number]
  /** Undefined for a metadata group, and while no other replica responds. */
  readonly totalBytes: number | undefined
  readonly copiedBytes: number
  readonly bytesPerSecond: number
  /** Undefined unless the copy is gaining on the log. */
  readonly secondsLeft: number | undefined
}

export interface Collected<Entry> {
  readonly entries: readonly Entry[]
  /** Nodes that did not respond. */
  readonly missing: readonly NodeId[]
}

/** Works on every node, also without a quorum. */
export interface ReplicaDirectory {
  /** The limit on what each node receives for moves, in bytes per second. */
  readonly moveRate: number
  /** All groups in ascending order, or those that are placed on `node`. */
  groupIds(node?: NodeId): readonly number[]
  /** In the order of `groups`, without those that do not exist. */
  describe(groups: readonly number[]): Promise<Collected<GroupReplicas>>
  /** Sorted by group. */
  moves(): Promise<Collected<ReplicaMove>>
}

/** A log of a topic or queue. */
export interface LogLocation {
  /** Undefined until the first message has created the log. */
  readonly log: LogId | undefined
  readonly partition?: number | undefined
  /** False for a log that new messages do not go to, but that may hold earlier ones. */
  readonly isCurrent: boolean
  /** Set if the messages are only in memory: that of `home`, or else of each broker. */
  readonly isInMemory?: boolean
  readonly home?: NodeId
}

/** An array, or the equivalent for a topic with very many partitions. */
export interface LogLocations {
  readonly length: number
  at(index: number): LogLocation | undefined
}

export interface LocateRequest {
  readonly name: string
  readonly vhost: string
  /** Finds the logs of an MQTT topic or filter. */
  readonly locateTopic: (filter: string) => Promise<LogLocations>
}

/** Resolves the name of one of a protocol's topics or queues, and creates nothing. Rejects with notFound. */
export type Locator = (request: LocateRequest) => Promise<LogLocations>
