// SPDX-License-Identifier: Apache-2.0
// What a group is given by its host.
import type { GroupId, LogIndex, NodeId, Term } from '../core/message.ts'
import type { RaftLimits, RaftTiming } from '../core/raft-core.ts'
import type { Rejection } from '../core/validation.ts'
import type { PeerLink } from '../peer/group-peers.ts'
import type { WritingGroup } from '../writing/write-pipeline.ts'

/** An answer of another replica is awaited for so many times the timeout of an election. */
export const ANSWER_TIMEOUTS = 3

export interface GroupOptions {
  readonly id: GroupId
  readonly node: NodeId
  readonly limits: RaftLimits
  readonly timing: RaftTiming
  /** An integer in [min, max], for the timeouts of elections. */
  readonly random: (min: number, max: number) => number
  /** Proposals that wait until others are finished, before any is refused. */
  readonly waitingBytesMax: number
  /** Most bytes of one call of the state machine. */
  readonly applyBytesMax: number
  /** See `RaftCoreOptions.rejoinIndex`. */
  readonly rejoinIndex?: LogIndex | undefined
  /** Absent on a node that has no others. */
  readonly link: PeerLink | undefined
  /** The group has something to write. */
  readonly schedule: (group: WritingGroup) => void
  readonly onRefused: () => void
  /** So many bytes of entries were read from the log for a replica that is behind. */
  readonly onLoaded: (bytes: number) => void
  /** Another leader is known than before, or none. */
  readonly onLeader: (leader: NodeId, term: Term) => void
  /** That replica has lost what it had acknowledged: it counts for nothing while this one leads (R46). */
  readonly onForgetful: (node: NodeId) => void
  /** Input from a peer was rejected. `peer` is NODE_NONE for an entry whose sender is no longer known. */
  readonly onRejected: (peer: NodeId, reason: Rejection) => void
  readonly crash: (reason: Error) => void
}
