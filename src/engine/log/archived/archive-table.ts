// SPDX-License-Identifier: Apache-2.0
// The replicated table of a log's archive series. Only `thinnedTo`, `wanted`, `blocksAppends`, `awaitsAdoption` and each series'
// confirmed position are local to the replica. Pack lists stay in the store (pack-list.ts).

import { groupBy } from '#base/collection/group-by'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import type { FilterSet } from '../read/filter-set.ts'
import { type ControlRecord, corruptEntry, encodeControl } from '../state/control-record.ts'
import type { CommandContext, ReplicatedTable, SnapshotContent } from '../state/replicated-table.ts'
import { corruptLog } from '../store/key-layout.ts'
import { ARCHIVE_KEY_KIND, ArchiveKeys, hiddenTopicOf, PART, parseJson, partOf, putJson, seriesOf } from './archive-keys.ts'
import type { Selection } from './selection.ts'
import { type ArchiveChange, isArchiveChange, Series, type SeriesDefinition, type SeriesProgress } from './series.ts'

type Change<Kind> = Extract<ArchiveChange, { readonly kind: Kind }>

interface Head {
  readonly index: number
  readonly nextSeries: number
}

interface LocalState {
  readonly thinnedTo: Position
  readonly confirmed: readonly (readonly [number, Position])[]
}

const ARCHIVE_CHANGE = 9
const NO_SERIES: readonly Series[] = []

export const encodeArchiveChange = (change: ArchiveChange): Buffer => encodeControl(ARCHIVE_CHANGE, Buffer.from(JSON.stringify(change)))

export class ArchiveTable implements ReplicatedTable<KvPair, ArchiveChange> {
  static readonly keyKind = ARCHIVE_KEY_KIND
  static readonly commandKinds = [ARCHIVE_CHANGE]
  static readonly restore = 'always'
  readonly range: KvRange
  readonly keys: ArchiveKeys
  /** The configured selection of each archive. No record is removed until each has an open series with that selection. */
  wanted: ReadonlyMap<string, Selection> = new Map()
  /** Backpressure: the leader refuses batches because a node is low on disk space and cannot free any until archiving catches up. */
  blocksAppends = false
  /** The log is empty and may have to continue a lost one, so it takes no batches and opens no series. */
  awaitsAdoption = false
  #series = NO_SERIES
  /** An index of `#series`, built on demand. */
  #byQueue: { readonly source: readonly Series[]; readonly topics: ReadonlyMap<string | undefined, readonly Series[]> } | undefined
  readonly #hidden = new Map<string, Position>()
  #head: Head = { index: 0, nextSeries: 0 }
  #thinnedTo: Position = 0

  constructor(log: LogId) {
    this.keys = new ArchiveKeys(log)
    this.range = this.keys.table
  }

  /** Sorted by id. The array is replaced whenever a series is added or removed. */
  get series(): readonly Series[] {
    return this.#series
  }

  get nextSeries(): number {
    return this.#head.nextSeries
  }

  /** The index of the last entry that changed the table. */
  get index(): number {
    return this.#head.index
  }

  /** Removed topics, with the position before which their records are not read. */
  get hidden(): ReadonlyMap<string, Position> {
    return this.#hidden
  }

  /** Before this position, local copies of archived records may have been evicted. */
  get thinnedTo(): Position {
    return this.#thinnedTo
  }

  get hasPacks(): boolean {
    return this.#series.some(({ progress }) => progress.packs > 0)
  }

  /**
   * Records from this position on may still have to be archived and must not be removed. Infinity when nothing is pending, and in a queue
   * log, whose queue table protects its records.
   */
  get unarchivedFrom(): Position {
    for (const [archive, selection] of this.wanted) if (this.openSeries(archive)?.selection.equals(selection) !== true) return 0
    let from = Number.POSITIVE_INFINITY
    for (const { progress, safeTo, queueTopic } of this.#series)
      if (queueTopic === undefined && (progress.isOpen || safeTo < progress.end)) from = Math.min(from, safeTo)
    return from
  }

  /** Records from this position on are in no pack, and no series will take them. Infinity while a series is open. */
  get localOnlyFrom(): Position {
    return this.#series.reduce((from, { progress }) => Math.max(from, progress.isOpen ? Number.POSITIVE_INFINITY : progress.end), 0)
  }

  /**
   * First position that the archives cover; Infinity if there is none. Aborted records, which end at `abortedTo`, get no pack. Their
   * range counts all the same: a consumer there has missed nothing, and must not be told that its offset is out of range.
   */
  start(abortedTo: Position): Position {
    let start = Number.POSITIVE_INFINITY
    for (const { progress } of this.#series)
      if (progress.packs > 0 || progress.start < Math.min(progress.end, abortedTo)) start = Math.min(start, progress.start)
    return start
  }

  get(id: number): Series | undefined {
    return this.#series.find((series) => series.id === id)
  }

  openSeries(archive: string): Series | undefined {
    return this.#series.find((series) => series.progress.isOpen && series.archive === archive)
  }

  /** The series of a queue log's topic, in the order of the log. They do not overlap. */
  ofQueue(topic: string): readonly Series[] {
    const source = this.#series
    if (source.length === 0) return NO_SERIES
    if (this.#byQueue?.source !== source) this.#byQueue = { source, topics: groupBy(source, ({ queueTopic }) => queueTopic) }
    return this.#byQueue.topics.get(topic) ?? NO_SERIES
  }

  /** Whether archives have the records of a topic in [from, to), as far as this replica has confirmed. */
  has(topic: string, from: Position, to: Position, candidates = this.#series): boolean {
    // Chunk boundaries differ between replicas, so a chunk may span two series.
    let reached = from
    for (const series of candidates)
      if (series.from <= reached && series.safeTo > reached && series.selection.includes(topic)) reached = series.safeTo
    return reached >= to
  }

  /** Whether unexpired packs hold every record in [from, to) that matches the filters. */
  keeps(filters: FilterSet, from: Position, to: Position): boolean {
    let reached = from
    for (const { progress, selection } of this.#series)
      if (progress.start <= reached && progress.end > reached && selection.includesAll(filters)) reached = progress.end
    return reached >= to
  }

  includes(topic: string): boolean {
    for (const { selection } of this.#series) if (selection.includes(topic)) return true
    return false
  }

  /** Records that local copies before `to` are being evicted. Write the returned operation before the eviction, or with it. */
  markEvicted(to: Position): KvOperation {
    this.#thinnedTo = Math.max(this.#thinnedTo, to)
    return this.#saveLocal()
  }

  /** Advances the confirmed position of a series. The caller writes the returned operation. */
  confirm(series: Series, to: Position): KvOperation {
    series.confirmedTo = Math.max(series.confirmedTo, to)
    return this.#saveLocal()
  }

  /** Checks only the syntax: `load` interprets each row in the context of the earlier ones. */
  decodeRow(pair: KvPair): KvPair {
    parseJson(pair.value)
    return pair
  }

  load(pairs: readonly KvPair[]): void {
    const all = new Map<number, Series>()
    this.#hidden.clear()
    this.#head = { index: 0, nextSeries: 0 }
    this.#thinnedTo = 0
    for (const { key, value } of pairs) {
      const part = partOf(key)
      if (part === PART.head) this.#head = parseJson(value)
      else if (part === PART.definition) all.set(seriesOf(key), new Series(seriesOf(key), parseJson<SeriesDefinition>(value)))
      else if (part === PART.hidden) this.#hidden.set(hiddenTopicOf(key), parseJson(value))
      else if (part === PART.own) this.#loadLocal(parseJson(value), all)
      else {
        const series = all.get(seriesOf(key))
        if (series === undefined) throw corruptLog(`series ${seriesOf(key)} of its archives has no definition`)
        series.progress = parseJson(value)
      }
    }
    this.#series = [...all.values()]
  }

  /** Broker nodes do not read archives, so they get no pack lists. */
  snapshotRange(content: SnapshotContent): KvRange {
    return content === 'tables' ? this.range : this.keys.all
  }

  decodeCommand({ items }: ControlRecord, isForwarded: boolean): ArchiveChange {
    const change = parseJson<ArchiveChange>(items)
    if (isForwarded && !isArchiveChange(change)) throw corruptEntry('malformed archive change')
    return change
  }

  applyCommand(change: ArchiveChange, context: CommandContext): readonly [boolean] {
    if (change.kind === 'resume') {
      if (context.end > 0) return [false]
      context.resumeAt = change.end
    }
    return [this.apply(context.index, change, context.operations)]
  }

  /** Applies a change and adds its store operations. Returns false when the change has no effect. */
  apply(index: number, change: ArchiveChange, operations: KvOperation[]): boolean {
    // After a snapshot the table may be newer than the entry.
    if (index <= this.#head.index || !this.#change(change, operations)) return false
    const reserved = change.kind === 'resume' ? change.nextSeries : 0
    this.#head = { index, nextSeries: Math.max(reserved, this.#head.nextSeries + Number(change.kind === 'open')) }
    operations.push(putJson(this.keys.head, this.#head))
    return true
  }

  #change(change: ArchiveChange, operations: KvOperation[]): boolean {
    if (change.kind === 'open') return this.#open(change, operations)
    if (change.kind === 'hide') return this.#hide(change, operations)
    if (change.kind === 'adopt') return this.#adopt(change, operations)
    if (change.kind === 'resume') return true
    const series = this.get(change.series)
    if (series === undefined) return false
    if (change.kind === 'drop') return this.#drop(series, change, operations)
    if (change.kind === 'replace') return this.#replace(series, change, operations)
    if (change.kind === 'scanned') {
      this.#update(series, { scans: change.scans }, operations)
      return true
    }
    if (!series.progress.isOpen) return false
    if (change.kind === 'extend') return this.#extend(series, change, operations)
    this.#update(series, { isOpen: false }, operations)
    return true
  }

  #open({ series: id, definition }: Change<'open'>, operations: KvOperation[]): boolean {
    if (id !== this.#head.nextSeries) return false
    const series = new Series(id, definition)
    const { queueTopic, from } = series
    if (queueTopic !== undefined && this.ofQueue(queueTopic).some(({ progress }) => progress.isOpen || progress.end > from)) return false
    const before = queueTopic === undefined ? this.openSeries(definition.archive) : undefined
    this.#series = [...this.#series, series]
    operations.push(putJson(this.keys.definition(id), definition))
    this.#update(series, {}, operations)
    if (before !== undefined) this.#update(before, { isOpen: false }, operations)
    return true
  }

  #adopt({ series: id, definition, revision, packs }: Change<'adopt'>, operations: KvOperation[]): boolean {
    const series = this.get(id) ?? new Series(id, definition)
    const added = packs.filter(({ to }) => to > series.progress.end)
    if (added.length === 0) return false
    if (!this.#series.includes(series)) {
      this.#series = [...this.#series, series].sort((a, b) => a.id - b.id)
      operations.push(putJson(this.keys.definition(id), definition))
    }
    for (const pack of added) this.#extend(series, { kind: 'extend', series: id, from: series.progress.end, to: pack.to, pack }, operations)
    this.#update(series, { isOpen: false, revision: Math.max(revision, series.progress.revision) }, operations)
    return true
  }

  /** The check of `from` fences stale leaders: when two have packed the same records, only the first succeeds. */
  #extend(series: Series, { from, to, pack }: Change<'extend'>, operations: KvOperation[]): boolean {
    const { end, packs, bytes, records } = series.progress
    if (from !== end || to <= end) return false
    const added = pack && { packedTo: pack.to, packs: packs + 1, bytes: bytes + pack.bytes, records: records + pack.records }
    if (pack !== undefined) {
      series.confirmedTo = series.safeTo
      operations.push(putJson(this.keys.pack(series.id, pack.to), pack))
    }
    this.#update(series, { end: to, ...added }, operations)
    return true
  }

  #drop(series: Series, change: Change<'drop'>, operations: KvOperation[]): boolean {
    let { packs, bytes, records, revision, start } = series.progress
    if (change.revision !== revision) return false
    for (const pack of change.packs) {
      operations.push({ key: this.keys.pack(series.id, pack.to), value: undefined })
      packs--
      bytes -= pack.bytes
      records -= pack.records
    }
    this.#update(series, { packs, bytes, records, revision: revision + 1, start: Math.max(start, change.start) }, operations)
    this.#forgetHidden(operations)
    return true
  }

  #replace(series: Series, { revision, old, pack }: Change<'replace'>, operations: KvOperation[]): boolean {
    const { progress } = series
    if (revision !== progress.revision) return false
    const totals = { bytes: progress.bytes - old.bytes + pack.bytes, records: progress.records - old.records + pack.records }
    operations.push(putJson(this.keys.pack(series.id, pack.to), pack))
    this.#update(series, { ...totals, revision: revision + 1 }, operations)
    return true
  }

  #hide({ topic, before }: Change<'hide'>, operations: KvOperation[]): boolean {
    if (before <= (this.#hidden.get(topic) ?? 0)) return false
    this.#hidden.set(topic, before)
    operations.push(putJson(this.keys.hidden(topic), before))
    return true
  }

  #forgetHidden(operations: KvOperation[]): void {
    const start = Math.min(...this.#series.map(({ progress }) => progress.start))
    for (const [topic, before] of this.#hidden) {
      if (before > start) continue
      this.#hidden.delete(topic)
      operations.push({ key: this.keys.hidden(topic), value: undefined })
    }
  }

  /** A series that is closed and has no pack is forgotten. */
  #update(series: Series, changed: Partial<SeriesProgress>, operations: KvOperation[]): void {
    const { id } = series
    series.progress = { ...series.progress, ...changed }
    if (series.progress.isOpen || series.progress.packs > 0) {
      operations.push(putJson(this.keys.progress(id), series.progress))
      return
    }
    this.#series = this.#series.filter((other) => other !== series)
    operations.push({ key: this.keys.definition(id), value: undefined }, { key: this.keys.progress(id), value: undefined })
  }

  #saveLocal(): KvOperation {
    const own: LocalState = { thinnedTo: this.#thinnedTo, confirmed: this.#series.map(({ id, confirmedTo }) => [id, confirmedTo]) }
    return putJson(this.keys.own, own)
  }

  #loadLocal({ thinnedTo, confirmed }: LocalState, all: ReadonlyMap<number, Series>): void {
    this.#thinnedTo = thinnedTo
    for (const [id, to] of confirmed) {
      const series = all.get(id)
      if (series !== undefined) series.confirmedTo = to
    }
  }
}
