// SPDX-License-Identifier: Apache-2.0
// What a log remembers of a pack: an object in an archive that holds the records of some topics in one stretch of the log.
import type { Position } from '#contract/client/engine-client'

/** What follows from the bytes of a pack. */
export interface PackFacts {
  /** Append times of its first and of its last record, ms since 1970. */
  readonly oldestMs: number
  readonly newestMs: number
  /** The newest time that a producer has given to a message of a packed record; absent without such records. */
  readonly newestPackedMs?: number
  /** Positions that its records take. */
  readonly records: number
  /** Of the whole object. */
  readonly bytes: number
  /** The object ends with a directory of so many bytes, which has the checksums of all the rest. */
  readonly directoryBytes: number
  readonly directoryCrc: number
}

export interface Pack extends PackFacts {
  /** Of the object. */
  readonly name: string
  /** Its records have positions in [from, to). */
  readonly from: Position
  readonly to: Position
}
