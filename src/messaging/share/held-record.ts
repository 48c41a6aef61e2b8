// SPDX-License-Identifier: Apache-2.0
// Types for the in-flight records of shared subscription members.
import type { LogId, Position } from '#contract/client/engine-client'

/** A record that was sent to a member and is not finished. */
export interface HeldRecord {
  readonly log: LogId
  readonly position: Position
  readonly qos: 1 | 2
}

/** A record held by a persistent session. */
export interface SessionHeldRecord extends HeldRecord {
  readonly uid: number
}

/** Identifies one connection of a session. */
export interface SessionEpoch {
  readonly uid: number
  readonly epoch: number
}

/** The records returned to a resuming connection. */
export interface Recall {
  readonly epoch: number
  readonly records: readonly HeldRecord[]
}

/** The state of a group that live brokers report after its owner has failed. */
export interface Holdings {
  /** The member sessions that these brokers serve. */
  readonly uids: ReadonlySet<number>
  /** Epochs, by uid, of the persistent sessions that they serve or hold records for. Older versions report none. */
  readonly epochs: ReadonlyMap<number, number>
  /** Records in flight to their members. */
  readonly held: readonly HeldRecord[]
  /** Finished records that the saved cursors may not reflect yet. */
  readonly done: readonly HeldRecord[]
}

export const NO_HOLDINGS: Holdings = Object.freeze({ uids: new Set<number>(), epochs: new Map<number, number>(), held: [], done: [] })

/** Marks a record as never sent, so that `abandon` requeues it even if it was dispatched at QoS 2. */
export const asUnsent = (record: HeldRecord): HeldRecord => ({ ...record, qos: 1 })
