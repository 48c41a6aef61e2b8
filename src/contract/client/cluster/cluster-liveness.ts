// SPDX-License-Identifier: Apache-2.0
// Broker liveness, and this broker's connectivity to the metadata quorum. An incarnation that stays silent for too long is fenced
// permanently, and other brokers close its sessions.
import type { BrokerIdentity } from '../../record/session.ts'

/** Callbacks are synchronous and must not throw. */
export interface LivenessListener {
  /** Broker incarnations were fenced, possibly including this one. */
  fenced(): void
  /**
   * Clients should fail over: this node is isolated, was removed, or cannot reach the metadata while another node can. Repeated while
   * that lasts.
   */
  cutOff(): void
}

/**
 * The brokers' rights to append. A broker that does not confirm a takeover in time loses its right until it has closed the connections
 * whose sessions have moved. Unlike a fence, that leaves its other clients connected (D-4190).
 */
export interface AppendRights {
  /** Whether this broker must renew its right. */
  readonly isRevoked: boolean
  /** Resolves when no log stores the broker's earlier batches after one that this node appends from then on. */
  revoke(broker: BrokerIdentity): Promise<void>
  /** Learns of all revocations and fences so far, calls `closeMoved`, and then appends under the current right. */
  renew(closeMoved: () => Promise<void>): Promise<void>
  /** Fails the unsent batches that have a message of this publisher, until `settled` resolves. */
  withdraw(publisher: number, settled: Promise<void>): void
  /** Calls `listener` after each revocation of any broker's right. */
  watch(listener: () => void): void
}

export interface ClusterLiveness {
  readonly appendRights: AppendRights
  /** False when the metadata could not be reached for five seconds, or the node was removed: no session can be opened here. */
  readonly hasMetadata: boolean
  /**
   * No client may stay connected. Either no quorum has answered for six seconds and `cluster.disconnect_without_quorum` is on, or the
   * disk hangs or is full while those of other nodes work.
   */
  readonly isIsolated: boolean
  /** This broker's current incarnation. */
  readonly incarnation: BrokerIdentity
  /** Registers a new incarnation after fencing. Retries until it succeeds. */
  renew(): Promise<BrokerIdentity>
  /** Fencing an incarnation also fences the node's earlier ones. */
  isFenced(incarnation: BrokerIdentity): boolean
  watch(listener: LivenessListener): void
}
