// SPDX-License-Identifier: Apache-2.0
// The metadata of a pack: an archive object that holds the records of selected topics in one range of a log.
import type { Position } from '#contract/client/engine-client'

/** The metadata that can be derived from a pack's bytes. */
export interface PackMetadata {
  /** Append times of its first and of its last record, ms since 1970. */
  readonly oldestMs: number
  readonly newestMs: number
  /** The newest producer timestamp in the pack's packed records; absent without such records. */
  readonly newestPackedMs?: number
  /** The number of positions that the records occupy. */
  readonly records: number
  /** The size of the whole object. */
  readonly bytes: number
  /** The size of the trailing directory, which holds the checksums of the rest of the object. */
  readonly directoryBytes: number
  readonly directoryCrc: number
}

export interface Pack extends PackMetadata {
  /** The object name. */
  readonly name: string
  /** In a queue's series: where the series ended before this pack, so that a reader can tell a lost pack from other queues' records. */
  readonly coversFrom?: Position
  /** The records have positions in [from, to). */
  readonly from: Position
  readonly to: Position
}
