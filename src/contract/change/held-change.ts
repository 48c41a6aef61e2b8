// SPDX-License-Identifier: Apache-2.0
// Changes whose side effects wait until an operator confirms or undoes them.
import type { Effect } from './effect.ts'

/** The year 9999, as the deadline of every stored hold. Only 0.4.0 reads it, in a mixed cluster or after a rollback. */
export const NO_DEADLINE_MS = 253_370_764_800_000

export interface HeldChange {
  /** Unique within a tenant, and safe in a path. Starts with a word that is specific to the holder: 'topics-3'. */
  readonly id: string
  /** What was changed: "the link 'hub' lost a route". */
  readonly summary: string
  /** In ms since 1970. */
  readonly changedMs: number
  /** What happens when the change is confirmed. */
  readonly effects: readonly Effect[]
}

/** A node never edits the operator's file, so for a change made there it returns the lines to put back, and the hold continues. */
export type UndoOutcome = { readonly kind: 'restored' } | { readonly kind: 'edit-file'; readonly lines: string }

/** A component that holds changes. It stores each hold with its own state. */
export interface ChangeHolder {
  /** From this node's cache. */
  heldChanges(): readonly HeldChange[]
  /** Resolves when `heldChanges` has every change made before the call. */
  catchUp?(): Promise<void>
  /** What `undoChange` would do in turn. Throws its conflict. */
  effectsOfUndo?(id: string): readonly Effect[]
  /** Ends the hold now. False if this holder has no such change. */
  confirmChange(id: string): Promise<boolean>
  /** Undefined if this holder has no such change. Rejects with conflict if a later change stands in the way. */
  undoChange(id: string): Promise<UndoOutcome | undefined>
}
