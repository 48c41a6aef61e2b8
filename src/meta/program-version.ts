// SPDX-License-Identifier: Apache-2.0
// Version numbers for rolling upgrades. The cluster version is at most the lowest program version among the members. A feature stays
// disabled until the cluster version reaches it, because a replica must stop when it encounters an unknown command.
import { VERSION_FLOOR } from '#contract/client/cluster/version-floor'

/** Increment once per release that adds a command or snapshot format. */
export const PROGRAM_VERSION = 11

/** Earlier versions would stop at, or apply differently, the entries and rows that data format 10 adds. */
export const FORMAT_10_SINCE = 11

export interface ProgramVersion {
  readonly version: number
  /** Older programs are refused as peers, so the cluster version rises to this without waiting for any member. */
  readonly floor: number
  /** The version that introduced each command type, if later than the floor. */
  readonly commandsSince: ReadonlyMap<number, number>
}

export const THIS_PROGRAM: ProgramVersion = Object.freeze({ version: PROGRAM_VERSION, floor: VERSION_FLOOR, commandsSince: new Map() })
