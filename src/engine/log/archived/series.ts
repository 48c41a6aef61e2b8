// SPDX-License-Identifier: Apache-2.0
// A series: the packs of one log for one archive and one selection of topics, in the order of the log.
import { arrayOf, isBoolean, isCount, isString, objectOf, optional, type Shape, unionOf } from '#base/text/json-shape'
import type { Position } from '#contract/client/engine-client'
import type { Pack } from './pack.ts'
import { Selection, type SelectionRule } from './selection.ts'

export interface SeriesDefinition {
  readonly archive: string
  readonly rules: readonly SelectionRule[]
  /** Every record from here to `end` whose topic is taken has gone into a pack, of this series or of an earlier one. */
  readonly from: Position
}

export interface SeriesProgress {
  /** Only an open series grows. A log has at most one for each archive. */
  readonly isOpen: boolean
  /** Packs before it have expired. */
  readonly start: Position
  readonly end: Position
  /** Where the last pack ends that was ever added; -1 before the first. */
  readonly packedTo: Position
  /** Of the packs that it has now. */
  readonly packs: number
  readonly bytes: number
  readonly records: number
  /** Raised whenever packs are dropped. */
  readonly revision: number
}

/** What the control records about archives say. Each names the state that it was decided on, so one that comes late, or twice, changes nothing. */
export type ArchiveChange =
  /** Closes the open series of the same archive. */
  | { readonly kind: 'open'; readonly series: number; readonly definition: SeriesDefinition }
  | { readonly kind: 'close'; readonly series: number }
  /** The series ends at `from`, and from now on at `to`. Without a pack when it takes no record in between. */
  | { readonly kind: 'extend'; readonly series: number; readonly from: Position; readonly to: Position; readonly pack?: Pack }
  | {
      readonly kind: 'drop'
      readonly series: number
      readonly revision: number
      readonly start: Position
      readonly packs: readonly Pick<Pack, 'to' | 'bytes' | 'records'>[]
    }
  /** A topic was removed: its records before the position stay in their packs, and are not read any more. */
  | { readonly kind: 'hide'; readonly topic: string; readonly before: Position }

const isPack = objectOf({ to: isCount, bytes: isCount, records: isCount })
const isRule = objectOf({ filter: isString, isTaken: isBoolean })

/** Checks the fields that applying an ArchiveChange reads. */
export const isArchiveChange: Shape = unionOf<ArchiveChange['kind']>('kind', {
  open: { series: isCount, definition: objectOf({ archive: isString, rules: arrayOf(isRule), from: isCount }) },
  close: { series: isCount },
  extend: { series: isCount, from: isCount, to: isCount, pack: optional(isPack) },
  drop: { series: isCount, revision: isCount, start: isCount, packs: arrayOf(isPack) },
  hide: { topic: isString, before: isCount },
})

export class Series {
  readonly id: number
  readonly archive: string
  readonly selection: Selection
  readonly from: Position
  progress: SeriesProgress
  /** This replica has found in the archive all packs that begin before it. */
  confirmedTo: Position

  constructor(id: number, { archive, rules, from }: SeriesDefinition) {
    this.id = id
    this.archive = archive
    this.selection = new Selection(rules)
    this.from = from
    this.progress = { isOpen: true, start: from, end: from, packedTo: -1, packs: 0, bytes: 0, records: 0, revision: 0 }
    this.confirmedTo = from
  }

  /** Records before it that the series takes are in the archive, as this replica has seen for itself. */
  get safeTo(): Position {
    return this.confirmedTo < this.progress.packedTo ? this.confirmedTo : this.progress.end
  }
}
