// SPDX-License-Identifier: Apache-2.0
// The state that a group replicates. Applying must be a pure function of state and entry: no clock, randomness or cache.
import type { Entry, LogIndex, NodeId, Term } from './core/message.ts'

/** The reply to an entry that was written for another state than this one, as happens when two histories share an index and a term. */
export const CONFLICTING_ENTRY = Symbol('conflicting entry')

export interface StateMachine {
  /** The first entry that the state refers to, which compaction must keep even though it is applied. Never decreases. */
  readonly neededFrom?: LogIndex
  /** Only later entries free this state's disk space, so a replica that refused them for lack of space would never recover. */
  readonly freesSpaceByEntries?: boolean
  /** The disk space that `install` frees before it writes. */
  readonly storeBytes?: number
  /** Loads the stored state and returns its applied index. Entries up to it are not applied again. */
  open(): Promise<LogIndex>
  /**
   * Applies contiguous committed entries, and returns each one's reply for its proposer. Entries that are not 'normal' only advance
   * the index. A returned promise delays the next call. State and applied index must be stored atomically. An exception stops the
   * process. The replies may end early with CONFLICTING_ENTRY: that entry and later ones have changed nothing, and the replica is
   * quarantined.
   */
  apply(entries: readonly Entry[]): readonly unknown[] | Promise<readonly unknown[]>
  /** Throws a PlatformError for a forwarded command that `apply` could not decode. The leader calls it before appending; it changes nothing. */
  validateProposal?(data: Buffer): void
  /** Makes all applied state durable with a synced write; resolves with the index it covers. */
  persist(): Promise<LogIndex>
  /** A consistent view of the current state for another node. Replicated groups need this and `install`. */
  snapshot?(to: NodeId): Promise<StateSnapshot>
  /** Whether a node's replica needs only recent entries, and so gets a snapshot instead of many old ones. Never true for a voter. */
  skipsAhead?(node: NodeId): boolean
  /** Passes on the chunks of an arriving snapshot, and throws a PlatformError if `install` could not decode them. Changes nothing. */
  validateSnapshot?(snapshot: InstalledSnapshot): AsyncIterable<Buffer>
  /**
   * Durably replaces the whole state; no other call runs concurrently. After a crash it is called again with the same snapshot, before
   * `open`, so it must not depend on existing state.
   */
  install?(snapshot: InstalledSnapshot): Promise<void>
  /** A hash that is equal on all replicas that applied the same entries up to `index`. Undefined if it is no longer remembered. */
  stateHash?(index: LogIndex): number | undefined
  /** This replica leads from now on: every entry of earlier terms has been applied. */
  onLeader?(term: Term): void
  onFollower?(): void
}

export interface StateSnapshot {
  /** The applied index of the state. */
  readonly index: LogIndex
  /** The format of the chunks. Unknown versions are refused with dataVersion. */
  readonly formatVersion: number
  /** At most a few hundred KiB each. Read once. */
  readonly chunks: AsyncIterable<Buffer>
  /** Releases the view, whether or not it was read to the end. */
  close(): Promise<void>
}

export interface InstalledSnapshot {
  readonly index: LogIndex
  readonly formatVersion: number
  readonly chunks: AsyncIterable<Buffer>
}
