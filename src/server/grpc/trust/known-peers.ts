// SPDX-License-Identifier: Apache-2.0
// A node's durable record of its own disk and its peers' disks. A node that returns with another disk has lost its votes and its log.
import type { NodeId } from '#base/port/peer-transport'
import { type Lineage, type PeerRecord, UNKNOWN_LINEAGE, UNKNOWN_PEER } from './disk-evidence.ts'

export interface KnownPeers {
  readonly lineage: Lineage
  /** The highest cluster version that this node has seen; 0 if it has recorded none. */
  readonly clusterVersion: number
  /** No stateful peer has ever been admitted. */
  readonly isAlone: boolean
  /** The members' last known addresses. */
  readonly addresses: ReadonlyMap<NodeId, string>
  get(node: NodeId): PeerRecord
  /** Takes effect at once, and resolves when it is durable. */
  remember(node: NodeId, record: PeerRecord): Promise<void>
}

/** For a process without a disk. */
export const NO_KNOWN_PEERS: KnownPeers = Object.freeze({
  lineage: UNKNOWN_LINEAGE,
  clusterVersion: 0,
  isAlone: true,
  addresses: new Map(),
  get: () => UNKNOWN_PEER,
  remember: () => Promise.resolve(),
})
