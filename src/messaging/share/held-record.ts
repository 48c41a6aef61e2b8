// SPDX-License-Identifier: Apache-2.0
// What members of shared groups have.
import type { LogId, Position } from '#contract/client/engine-client'

/** A record that was sent to a member and is not finished. */
export interface HeldRecord {
  readonly log: LogId
  readonly position: Position
  readonly qos: 1 | 2
}

/** A record with a member whose session outlives its connection. */
export interface LastingRecord extends HeldRecord {
  readonly uid: number
}

/** One connection's part in a session. */
export interface SessionEpoch {
  readonly uid: number
  readonly epoch: number
}

/** What a connection that is back has been told is still with its session. */
export interface Recall {
  readonly epoch: number
  readonly records: readonly HeldRecord[]
}

/** What living brokers know of a group that its own broker has left behind. */
export interface Holdings {
  /** Sessions that they serve. */
  readonly uids: ReadonlySet<number>
  /** By uid: the epochs of the lasting sessions that they serve, or that have left records with them. Earlier versions do not tell them. */
  readonly epochs: ReadonlyMap<number, number>
  /** With their members. */
  readonly held: readonly HeldRecord[]
  /** Finished, though the record of the group may not say so. */
  readonly done: readonly HeldRecord[]
}

export const NO_HOLDINGS: Holdings = Object.freeze({ uids: new Set<number>(), epochs: new Map<number, number>(), held: [], done: [] })

/** Nobody has seen it: whoever gets it next is the first, whatever its QoS. */
export const asUnsent = (record: HeldRecord): HeldRecord => ({ ...record, qos: 1 })
