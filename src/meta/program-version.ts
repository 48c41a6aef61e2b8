// SPDX-License-Identifier: Apache-2.0
// What this program knows, as one number (R55). A cluster runs at the lowest of its members: a command that came with a later version is
// not proposed before all members know it, since a replica that meets one it does not know has to stop.
import { COMMAND } from './command/command.ts'

/** Raise it by one together with the first command or snapshot format of a release that the release before does not know. */
export const PROGRAM_VERSION = 6

/** Engines with assigned ids came with this version: before, a member would take them for brokers, and evict them. */
export const ASSIGNED_ENGINES_SINCE = 6

/** Replicas of logs that do not have all records came with this version: before, a member would take them for whole. */
export const PARTIAL_REPLICAS_SINCE = 3

/** Logs that are partitions came with this version: before, a member would take them for logs of a topic, and stop at their first packed record. */
export const PARTITIONS_SINCE = 4

/** Archives came with this version: before, a member would stop at the first entry about them. */
export const ARCHIVES_SINCE = 5

/** Logs take fences since this version: before, a member writes under the boot of its process, which any fence would forbid. */
export const LOG_FENCES_SINCE = 5

/** Streams of passed messages have probes since this version: before, a member would end the stream at the first one. */
export const PASSING_PROBES_SINCE = 5

/** Types of commands that came after version 1, with the version that they came with. */
const COMMANDS_SINCE: ReadonlyMap<number, number> = new Map([
  [COMMAND.openOwnSession, 2],
  [COMMAND.enterLog, 2],
  [COMMAND.putDelayedOnce, 3],
])

export interface ProgramVersion {
  readonly version: number
  readonly commandsSince: ReadonlyMap<number, number>
}

export const THIS_PROGRAM: ProgramVersion = Object.freeze({ version: PROGRAM_VERSION, commandsSince: COMMANDS_SINCE })
