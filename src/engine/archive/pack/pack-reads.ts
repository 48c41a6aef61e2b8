// SPDX-License-Identifier: Apache-2.0
// Read operations on a single pack.
import type { Position } from '#contract/client/engine-client'
import type { PackStore } from '#contract/client/pack-store'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Pack } from '../../log/archived/pack.ts'
import type { FilterSet } from '../../log/read/filter-set.ts'

export interface LocatedPack {
  readonly store: PackStore
  readonly pack: Pack
}

/** Selects matching records in [from, to). A packed record that overlaps the range is returned whole. */
export interface PageRequest {
  readonly filters: FilterSet
  readonly from: Position
  readonly to: Position
  /** Soft limits on the page size. */
  readonly bytesMax: number
  readonly recordsMax: number
}

export interface Page {
  /** In order of position, with gaps, each stamped with the append time that its records had in the log. */
  readonly batches: readonly RecordBatch[]
  /** Where to continue, in (from, to]. */
  readonly next: Position
}

/** Methods reject like `PackStore.read`, or with a dataDamaged error that names the corrupt object. */
export interface PackReads {
  /** `from` and `to` lie within the pack. */
  read(located: LocatedPack, request: PageRequest): Promise<Page>
  /** Hints that a reader with these filters will reach the pack soon. Best effort: failures surface in the later read. */
  prefetch(located: LocatedPack, filters: FilterSet): void
  /** Reads the records at the given ascending positions. */
  fetch(located: LocatedPack, positions: readonly Position[]): Promise<readonly RecordBatch[]>
  /** Where to begin in order to miss no record appended at or after `timeMs`; up to a tenth of a second of earlier records may come first. */
  positionAt(located: LocatedPack, timeMs: number): Promise<Position>
  /** The pack's topics that match the filters, and possibly others. */
  topics(located: LocatedPack, filters: FilterSet): Promise<readonly string[]>
  /** Verifies the pack's directory in the archive, bypassing the cache. */
  confirm(located: LocatedPack): Promise<void>
}
