// SPDX-License-Identifier: Apache-2.0
// Lets a backup capture Raft groups, which commit independently, at a point where every transaction is wholly decided or undecided.

/** Methods reject with a PlatformError while the metadata is unavailable. */
export interface TransactionBarrier {
  /** Makes all reachable coordinators delay every step of a transaction, until `resume` or for `maxMs` at most. */
  pause(limits: PauseLimits): Promise<TransactionPause>
}

/** `isUnchanged` notices what a skipped node writes, or any node after `maxMs`. */
export interface PauseLimits {
  readonly maxMs: number
  /** The nodes that have just failed to respond, and are not asked. */
  readonly silent: readonly number[]
}

export interface TransactionPause {
  /** Whether no transaction has taken a step since the pause began. */
  isUnchanged(): Promise<boolean>
  resume(): Promise<void>
}
