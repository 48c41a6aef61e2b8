// SPDX-License-Identifier: Apache-2.0
// Version numbers for rolling upgrades. The cluster version is at most the lowest program version among the members. A feature stays
// disabled until the cluster version reaches it, because a replica must stop when it encounters an unknown command.
import { THIS_RELEASE, VERSION_FLOOR } from '#base/compatibility/releases'
import { FEATURES } from '#base/compatibility/table'
import { COMMAND } from './command/command.ts'

export const PROGRAM_VERSION = THIS_RELEASE.version

export interface ProgramVersion {
  readonly version: number
  /** Older programs are refused as peers, so the cluster version rises to this without waiting for any member. */
  readonly floor: number
  /** The version that introduced each command type, if later than the floor. */
  readonly commandsSince: ReadonlyMap<number, number>
}

export const THIS_PROGRAM: ProgramVersion = Object.freeze({
  version: PROGRAM_VERSION,
  floor: VERSION_FLOOR,
  commandsSince: new Map([[COMMAND.claimWill, FEATURES.willClaims.since]]),
})
