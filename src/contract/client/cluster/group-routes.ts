// SPDX-License-Identifier: Apache-2.0
// Which nodes host each Raft group. Every node follows the root metadata group, from which these answers come. All other groups run
// only on their hosts, and the remaining nodes are their clients.
import type { NodeId } from '#base/port/peer-transport'

/** A replica's initial membership, which is identical on all nodes that found the group. */
export interface Founders {
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
}

/** How to start a replica that has no log on this node yet. Without voters it begins empty and waits for the leader. */
export interface ReplicaStart extends Founders {
  /** The node may have held and deleted an earlier replica, so it must not vote or campaign before it has this log index. */
  readonly votesFrom?: number
  /** The term in which the empty replica begins, so that it rejects deposed leaders that still count on the earlier one. */
  readonly term?: number
}

/**
 * Groups are named by Raft group id. `founders` is the membership that the log catalogue recorded, and is omitted for the groups that
 * are created with the cluster. Answers can be stale: a node that does not host a group refuses requests for it without effect.
 */
export interface GroupRoutes {
  /** False until all members run a version with placement. Until then every node hosts every group that its roles use. Never reverts. */
  readonly isPlaced: boolean
  /** The nodes that have or are getting a replica, the preferred leader first. */
  hostsOf(group: number, founders?: Founders): readonly NodeId[]
  /** Whether the group is a log with `copies = 1`. */
  hasOneCopy(group: number): boolean
  /** Defined while this node must run a replica. Undefined means that the group does not count on this node, which may delete its replica. */
  replicaOf(group: number, founders?: Founders): ReplicaStart | undefined
  /** Reports groups whose routes may have changed, or undefined for all groups. The listener must not throw. */
  watch(changed: (group: number | undefined) => void): void
}
