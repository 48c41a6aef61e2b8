// SPDX-License-Identifier: Apache-2.0
// A log restored from an archive. It has no local records, starts after every position known to be used, and lists the old cluster's
// packs.

import type { KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { putJson } from '../../log/archived/archive-keys.ts'
import { Selection } from '../../log/archived/selection.ts'
import type { SeriesProgress } from '../../log/archived/series.ts'
import { encodeState } from '../../log/store/key-layout.ts'
import type { SnapshotLog, SnapshotSeries } from './log-tables.ts'
import type { PositionRange } from './pack-chain.ts'

/** Applied Raft index of a restored log. */
export const RESTORED_INDEX = 1
const PAGE_PAIRS = 1000

export class RestoredLog {
  readonly log: LogId
  /** Position of its first new record. */
  readonly end: Position
  /** Messages in its packs. */
  readonly records: number = 0
  readonly packs: number = 0
  /** Append time of the newest record in its packs; undefined without packs. */
  readonly newestMs: number | undefined
  /** Ranges of the old log that had not been archived yet. */
  readonly unpacked: readonly ({ readonly archive: string } & PositionRange)[]
  /** Topics that had stored messages, and no archive. */
  readonly topicsLost: readonly string[]
  readonly #known: SnapshotLog
  /** Ids of the series that stay open: the last one of each archive, unless it was closed. */
  readonly #open: ReadonlySet<number>

  constructor(known: SnapshotLog) {
    const all = [...known.series].sort(([a], [b]) => a - b)
    const open = [...new Map(all.map((entry) => [entry[1].definition.archive, entry])).values()].filter(
      ([, { progress }]) => progress.isOpen,
    )
    this.#known = known
    this.#open = new Set(open.map(([id]) => id))
    const selections = all.map(([, { definition }]) => new Selection(definition.rules))
    this.log = known.log
    this.end = Math.max(known.end, known.trim, ...all.map(([, { progress }]) => progress.end))
    for (const [, { packs }] of all)
      for (const { records, newestMs } of packs) {
        this.packs++
        this.records += records
        this.newestMs = Math.max(this.newestMs ?? 0, newestMs)
      }
    this.unpacked = open
      .map(([, { definition, progress }]) => ({ archive: definition.archive, from: progress.end, to: this.end }))
      .filter(({ from, to }) => from < to)
    this.topicsLost = known.topics.filter((topic) => !selections.some((selection) => selection.includes(topic)))
  }

  /** The key-value pairs to write to the store. */
  *pages(): Generator<readonly KvPair[], void> {
    const { keys, archiveKeys, series, rows } = this.#known
    const { end } = this
    const marks = { topicsSavedUpTo: end, retainedUpTo: end, missedBefore: end }
    yield [
      { key: keys.state, value: encodeState({ appliedIndex: RESTORED_INDEX, end, start: end, nextTopicId: 0, storedBytes: 0, ...marks }) },
    ]
    const nextSeries = Math.max(this.#known.nextSeries, ...[...series.keys()].map((id) => id + 1))
    if (nextSeries > 0) yield [putJson(archiveKeys.head, { index: 0, nextSeries })]
    yield* inPages(rows)
    for (const [id, one] of series) {
      const progress = this.#progressOf(id, one)
      if (!progress.isOpen && progress.packs === 0) continue
      yield [putJson(archiveKeys.definition(id), one.definition), putJson(archiveKeys.progress(id), progress)]
      for (const packs of inPages(one.packs)) yield packs.map((pack) => putJson(archiveKeys.pack(id, pack.to), pack))
    }
  }

  /** An open series is extended over the lost range, so that readers skip it like records of other topics (D-954). */
  #progressOf(id: number, { progress, packs }: SnapshotSeries): SeriesProgress {
    const isOpen = this.#open.has(id)
    const sum = (field: 'bytes' | 'records'): number => packs.reduce((total, pack) => total + pack[field], 0)
    return { ...progress, isOpen, end: isOpen ? this.end : progress.end, packs: packs.length, bytes: sum('bytes'), records: sum('records') }
  }
}

function* inPages<Item>(items: readonly Item[]): Generator<readonly Item[], void> {
  for (let at = 0; at < items.length; at += PAGE_PAIRS) yield items.slice(at, at + PAGE_PAIRS)
}
