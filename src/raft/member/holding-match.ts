// SPDX-License-Identifier: Apache-2.0
// Which replicas of a group have all that its state machines keep, and which have the newest of it only. The leader decides, one replica at a time.
import type { ConfState, GroupId, NodeId } from '../core/message.ts'

/** 'filling': it gets what it lacks, and does not count as whole before it has all. */
export type ReplicaHolding = 'whole' | 'newest' | 'filling'

/** What the state machines of the groups that are led here know of their replicas. */
export interface ReplicaHoldings {
  /** False while some member would not understand it: then all replicas are whole. */
  readonly areKnown: () => boolean
  readonly of: (group: GroupId, node: NodeId) => ReplicaHolding
  /** Resolves when it is committed, and applied here. */
  readonly set: (group: GroupId, node: NodeId, holding: 'newest' | 'filling') => Promise<void>
}

export const ALL_WHOLE: ReplicaHoldings = Object.freeze({ areKnown: () => false, of: () => 'whole', set: async () => {} })

export interface HoldingTarget {
  /** They are to be whole; those that vote are among them. */
  readonly keepers: readonly NodeId[]
  /** For them the newest is enough. */
  readonly others: readonly NodeId[]
  readonly holdingOf: (node: NodeId) => ReplicaHolding
  /** Whether a replica is there, has caught up and is whole. */
  readonly isReady: (node: NodeId) => boolean
  /** Whether a replica has not been needed for so long that it may let go of what it has. */
  readonly isSpare: (node: NodeId) => boolean
}

export interface HoldingStep {
  readonly node: NodeId
  readonly holding: 'newest' | 'filling'
}

/** The next step on the way there; undefined when there is none now. Nothing is let go of before all who are to keep it have it. */
export function holdingTowards({ voters, learners, outgoing }: ConfState, target: HoldingTarget): HoldingStep | undefined {
  const { keepers, others, holdingOf, isReady, isSpare } = target
  if (outgoing.length > 0) return undefined
  const lacking = keepers.find((node) => holdingOf(node) === 'newest')
  if (lacking !== undefined) return { node: lacking, holding: 'filling' }
  // One that is new begins without what it would have to let go of again.
  const stranger = others.find((node) => !voters.includes(node) && !learners.includes(node) && holdingOf(node) !== 'newest')
  if (stranger !== undefined) return { node: stranger, holding: 'newest' }
  if (!keepers.every(isReady)) return undefined
  const spare = others.find((node) => learners.includes(node) && holdingOf(node) !== 'newest' && isSpare(node))
  return spare === undefined ? undefined : { node: spare, holding: 'newest' }
}
