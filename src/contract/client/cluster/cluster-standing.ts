// SPDX-License-Identifier: Apache-2.0
// Which brokers of a cluster count as alive, and whether this one can reach the metadata. A life of a broker that was silent for too long is fenced: its sessions are closed by others, for good.
import type { BrokerIdentity } from '../../record/session.ts'

/** What is told must be taken at once, and without an exception. */
export interface StandingFollower {
  /** Lives of brokers have been fenced, perhaps that of this one. */
  fenced(): void
  /** This node has lost the metadata while another one reaches it, is isolated, or was removed: clients are better off elsewhere. Told again as long as it is so. */
  cutOff(): void
}

export interface ClusterStanding {
  /** False when the metadata could not be reached for five seconds, or the node was removed: no session can be opened here. */
  readonly hasMetadata: boolean
  /** No quorum has answered for six seconds, and `cluster.disconnect_without_quorum` is on: no client may stay connected. */
  readonly isIsolated: boolean
  /** The life that the broker of this node leads. */
  readonly life: BrokerIdentity
  /** Begins another one, after this one was fenced. Tries until it is registered. */
  renew(): Promise<BrokerIdentity>
  /** Earlier lives of the same node are fenced as well. */
  isFenced(life: BrokerIdentity): boolean
  follow(follower: StandingFollower): void
}
