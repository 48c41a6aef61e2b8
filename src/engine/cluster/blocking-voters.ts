// SPDX-License-Identifier: Apache-2.0
// Decides whose disks block the publishers of a queue log. A full follower is left behind, like one that is down, while the others form
// a quorum (D-1122). The budget of any other voter applies, so that queues do not fill its disk in the first place (D-1620).
import type { NodeId } from '#base/port/peer-transport'

export interface VoterDisk {
  readonly id: NodeId
  readonly isUp: boolean
  readonly isFull: boolean
  readonly isOverBudget: boolean
}

export interface BlockingVoters {
  /** These block all new messages. */
  readonly full: readonly NodeId[]
  /** These block all but dead letters. */
  readonly overBudget: readonly NodeId[]
}

export function blockingVoters(leader: NodeId, voters: readonly VoterDisk[]): BlockingVoters {
  const up = voters.filter(({ isUp }) => isUp)
  const hasQuorumWithSpace = 2 * up.filter(({ isFull }) => !isFull).length > voters.length
  const needed = hasQuorumWithSpace ? up.filter(({ id, isFull }) => !isFull || id === leader) : up
  return {
    full: needed.filter(({ isFull }) => isFull).map(({ id }) => id),
    overBudget: needed.filter(({ isOverBudget }) => isOverBudget).map(({ id }) => id),
  }
}
