// SPDX-License-Identifier: Apache-2.0
// What is asked of single packs.
import type { Position } from '#contract/client/engine-client'
import type { PackStore } from '#contract/client/pack-store'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Pack } from '../../log/archived/pack.ts'
import type { FilterSet } from '../../log/read/filter-set.ts'

export interface PlacedPack {
  readonly store: PackStore
  readonly pack: Pack
}

/** Records in [from, to) whose topic matches. A packed record is wanted whole when any of its positions is. */
export interface PageRequest {
  readonly filters: FilterSet
  readonly from: Position
  readonly to: Position
  /** About so many are wanted. */
  readonly bytesMax: number
  readonly recordsMax: number
}

export interface Page {
  /** In order of position, with gaps, each stamped with the append time that its records had in the log. */
  readonly batches: readonly RecordBatch[]
  /** Everything before it has been looked at. Above `from`, and not above `to`. */
  readonly next: Position
}

/** All reject as `PackStore.read` does, and with dataDamaged, naming the object, for bytes that are not what was written. */
export interface PackReads {
  /** `from` and `to` lie within the pack. */
  read(placed: PlacedPack, request: PageRequest): Promise<Page>
  /** A reader with these filters is about to come to the pack. Begins to get what it will need, unless there is more urgent work; failures are left to the read. */
  expect(placed: PlacedPack, filters: FilterSet): void
  /** The records that have one of these positions, which ascend. */
  fetch(placed: PlacedPack, positions: readonly Position[]): Promise<readonly RecordBatch[]>
  /** Where to begin in order to miss no record appended at or after `timeMs`; up to a tenth of a second of earlier records may come first. */
  positionAt(placed: PlacedPack, timeMs: number): Promise<Position>
  /** Reads the directory from the archive itself, whatever is cached, and checks it. */
  confirm(placed: PlacedPack): Promise<void>
}
