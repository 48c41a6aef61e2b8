// SPDX-License-Identifier: Apache-2.0
// Classifies messages for the handling of terms.
import { assertNever } from '#base/assert'
import type { AppendRequest, HeartbeatRequest, Message, SnapshotOffer, TimeoutNow } from './message.ts'

export type LeaderMessage = AppendRequest | HeartbeatRequest | SnapshotOffer | TimeoutNow

/** Whether only a leader sends this kind of message. */
export function isFromLeader(message: Message): message is LeaderMessage {
  switch (message.kind) {
    case 'appendRequest':
    case 'heartbeatRequest':
    case 'snapshotOffer':
    case 'timeoutNow':
      return true
    case 'preVoteRequest':
    case 'preVoteResponse':
    case 'voteRequest':
    case 'voteResponse':
    case 'appendResponse':
    case 'heartbeatResponse':
    case 'logLost':
      return false
    default:
      return assertNever(message)
  }
}

/** Whether the receiver adopts a higher term from the message. Pre-votes name a term that may never start. */
export const raisesTerm = (message: Message): boolean =>
  message.kind !== 'preVoteRequest' && !(message.kind === 'preVoteResponse' && message.granted)
