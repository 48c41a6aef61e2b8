// SPDX-License-Identifier: Apache-2.0
// Messages between the Raft hosts of two nodes. A request gets at most one response; if that is lost or late, the outcome is unknown.
import type { GroupId, LogIndex, Message, Term } from '../core/message.ts'

/** Assigned by the requesting process. */
export type RequestNumber = number

/** A message of the consensus core of a group. */
export interface ConsensusMessage {
  readonly kind: 'consensus'
  readonly group: GroupId
  readonly message: Message
}

/** A command that a follower forwards to the leader. */
export interface ProposeRequest {
  readonly kind: 'proposeRequest'
  readonly group: GroupId
  readonly request: RequestNumber
  readonly data: Buffer
}

/** The entry that the leader appended. The follower learns the result when it applies that index. */
export interface ProposeResponse {
  readonly kind: 'proposeResponse'
  readonly group: GroupId
  readonly request: RequestNumber
  readonly outcome:
    | { readonly kind: 'appended'; readonly index: LogIndex; readonly term: Term }
    | { readonly kind: 'refused'; readonly reason: PeerRefusal }
}

/** A follower asks from which index on it may serve a linearizable read. */
export interface ReadRequest {
  readonly kind: 'readRequest'
  readonly group: GroupId
  readonly request: RequestNumber
}

export interface ReadResponse {
  readonly kind: 'readResponse'
  readonly group: GroupId
  readonly request: RequestNumber
  readonly outcome: { readonly kind: 'readable'; readonly index: LogIndex } | { readonly kind: 'refused'; readonly reason: PeerRefusal }
}

/** The leader's state hash at an index, for followers to compare. */
export interface StateHashMessage {
  readonly kind: 'stateHash'
  readonly group: GroupId
  readonly index: LogIndex
  /** u32 */
  readonly hash: number
}

/** Why a forwarded request was refused. It had no effect. */
export type PeerRefusal = 'notLeader' | 'overLimit' | 'stopping'

export type PeerMessage = ConsensusMessage | ProposeRequest | ProposeResponse | ReadRequest | ReadResponse | StateHashMessage

/** The heartbeat of a quiescent leader, valid until it is withdrawn. Its last entry is `commit`, which is of `term`. */
export interface StandingHeartbeat {
  readonly group: GroupId
  readonly term: Term
  readonly commit: LogIndex
}

/** The version of the empty set of standing heartbeats with which a session begins. */
export const VERSION_NONE: number = 0

/** Confirms all standing heartbeats of the sender. Lists the changes from version `base` of that set to `version`. */
export interface NodeHeartbeat {
  readonly kind: 'nodeHeartbeat'
  /** Random. Versions are comparable only within a session. */
  readonly session: number
  readonly base: number
  readonly version: number
  readonly added: readonly StandingHeartbeat[]
  readonly removed: readonly GroupId[]
}

export interface NodeHeartbeatResponse {
  readonly kind: 'nodeHeartbeatResponse'
  readonly session: number
  /** The version of the receiver's copy. VERSION_NONE requests the whole set. */
  readonly version: number
}

/** The heartbeat between two nodes, which belongs to no single group. */
export type NodeMessage = NodeHeartbeat | NodeHeartbeatResponse

/** The latency of the sender's disk. A slow node repeats 'slowDisk', and a peer that is not doing the same responds with 'diskLatency'. */
export interface DiskMessage {
  readonly kind: 'slowDisk' | 'diskLatency'
  readonly latencyMs: number
}

export type FrameMessage = PeerMessage | NodeMessage | DiskMessage

export const isDiskMessage = (message: FrameMessage): message is DiskMessage =>
  message.kind === 'slowDisk' || message.kind === 'diskLatency'

export const isNodeMessage = (message: FrameMessage): message is NodeMessage =>
  message.kind === 'nodeHeartbeat' || message.kind === 'nodeHeartbeatResponse'

/** Precedes a snapshot's chunks. The offer is stepped into the core once they are durable. */
export interface SnapshotHeader {
  readonly group: GroupId
  readonly offer: Extract<Message, { kind: 'snapshotOffer' }>
}
