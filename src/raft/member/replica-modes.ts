// SPDX-License-Identifier: Apache-2.0
// Decides which replicas of a group are full and which keep only recent records. The leader changes one replica at a time.
import type { ConfChange } from '../core/conf-change.ts'
import type { ConfState, GroupId, NodeId } from '../core/message.ts'

/** Which records a replica has. 'full': all. 'partial': recent ones, in memory. 'backfilling': it stores new ones and fetches the rest. */
export type ReplicaMode = 'full' | 'partial' | 'backfilling'

/** The replica modes, as stored in the state machines of the groups that this node leads. */
export interface ReplicaModes {
  readonly of: (group: GroupId, node: NodeId) => ReplicaMode
  /** Resolves when it is committed, and applied here. */
  readonly set: (group: GroupId, node: NodeId, mode: 'partial' | 'backfilling') => Promise<void>
}

export interface ModeTarget {
  /** Nodes that should be full replicas, including all voters. */
  readonly fullReplicas: readonly NodeId[]
  /** Nodes that need only recent records. Empty once the cluster places replicas. */
  readonly partialReplicas: readonly NodeId[]
  readonly modeOf: (node: NodeId) => ReplicaMode
  /** Whether a replica is reachable, caught up and full. */
  readonly isReady: (node: NodeId) => boolean
  /** Whether a surplus replica is in sync, and so may drop its older records. */
  readonly isSpare: (node: NodeId) => boolean
}

export interface ModeChange {
  readonly node: NodeId
  readonly mode: 'partial' | 'backfilling'
}

/** The next mode change towards the target, if any. No replica drops records before all intended full replicas have them. */
export function nextModeChange({ voters, learners, outgoing }: ConfState, target: ModeTarget): ModeChange | undefined {
  const { fullReplicas, partialReplicas, modeOf, isReady, isSpare } = target
  if (outgoing.length > 0) return undefined
  const lacking = fullReplicas.find((node) => modeOf(node) === 'partial')
  if (lacking !== undefined) return { node: lacking, mode: 'backfilling' }
  // A new replica starts as partial, instead of receiving records that it would drop again.
  const newcomer = partialReplicas.find((node) => !voters.includes(node) && !learners.includes(node) && modeOf(node) !== 'partial')
  if (newcomer !== undefined) return { node: newcomer, mode: 'partial' }
  if (!fullReplicas.every(isReady)) return undefined
  const spare = partialReplicas.find((node) => learners.includes(node) && modeOf(node) !== 'partial' && isSpare(node))
  return spare === undefined ? undefined : { node: spare, mode: 'partial' }
}

/**
 * The next step for a replica that has no space for a snapshot, which is staged and then installed beside the replica's own records. It gives
 * up its vote and becomes partial, so that its next snapshot has no records. `nextModeChange` then has it backfill them in place (D-4050).
 */
export function nextRebuildStep(
  { voters, outgoing }: ConfState,
  node: NodeId,
  { modeOf, isReady }: Pick<ModeTarget, 'modeOf' | 'isReady'>,
): ModeChange | { readonly change: ConfChange } | 'wait' | undefined {
  if (outgoing.length > 0) return undefined
  if (!voters.includes(node)) return modeOf(node) === 'partial' ? 'wait' : { node, mode: 'partial' }
  const hasQuorumWithout = voters.filter(isReady).length > voters.length / 2
  return hasQuorumWithout ? { change: [{ kind: 'addLearner', node }] } : undefined
}
