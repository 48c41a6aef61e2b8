// SPDX-License-Identifier: Apache-2.0
// A series: the packs of one log for one archive and one selection of topics, in the order of the log.
import { arrayOf, isBoolean, isCount, isString, objectOf, optional, type Shape, unionOf } from '#base/text/json-shape'
import type { Position } from '#contract/client/engine-client'
import type { Pack } from './pack.ts'
import { Selection, type SelectionRule } from './selection.ts'

export interface SeriesDefinition {
  readonly archive: string
  readonly rules: readonly SelectionRule[]
  /** Every selected record from here to the series' end is in a pack of this series or an earlier one. */
  readonly from: Position
  /** The only rule names a topic of a queue log, and records that its queue no longer needs may be missing. Needs `queueArchives`. */
  readonly isQueue?: true
}

export interface SeriesProgress {
  /** Only an open series grows. A log has at most one for each archive, and a queue log at most one for each topic. */
  readonly isOpen: boolean
  /** Packs before this position have expired. */
  readonly start: Position
  readonly end: Position
  /** The end of the last pack ever added; -1 before the first. */
  readonly packedTo: Position
  /** Totals over the current packs. */
  readonly packs: number
  readonly bytes: number
  readonly records: number
  /** Raised whenever packs are dropped or replaced. */
  readonly revision: number
  readonly scans?: readonly ErasureScan[]
}

/** The progress of one search for records to erase: the packs that end at or before `to` have none. */
export interface ErasureScan {
  /** Identifies the deletions or the age limits that the search applies. */
  readonly basis: string
  /** Set for a search for the topics that expire at this age. */
  readonly ageMs?: number
  readonly to: Position
}

/** A command of the archive table. Each names the state that it was based on, so a stale or repeated command has no effect. */
export type ArchiveChange =
  /** Opens a series, and closes the archive's previous one. A queue's series must follow its earlier ones, which must be closed. */
  | { readonly kind: 'open'; readonly series: number; readonly definition: SeriesDefinition }
  | { readonly kind: 'close'; readonly series: number }
  /** Moves the series' end from `from` to `to`. Has no pack when the range holds no selected record. */
  | { readonly kind: 'extend'; readonly series: number; readonly from: Position; readonly to: Position; readonly pack?: Pack }
  | {
      readonly kind: 'drop'
      readonly series: number
      readonly revision: number
      readonly start: Position
      readonly packs: readonly Pick<Pack, 'to' | 'bytes' | 'records'>[]
    }
  /** Lists a rewritten pack in place of the one with the same range. Needs format 10. */
  | {
      readonly kind: 'replace'
      readonly series: number
      readonly revision: number
      readonly old: Pick<Pack, 'bytes' | 'records'>
      readonly pack: Pack
    }
  /** Saves the eraser's progress. A stale command only repeats work. Needs format 10. */
  | { readonly kind: 'scanned'; readonly series: number; readonly scans: readonly ErasureScan[] }
  /** Makes an empty log continue after the packs of a lost one, and reserves their series ids. Needs format 10. */
  | { readonly kind: 'resume'; readonly end: Position; readonly nextSeries: number }
  /** Appends packs of a lost log to a closed series, which it creates if necessary. Needs format 10. */
  | {
      readonly kind: 'adopt'
      readonly series: number
      readonly definition: SeriesDefinition
      readonly revision: number
      readonly packs: readonly Pack[]
    }
  /** A topic was removed: its records before the position are not read any more, and are erased later. */
  | { readonly kind: 'hide'; readonly topic: string; readonly before: Position }

const isPack = objectOf({ to: isCount, bytes: isCount, records: isCount })
const isRule = objectOf({ filter: isString, isTaken: isBoolean })
const isDefinition = objectOf({ archive: isString, rules: arrayOf(isRule), from: isCount })

/** Checks the fields that applying an ArchiveChange reads. */
export const isArchiveChange: Shape = unionOf<ArchiveChange['kind']>('kind', {
  open: { series: isCount, definition: isDefinition },
  close: { series: isCount },
  extend: { series: isCount, from: isCount, to: isCount, pack: optional(isPack) },
  drop: { series: isCount, revision: isCount, start: isCount, packs: arrayOf(isPack) },
  replace: { series: isCount, revision: isCount, old: objectOf({ bytes: isCount, records: isCount }), pack: isPack },
  scanned: { series: isCount, scans: arrayOf(objectOf({ basis: isString, ageMs: optional(isCount), to: isCount })) },
  resume: { end: isCount, nextSeries: isCount },
  adopt: { series: isCount, definition: isDefinition, revision: isCount, packs: arrayOf(isPack) },
  hide: { topic: isString, before: isCount },
})

export class Series {
  readonly id: number
  readonly archive: string
  readonly selection: Selection
  readonly from: Position
  /** Set in a queue log, where a series has one topic. */
  readonly queueTopic: string | undefined
  progress: SeriesProgress
  /** This replica has verified that the archive holds all packs that start before this position. */
  confirmedTo: Position

  constructor(id: number, { archive, rules, from, isQueue }: SeriesDefinition) {
    this.id = id
    this.archive = archive
    this.selection = new Selection(rules)
    this.from = from
    this.queueTopic = isQueue && rules[0]?.filter
    this.progress = { isOpen: true, start: from, end: from, packedTo: -1, packs: 0, bytes: 0, records: 0, revision: 0 }
    this.confirmedTo = from
  }

  /** This replica has verified that all selected records before this position are archived. */
  get safeTo(): Position {
    return this.confirmedTo < this.progress.packedTo ? this.confirmedTo : this.progress.end
  }
}

export const isOfTopics = ({ queueTopic }: Series): boolean => queueTopic === undefined
