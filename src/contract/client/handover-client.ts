// SPDX-License-Identifier: Apache-2.0
// The engine's part in handing a tenant's topics over to other logs (D-2850). Every node pauses the topics, one node seals the logs and
// stores the boundary, and every node resumes.
import type { Placements } from '../topic/placement.ts'
import type { MoveDescription, TopicMove } from '../topic/topic-move.ts'
import type { LogId, Position } from './engine-client.ts'

/** The provisional id under which paused topics are appended. The engine holds those batches, and divides them among logs on `resume`. */
export const PAUSED_LOG: LogId = 2 ** 31 - 1

/** The earliest incarnation of a node that may still write. */
export interface WriterFence {
  readonly node: number
  readonly boot: number
}

export interface SealedLogs {
  /** The end of each durable source and target. Any other target was empty, or was created later. */
  readonly ends: readonly (readonly [LogId, Position])[]
  /** The durable logs that have earlier messages of the moved topics. */
  readonly sources: readonly LogId[]
}

/** Every message of the moved topics from before a handover lies below `ends`, and every later one at or above. Stored as JSON. */
export interface Boundary extends SealedLogs {
  readonly id: number
  readonly timeMs: number
  readonly move: MoveDescription
  /** The targets' replay offsets continue from here, so that they keep rising within a moved topic. */
  readonly firstOffset: number
  /** An operator has given up the order across this boundary. */
  readonly isForced?: true
}

/** Promises reject with retriable errors that name the obstacle. */
export interface HandoverClient {
  /** Checks that the logs could be sealed now, so that topics are not paused in vain. */
  requireLeaders(move: TopicMove): Promise<void>
  /** Why this node cannot take part now, as a predicate: 'is making a backup'. */
  obstacle(move: TopicMove): string | undefined
  fences(): readonly WriterFence[]
  /**
   * Holds the topics' readers back from the targets, and resolves once this node's earlier appends have outcomes. The caller routes the
   * topics to PAUSED_LOG in the same turn. Pauses add up until `resume`.
   */
  pause(move: TopicMove): Promise<void>
  /** Call once all nodes have paused or are fenced. It needs no external store. */
  seal(move: TopicMove, fences: readonly WriterFence[]): Promise<SealedLogs>
  /**
   * Replicates that a source has lost its records before `position`. Retention is local, so other replicas and backups may have them.
   * Resolves with false, and changes nothing, while the leader has any.
   */
  trimExpired(log: LogId, position: Position): Promise<boolean>
  /** The oldest first. This node's catalogue must be at least as new, because an unknown source counts as removed. */
  setBoundaries(boundaries: readonly Boundary[]): void
  /** Routes by `placements` from now on, and appends the held records to the logs that `logOf` then names. */
  resume(placements: Placements, logOf: (topic: string) => LogId): void
}
