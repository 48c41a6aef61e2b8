// SPDX-License-Identifier: Apache-2.0
// Decides from a handshake whether either node runs on an empty, stale or foreign disk, and whether this node must stop. A node that
// has lost its votes or log must not take part in Raft (D-050).
import { isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'

/** What a node durably remembers of one peer. */
export interface PeerRecord {
  /** How often the peer's id was readmitted with a new disk. */
  readonly generation: number
  /** '' until a disk of that generation has completed a handshake. */
  readonly disk: string
  /** The peer's latest incarnation that admitted this node. The peer has made it durable as its `ownBoot`, so only an older copy has less. */
  readonly boot: number
  /** This node's latest incarnation that admitted the peer. Restarting does not raise it; only a successful handshake with that peer does. */
  readonly ownBoot: number
}

export const UNKNOWN_PEER: PeerRecord = Object.freeze({ generation: 0, disk: '', boot: 0, ownBoot: 0 })

/** What a data directory held when its node first talked to peers. 'member': it was readmitted, or written by a release that did not record this. */
export type DiskOrigin = (typeof DISK_ORIGINS)[number]
/** In the order of their numbers in the handshake. */
export const DISK_ORIGINS = ['member', 'empty', 'standalone', 'restored'] as const

/** Identifies the cluster and disk generation that a node's data belongs to. */
export interface Lineage {
  /** '' until the node has learnt it. */
  readonly clusterId: string
  readonly generation: number
  readonly origin: DiskOrigin
}

export const UNKNOWN_LINEAGE: Lineage = Object.freeze({ clusterId: '', generation: 0, origin: 'member' })

export interface DiskEvidence extends Lineage {
  /** The node knows a leader of the metadata. */
  readonly hasQuorum: boolean
  /** The sender's record of the other node. */
  readonly record: PeerRecord
}

export interface HandshakeSide {
  readonly node: NodeId
  readonly disk: string
  readonly boot: number
  /** Absent for a release that sends none. */
  readonly evidence?: DiskEvidence
}

export interface LocalSide extends Required<HandshakeSide> {
  /** This node has never completed a handshake with a stateful node. */
  readonly isAlone: boolean
  /** The peer's id is a member of this node's cluster. */
  readonly expectsPeer: boolean
}

export type DiskFault = 'foreign' | 'retired' | 'replaced' | 'stale'

export type DiskVerdict =
  | { readonly kind: 'accept' }
  /** 'refuse': the peer's disk is wrong. 'stop': this node's is. 'dispute': they must not talk, but nothing proves this node wrong. */
  | { readonly kind: 'refuse' | 'stop' | 'dispute'; readonly fault: DiskFault; readonly cause: string }

export function compareDisks(self: LocalSide, peer: HandshakeSide): DiskVerdict {
  const ownFault = faultOf(self, peer)
  const peerFault = faultOf(peer, self)
  // Two nodes of one cluster that each hold evidence against the other believe their own.
  if (peerFault !== undefined && peerFault !== 'foreign') return { kind: 'refuse', fault: peerFault, cause: causeOf(peerFault, peer, self) }
  if (ownFault === undefined) return { kind: 'accept' }
  return { kind: mustStop(ownFault, self, peer) ? 'stop' : 'dispute', fault: ownFault, cause: causeOf(ownFault, self, peer) }
}

const NO_EVIDENCE: DiskEvidence = Object.freeze({ ...UNKNOWN_LINEAGE, hasQuorum: false, record: UNKNOWN_PEER })

const evidenceOf = ({ evidence = NO_EVIDENCE }: HandshakeSide): DiskEvidence => evidence

/** The defect in the subject's disk that the witness's records show, if any. */
function faultOf(subject: HandshakeSide, witness: HandshakeSide): DiskFault | undefined {
  const claimed = evidenceOf(subject)
  const { clusterId, record } = evidenceOf(witness)
  if (clusterId !== '' && claimed.clusterId !== '' && clusterId !== claimed.clusterId) return 'foreign'
  // A higher generation means that the witness was down during a rejoin: its record is obsolete.
  if (claimed.generation !== record.generation) return claimed.generation < record.generation ? 'retired' : undefined
  if (record.disk !== '' && record.disk !== subject.disk) return 'replaced'
  // The subject's running incarnation may have completed another handshake since it wrote this hello.
  const isStale = subject.evidence !== undefined && record.boot > claimed.record.ownBoot && record.boot !== subject.boot
  return isStale ? 'stale' : undefined
}

/** A node stops only on evidence that a peer with a wrong disk could not hold against a healthy member. */
function mustStop(fault: DiskFault, self: LocalSide, peer: HandshakeSide): boolean {
  const { origin, clusterId } = self.evidence
  const witness = evidenceOf(peer)
  // A stateless broker may have outlived the cluster that it remembers.
  if (isBrokerNode(peer.node)) return false
  if (fault === 'stale' || (fault === 'retired' && clusterId === witness.clusterId)) return true
  if (origin === 'empty' && clusterId === '') return true
  // What remains is a cluster of one node that uses the id of another cluster's member. After a restore, that is intended.
  const isIdTaken = witness.record.disk === '' ? witness.record.generation > 0 : witness.record.disk !== self.disk
  if (!isIdTaken || !self.isAlone || self.expectsPeer || origin === 'restored') return false
  return origin === 'empty' || witness.hasQuorum
}

function causeOf(fault: DiskFault, subject: HandshakeSide, witness: HandshakeSide): string {
  const { clusterId, record } = evidenceOf(witness)
  switch (fault) {
    case 'foreign':
      return `node ${subject.node} has the data of cluster ${evidenceOf(subject).clusterId}, node ${witness.node} that of cluster ${clusterId}`
    case 'retired':
      return `node ${witness.node} knows that node ${subject.node} was readmitted, and this disk is not the one that it rejoined with`
    case 'replaced':
      return `node ${witness.node} knows node ${subject.node} with another disk, ${record.disk}: node ${subject.node} has lost its data, or another node uses its id`
    case 'stale':
      return `node ${witness.node} has seen a later start of node ${subject.node} than its disk records: the data was lost or replaced by an earlier copy`
  }
}
