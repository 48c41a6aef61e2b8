// SPDX-License-Identifier: Apache-2.0
// Decides which replicas of a group are full and which keep only recent records. The leader changes one replica at a time.
import type { ConfState, GroupId, NodeId } from '../core/message.ts'

/** 'whole': a full replica. 'newest': keeps only recent records. 'filling': is backfilling older records, and not yet full. */
export type ReplicaHolding = 'whole' | 'newest' | 'filling'

/** The replica modes, as stored in the state machines of the groups that this node leads. */
export interface ReplicaHoldings {
  /** False while some member's version lacks partial replicas. All replicas are full then. */
  readonly areKnown: () => boolean
  readonly of: (group: GroupId, node: NodeId) => ReplicaHolding
  /** Resolves when it is committed, and applied here. */
  readonly set: (group: GroupId, node: NodeId, holding: 'newest' | 'filling') => Promise<void>
}

export const ALL_WHOLE: ReplicaHoldings = Object.freeze({ areKnown: () => false, of: () => 'whole', set: async () => {} })

export interface HoldingTarget {
  /** Nodes that should be full replicas, including all voters. */
  readonly keepers: readonly NodeId[]
  /** Nodes that need only recent records. */
  readonly others: readonly NodeId[]
  readonly holdingOf: (node: NodeId) => ReplicaHolding
  /** Whether a replica is reachable, caught up and full. */
  readonly isReady: (node: NodeId) => boolean
  /** Whether a replica has been surplus for long enough to drop its older records. */
  readonly isSpare: (node: NodeId) => boolean
}

export interface HoldingStep {
  readonly node: NodeId
  readonly holding: 'newest' | 'filling'
}

/** The next mode change towards the target, if any. No replica drops records before all intended full replicas have them. */
export function holdingTowards({ voters, learners, outgoing }: ConfState, target: HoldingTarget): HoldingStep | undefined {
  const { keepers, others, holdingOf, isReady, isSpare } = target
  if (outgoing.length > 0) return undefined
  const lacking = keepers.find((node) => holdingOf(node) === 'newest')
  if (lacking !== undefined) return { node: lacking, holding: 'filling' }
  // A new replica starts as partial, instead of receiving records that it would drop again.
  const stranger = others.find((node) => !voters.includes(node) && !learners.includes(node) && holdingOf(node) !== 'newest')
  if (stranger !== undefined) return { node: stranger, holding: 'newest' }
  if (!keepers.every(isReady)) return undefined
  const spare = others.find((node) => learners.includes(node) && holdingOf(node) !== 'newest' && isSpare(node))
  return spare === undefined ? undefined : { node: spare, holding: 'newest' }
}
