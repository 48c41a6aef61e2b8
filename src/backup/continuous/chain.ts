// SPDX-License-Identifier: Apache-2.0
// What the writer has stored of each group: a base, and the entries that continue it. This is bookkeeping only, without I/O.
//
// The writer follows a group before it copies it, so the entries after a base are uploaded while the base is written.
import type { GroupId } from '#raft'
import type { EntryRange } from '../group/group-exporter.ts'
import type { EntryId } from '../group/group-records.ts'
import type { HoldOrder } from './entry-hold.ts'
import type { Base, EntriesStart, EntryRun, GroupPosition, GroupRow, GroupRows, LoadedManifest, Manifest } from './manifest.ts'
import type { GroupSurvey } from './point-cuts.ts'
import type { Positions } from './replica-queries.ts'

/** A base that is being written, or waits for the first manifest that can use it. */
export interface BaseCopy {
  readonly group: GroupId
  readonly number: number
  readonly beganMs: number
  readonly start: EntriesStart
  entryBytes: number
  lastStored?: GroupRow['lastStored']
  base?: Base
  /** A survey has begun since the base was finished, and so covers its state, whose tables can be ahead of its applied index. */
  isCovered?: true
}

/** The entries of one group in one object. */
export interface StoredEntries {
  readonly last: EntryId
  readonly bytes: number
}

interface Track {
  /** Everything up to here is uploaded, or will be in the base. */
  position: GroupPosition
  /** Ahead of `position` while a range is only partly uploaded. */
  sent: EntryId
  /** What can be restored. It stays at an earlier position, if there is one, while `needsBase`. */
  row: GroupRow | undefined
  needsBase: boolean
  copy?: BaseCopy | undefined
  /** Since when surveys have not found the group. */
  silentSinceMs?: number | undefined
}

const MIB = 1024 * 1024
/** A base is renewed once the entries after it are this many times as large. Uploads then stay below three times the entries. */
const ENTRY_RATIO = 2
const ENTRY_BYTES_MIN = 16 * MIB
/** A restore reads every object since its oldest changed base. That is limited to this many times the size of all bases. */
const STREAM_RATIO = 4
const STREAM_BYTES_MIN = 256 * MIB
const EMPTY: GroupPosition = { index: 0, term: 0, end: 0, retainedUpTo: 0 }

export class Chain {
  nextObject: number
  streamBytes: number
  readonly #tracks = new Map<GroupId, Track>()
  #runs: readonly EntryRun[]
  /** The existing groups that have no track yet. Undefined, which stands for all, until the first survey of a new chain. */
  #uncopied: Set<GroupId> | undefined

  constructor(nextObject: number, head: LoadedManifest | undefined) {
    this.nextObject = nextObject
    this.streamBytes = head?.manifest.streamBytes ?? 0
    this.#runs = head?.manifest.runs ?? []
    this.#uncopied = head && new Set(head.manifest.uncopied)
    for (const [group, row] of head?.rows ?? []) this.#tracks.set(group, { position: row, sent: row, row, needsBase: false })
  }

  get positions(): Positions {
    return new Map(Array.from(this.#tracks, ([group, { position }]) => [group, position]))
  }

  get rows(): GroupRows {
    return new Map([...this.#tracks].flatMap(([group, { row }]) => (row === undefined || row.index === 0 ? [] : [[group, row]])))
  }

  /** How many groups cannot be restored at their position. */
  get missingBases(): number {
    return [...this.#tracks.values()].filter(({ needsBase }) => needsBase).length
  }

  /** Call before each survey. */
  beginSurvey(): void {
    for (const { copy } of this.#tracks.values()) if (copy?.base !== undefined) copy.isCovered = true
  }

  /** Follows new groups, and forgets deleted ones. A new log starts without a base, because its entries begin with the first. */
  follow({ meta, logs, positions }: GroupSurvey, nowMs: number): void {
    const [all, metaGroups] = [new Set([...meta, ...logs]), new Set(meta)]
    const uncopied = new Set([...(this.#uncopied ?? all)].filter((group) => all.has(group)))
    for (const group of this.#tracks.keys()) if (!all.has(group)) this.#tracks.delete(group)
    for (const group of all) {
      const [position, track] = [positions.get(group), this.#tracks.get(group)]
      if (track !== undefined) track.silentSinceMs = position === undefined ? (track.silentSinceMs ?? nowMs) : undefined
      else if (!uncopied.has(group) && !metaGroups.has(group))
        this.#tracks.set(group, { position: EMPTY, sent: EMPTY, row: { group, ...EMPTY, entryBytes: 0 }, needsBase: false })
      else if (position !== undefined) this.#tracks.set(group, { position, sent: position, row: undefined, needsBase: true })
    }
    this.#uncopied = new Set([...uncopied].filter((group) => !this.#tracks.has(group)))
  }

  /** The entries that are missing up to `positions`. */
  rangesTo(positions: Positions): readonly EntryRange[] {
    return [...this.#tracks].flatMap(([group, { sent }]) => {
      const last = positions.get(group)
      return last === undefined || last.index <= sent.index ? [] : { group, after: sent, last }
    })
  }

  /** Notes the next object of entries. */
  addObject(stamp: string, bytes: number, contents: ReadonlyMap<GroupId, StoredEntries>, nowMs: number): void {
    const start = { object: this.nextObject++, streamBytes: this.streamBytes }
    const run = this.#runs.at(-1)
    const continues = run?.[0] === stamp && run[2] === start.object - 1
    this.#runs = continues ? this.#runs.with(-1, [stamp, run[1], start.object]) : [...this.#runs, [stamp, start.object, start.object]]
    this.streamBytes += bytes
    for (const [group, stored] of contents) {
      const track = this.#tracks.get(group)
      if (track === undefined) continue
      const { row, copy } = track
      track.sent = stored.last
      const lastStored = [start.object, stored.last.index] as const
      if (copy !== undefined) {
        copy.entryBytes += stored.bytes
        copy.lastStored = lastStored
      }
      if (row === undefined || track.needsBase) continue
      const entryBytes = row.entryBytes + stored.bytes
      track.row = { ...row, start: row.start ?? start, lastStored, changedMs: row.changedMs ?? nowMs, entryBytes }
    }
  }

  /**
   * Moves the groups whose entries are stored to `positions`. With `isFinal`, every replica was asked for the others. Those have a gap, or
   * another history than before, and need a new base. Returns them.
   */
  advance(positions: Positions, isFinal: boolean): readonly GroupId[] {
    const broken: GroupId[] = []
    for (const [group, track] of this.#tracks) {
      const position = positions.get(group)
      if (position === undefined) continue
      if (position.index === track.sent.index && position.term === track.sent.term) this.#reach(track, position)
      else if (isFinal) {
        this.#tracks.set(group, { position, sent: position, row: track.row, needsBase: true })
        broken.push(group)
      }
    }
    return broken
  }

  /** Gives up these bases and objects of entries, and has the groups copied again that may need them. Returns how many. */
  discard(bases: ReadonlySet<string>, entries: readonly number[]): number {
    const [from, to] = [Math.min(...entries), Math.max(...entries)]
    const isLost = ({ base, start }: Pick<GroupRow, 'base' | 'start'>, lastObject = Number.POSITIVE_INFINITY): boolean =>
      bases.has(base?.id ?? '') || (start !== undefined && start.object <= to && lastObject >= from)
    let count = 0
    for (const track of this.#tracks.values()) {
      const { row, copy } = track
      if (copy !== undefined && isLost(copy)) track.copy = undefined
      const [lastObject, lastIndex = 0] = row?.lastStored ?? []
      if (row === undefined || !isLost(row, row.index <= lastIndex ? lastObject : undefined)) continue
      track.row = undefined
      track.needsBase = true
      count++
    }
    const around = ([stamp, first, last]: EntryRun): readonly EntryRun[] => [
      [stamp, first, Math.min(last, from - 1)],
      [stamp, Math.max(first, to + 1), last],
    ]
    if (entries.length > 0) this.#runs = this.#runs.flatMap(around).filter(([, first, last]) => first <= last)
    return count
  }

  /** Whether the group can be restored at this position. */
  hasReached(group: GroupId, position: GroupPosition | undefined): boolean {
    const track = this.#tracks.get(group)
    return track?.needsBase === false && position !== undefined && track.row?.index === position.index
  }

  /** Whether the group needs a base that is not finished. */
  awaitsBase(group: GroupId): boolean {
    const track = this.#tracks.get(group)
    return track?.needsBase === true && track.copy?.isCovered !== true
  }

  /** The groups that cannot be restored without a new base, the metadata first. */
  requiredBases(): readonly GroupId[] {
    return this.#copyable()
      .flatMap(([group, { needsBase }]) => (needsBase ? group : []))
      .sort((a, b) => a - b)
  }

  /** The groups whose base is outweighed by entries, or has differed from the group for too long. */
  renewableBases(isOld: (changedMs: number) => boolean): readonly GroupId[] {
    const baseBytes = [...this.#tracks.values()].reduce((sum, { row }) => sum + (row?.base?.bytes ?? 0), 0)
    const streamFrom = this.streamBytes - Math.max(STREAM_BYTES_MIN, STREAM_RATIO * baseBytes)
    const isDue = ({ base, start, entryBytes, changedMs }: GroupRow): boolean =>
      entryBytes > Math.max(ENTRY_BYTES_MIN, ENTRY_RATIO * (base?.bytes ?? 0)) ||
      (start !== undefined && start.streamBytes < streamFrom) ||
      (changedMs !== undefined && isOld(changedMs))
    return this.#copyable().flatMap(([group, { row, needsBase }]) => (!needsBase && row !== undefined && isDue(row) ? group : []))
  }

  /** Call before the groups are read. `number` is that of the next manifest. */
  beginCopies(groups: readonly GroupId[], number: number, beganMs: number): readonly BaseCopy[] {
    const start = { object: this.nextObject, streamBytes: this.streamBytes }
    return groups.flatMap((group) => {
      const track = this.#tracks.get(group)
      if (track === undefined) return []
      track.copy = { group, number, beganMs, start, entryBytes: 0 }
      return track.copy
    })
  }

  /** Whether a finished copy would be used. It would not after a gap in the group's entries. */
  wants(copy: BaseCopy): boolean {
    return this.#tracks.get(copy.group)?.copy === copy
  }

  abandon(copy: BaseCopy): void {
    const track = this.#tracks.get(copy.group)
    if (track?.copy === copy) track.copy = undefined
  }

  /** The logs that equal their base as far as their entries tell. */
  unchangedLogs(): readonly GroupId[] {
    return [...this.#tracks].flatMap(([group, { row }]) => (row?.base?.mark !== undefined && row.changedMs === undefined ? group : []))
  }

  /** Notes which of those have lost records since `changedMs`. */
  compareMarks(marks: ReadonlyMap<GroupId, string>, changedMs: number): void {
    for (const [group, mark] of marks) {
      const track = this.#tracks.get(group)
      if (track?.row?.base !== undefined && track.row.changedMs === undefined && track.row.base.mark !== mark)
        track.row = { ...track.row, changedMs }
    }
  }

  /** What the manifest with this number says about the objects of entries and the unfinished bases. */
  summary(number: number): Pick<Manifest, 'runs' | 'streamBytes' | 'uncopied'> & Omit<Manifest['needsFrom'], 'intake'> {
    let [entries, bases] = [this.nextObject, number]
    const uncopied = [...(this.#uncopied ?? [])]
    for (const [group, { row, copy, needsBase }] of this.#tracks) {
      if (needsBase && (row?.index ?? 0) === 0) uncopied.push(group)
      entries = Math.min(entries, row?.start?.object ?? entries, copy?.start.object ?? entries)
      bases = Math.min(bases, copy?.number ?? bases)
    }
    this.#runs = this.#runs.filter(([, , last]) => last >= entries)
    return { runs: this.#runs, streamBytes: this.streamBytes, uncopied, entries, bases }
  }

  /** A group that has been unavailable since before `silentBeforeMs` holds no entries, or it would pin the files of all others. */
  uploaded(silentBeforeMs: number): HoldOrder['uploaded'] {
    return Array.from(this.#tracks, ([group, { position, silentSinceMs = silentBeforeMs }]) =>
      silentSinceMs < silentBeforeMs ? [group] : [group, position.index],
    )
  }

  #copyable(): readonly (readonly [GroupId, Track])[] {
    return [...this.#tracks].filter(([, { copy, silentSinceMs }]) => copy === undefined && silentSinceMs === undefined)
  }

  #reach(track: Track, position: GroupPosition): void {
    const { index, term, end, retainedUpTo } = position
    const { row, copy } = track
    track.position = position
    if (copy?.base !== undefined && copy.isCovered && copy.base.index <= index) {
      const { group, base, start, lastStored, entryBytes, beganMs } = copy
      const entries = index > base.index ? { start, lastStored, entryBytes, changedMs: beganMs } : { entryBytes: 0 }
      track.row = { group, index, term, end, retainedUpTo, base, ...entries }
      track.needsBase = false
      track.copy = undefined
    } else if (row !== undefined && !track.needsBase && (row.index !== index || row.retainedUpTo !== retainedUpTo))
      track.row = { ...row, index, term, end, retainedUpTo }
  }
}
