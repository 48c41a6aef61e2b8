// SPDX-License-Identifier: Apache-2.0
// Permanent partial failures that leave a working quorum (T11). Each has kept some other system from electing a leader.
import type { NodeId } from '#raft'
import type { Cluster } from './cluster.ts'
import type { HostSettings } from './cluster-configuration.ts'

export interface Topology {
  readonly name: string
  readonly voters: number
  /** Overrides the generated settings. */
  readonly settings?: Partial<HostSettings>
  /** Called once a leader exists. Returns the nodes that must keep serving, which are the only ones that clients call. */
  readonly apply: (cluster: Cluster, leader: NodeId) => readonly NodeId[]
  /** The number of elections allowed before leadership stabilizes. */
  readonly electionsMax: number
}

/** So small that a node needs a snapshot after a brief outage. */
export const SMALL_LOG: Partial<HostSettings> = { segmentBytes: 1024, walBytesMax: 2048, trailingBytes: 0 }

const FLAP_MS = 700
const SLOW_SYNC_MS = 500
/** The delay of a slow link or store, as a fraction of the election timeout. */
const LATE_RATIO = 0.3

export const TOPOLOGIES: readonly Topology[] = [
  {
    name: 'one broken link between the leader and a follower of three',
    voters: 3,
    apply: (cluster, leader) => {
      const [other, third] = othersThan(cluster, leader)
      cutBoth(cluster, leader, other as NodeId)
      return [leader, third as NodeId]
    },
    electionsMax: 4,
  },
  {
    name: 'five nodes, of which the fourth reaches only the second and the fifth only the third',
    voters: 5,
    apply: (cluster) => {
      for (const [a, b] of [
        [1, 4],
        [3, 4],
        [5, 4],
        [1, 5],
        [2, 5],
      ] as const)
        cutBoth(cluster, a, b)
      return [1, 2, 3]
    },
    electionsMax: 6,
  },
  {
    name: 'a leader that can send but not receive',
    voters: 3,
    apply: (cluster, leader) => {
      const others = othersThan(cluster, leader)
      for (const other of others) cluster.peers.cut(other, leader)
      return others
    },
    electionsMax: 4,
  },
  {
    name: 'a leader that can receive but not send',
    voters: 3,
    apply: (cluster, leader) => {
      const others = othersThan(cluster, leader)
      for (const other of others) cluster.peers.cut(leader, other)
      return others
    },
    electionsMax: 4,
  },
  {
    // The leader's window fills up, and its connection never breaks. It must send again once heartbeats are answered (R23).
    name: 'a follower that can receive but not send',
    voters: 3,
    settings: { inflightMessagesMax: 2 },
    apply: (cluster, leader) => {
      const [other, third] = othersThan(cluster, leader)
      cluster.peers.cut(other as NodeId, leader)
      return [leader, third as NodeId]
    },
    electionsMax: 4,
  },
  {
    name: 'a leader with a slow disk',
    voters: 3,
    apply: (cluster, leader) => {
      // If every write took longer than the client timeout, no call would succeed.
      cluster.node(leader)?.slowDisk(Math.min(100, SLOW_SYNC_MS / cluster.configuration.machine.disk.syncDelayMs))
      return cluster.nodes().map(({ id }) => id)
    },
    electionsMax: 6,
  },
  {
    name: 'a slow link between the leader and a follower',
    voters: 3,
    apply: (cluster, leader) => {
      const [other, third] = othersThan(cluster, leader)
      cluster.peers.slow(leader, other as NodeId, 0.9 * electionMs(cluster))
      return [leader, third as NodeId]
    },
    electionsMax: 4,
  },
  {
    name: 'a flapping follower',
    voters: 3,
    apply: (cluster, leader) => {
      const [other, third] = othersThan(cluster, leader)
      flap(cluster, other as NodeId, false)
      return [leader, third as NodeId]
    },
    electionsMax: 4,
  },
  {
    // A follower may apply and acknowledge an entry before its leader applies it, so the leader's reads must wait for it (R27).
    name: 'a leader that applies late and is answered late',
    voters: 3,
    settings: { applyBytesMax: 1 << 22 },
    apply: (cluster, leader) => {
      const lateMs = LATE_RATIO * electionMs(cluster)
      cluster.node(leader)?.slowStore((2 * lateMs) / cluster.configuration.machine.kv.delayMs)
      for (const other of othersThan(cluster, leader)) cluster.peers.slow(other, leader, lateMs)
      return cluster.nodes().map(({ id }) => id)
    },
    electionsMax: 4,
  },
  {
    // The receiver advances and compacts its log between a snapshot and its duplicate (R41).
    name: 'a flapping follower that gets a late duplicate of every snapshot',
    voters: 3,
    settings: SMALL_LOG,
    apply: (cluster, leader) => {
      const { peers } = cluster.configuration
      cluster.peers.conditions = { ...peers, snapshot: { ...peers.snapshot, repeatRatio: 1 } }
      const [other, third] = othersThan(cluster, leader)
      flap(cluster, other as NodeId, false)
      return [leader, third as NodeId]
    },
    electionsMax: 4,
  },
  {
    // A failed transfer must be repeated (R40).
    name: 'a flapping follower whose snapshot transfers break',
    voters: 3,
    settings: SMALL_LOG,
    apply: (cluster, leader) => {
      const { peers } = cluster.configuration
      cluster.peers.conditions = { ...peers, snapshot: { ...peers.snapshot, breakRatio: 0.3 } }
      const [other, third] = othersThan(cluster, leader)
      flap(cluster, other as NodeId, false)
      return [leader, third as NodeId]
    },
    electionsMax: 4,
  },
  {
    // Snapshots arrive while the receiver still applies entries or installs an earlier one (R41).
    name: 'a flapping follower with a slow store',
    voters: 3,
    settings: SMALL_LOG,
    apply: (cluster, leader) => {
      const [other, third] = othersThan(cluster, leader)
      cluster.node(other as NodeId)?.slowStore((2 * FLAP_MS) / cluster.configuration.machine.kv.delayMs)
      flap(cluster, other as NodeId, false)
      return [leader, third as NodeId]
    },
    electionsMax: 4,
  },
]

const electionMs = ({ configuration: { host } }: Cluster): number => host.tickMs * host.timing.electionTicks

const othersThan = (cluster: Cluster, leader: NodeId): readonly NodeId[] =>
  cluster
    .nodes()
    .map(({ id }) => id)
    .filter((id) => id !== leader)

function cutBoth({ peers }: Cluster, a: NodeId, b: NodeId): void {
  peers.cut(a, b)
  peers.cut(b, a)
}

/** Cuts and restores the node's links in turn, until the cluster is healed. */
function flap(cluster: Cluster, node: NodeId, cut: boolean, healCount = cluster.healCount): void {
  if (healCount !== cluster.healCount) return
  for (const other of othersThan(cluster, node)) {
    if (cut) cutBoth(cluster, node, other)
    else
      for (const [a, b] of [
        [node, other],
        [other, node],
      ] as const)
        cluster.peers.restore(a, b)
  }
  cluster.world.schedule('fault', undefined, FLAP_MS, () => flap(cluster, node, !cut, healCount))
}
