// SPDX-License-Identifier: Apache-2.0
// Readmission of a node id with a new disk, as one member serves it.
import type { NodeId } from '#base/port/peer-transport'

/** In the order of their numbers on the wire. 'removing': the old disk is leaving the groups. 'joining': the new one is catching up. */
export const REJOIN_PHASES = ['done', 'removing', 'joining'] as const

/** The latest rejoin of a node id. It is stored in the metadata, so that an interrupted command can be repeated. */
export interface Rejoin {
  /** How often the id was readmitted. Members refuse the disks of earlier generations. */
  readonly generation: number
  readonly phase: (typeof REJOIN_PHASES)[number]
  /** The node voted in the metadata, and is to be promoted again. */
  readonly wasVoter: boolean
  /** The commit index of each group after the previous generation had left it. */
  readonly indexes: readonly (readonly [group: number, index: number])[]
}

export interface RejoinState extends Rejoin {
  readonly clusterId: string
  /** The node has served as a member, and is none now. */
  readonly isRemoved: boolean
}

/** All calls reject with notReady while the member is starting. */
export interface RejoinClient {
  /** Generation 0 for an id that has never rejoined. Linearizable: rejects without a quorum. */
  state(node: NodeId): Promise<RejoinState>
  /** Resolves when it is committed. Rejects with invalid for a generation that has been superseded. */
  save(node: NodeId, rejoin: Rejoin): Promise<void>
  /** Records in a log that the node has none of its messages. Only on the leader of the log. */
  resetReplica(group: number, node: NodeId): Promise<void>
}
