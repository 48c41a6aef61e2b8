// SPDX-License-Identifier: Apache-2.0
// The core's view of a log. Memory holds the entries that are not yet durable or applied, plus a few older ones for lagging followers.
// For anything older the core only looks up terms in the store.
//
// Invariants: start <= applied <= commit <= last, and stable <= submitted <= last.
import { assert, must } from '#base/assert'
import { EntryWindow } from './entry-window.ts'
import type { ConfState, Entry, EntryKind, LogIndex, LogStart, Term } from './message.ts'

/** Synchronous lookup of the terms of durable entries. Undefined outside the log. */
export interface StableTerms {
  term(index: LogIndex): Term | undefined
}

export interface RaftLogOptions {
  readonly stable: StableTerms
  readonly start: LogStart
  readonly lastIndex: LogIndex
  readonly commit: LogIndex
  readonly applied: LogIndex
}

/** Entries to apply next: 'held' in memory, or 'stored', to be read [from, to) from the store, possibly in several pages. */
export type CommittedPage =
  | { readonly kind: 'held'; readonly entries: readonly Entry[] }
  | { readonly kind: 'stored'; readonly from: LogIndex; readonly to: LogIndex }

/** The size that an entry counts for in byte limits: its data plus a fixed overhead. */
export const entryCostBytes = (data: Buffer): number => data.length + ENTRY_OVERHEAD_BYTES

const ENTRY_OVERHEAD_BYTES = 64

export class RaftLog {
  readonly #stable: StableTerms
  #start: LogStart
  /** Ends at `lastIndex`. Holds everything above `#releasedIndex` that this process has appended, and trailing entries below. */
  readonly #window: EntryWindow
  #lastIndex: LogIndex
  /** The last index submitted for writing. */
  #submittedIndex: LogIndex
  /** The last durable index. */
  #stableIndex: LogIndex
  #commit: LogIndex
  #applied: LogIndex
  /** The log start set by a snapshot that the state machine has not installed yet. */
  #installing: LogStart | undefined
  /** Entries up to this index may leave memory. At least min(stable, applied). */
  #releasedIndex: LogIndex
  #windowBytes = 0
  #uncommittedBytes = 0
  #trailingBytes = 0
  #trailingBytesMax = 0
  #trailingFrom: LogIndex = 0

  constructor(options: RaftLogOptions) {
    const { start, lastIndex, commit, applied } = options
    for (const index of [start.index, start.term, lastIndex, commit, applied]) {
      assert(Number.isSafeInteger(index) && index >= 0, 'indexes and terms are safe, non-negative integers')
    }
    assert(start.index <= applied && applied <= commit && commit <= lastIndex, 'start <= applied <= commit <= last index')
    this.#stable = options.stable
    this.#start = start
    this.#window = new EntryWindow(lastIndex + 1)
    this.#lastIndex = lastIndex
    this.#submittedIndex = lastIndex
    this.#stableIndex = lastIndex
    this.#commit = commit
    this.#applied = applied
    this.#releasedIndex = lastIndex
  }

  get start(): LogStart {
    return this.#start
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex
  }

  get stableIndex(): LogIndex {
    return this.#stableIndex
  }

  get commit(): LogIndex {
    return this.#commit
  }

  get applied(): LogIndex {
    return this.#applied
  }

  /** The snapshot that the state machine still has to install. */
  get installing(): LogStart | undefined {
    return this.#installing
  }

  /** Size of the in-memory entries that are not yet durable or not yet applied. */
  get windowBytes(): number {
    return this.#windowBytes
  }

  /** Size of the in-memory entries above the commit index. */
  get uncommittedBytes(): number {
    return this.#uncommittedBytes
  }

  get hasUnsubmitted(): boolean {
    return this.#submittedIndex < this.#lastIndex
  }

  /** The first index in memory. */
  get firstInMemory(): LogIndex {
    return this.#window.first
  }

  get lastTerm(): Term {
    return must(this.term(this.#lastIndex), 'the term of the last entry is known')
  }

  get commitTerm(): Term {
    return must(this.term(this.#commit), 'the term of the commit index is known')
  }

  /** Undefined outside of [start, last]. */
  term(index: LogIndex): Term | undefined {
    if (index === this.#start.index) return this.#start.term
    if (index < this.#start.index || index > this.#lastIndex) return undefined
    return index >= this.#window.first ? this.#window.at(index).term : this.#stable.term(index)
  }

  /** Whether a log with this last entry is at least as up to date as this one. */
  isUpToDate(lastIndex: LogIndex, lastTerm: Term): boolean {
    const own = this.lastTerm
    return lastTerm > own || (lastTerm === own && lastIndex >= this.#lastIndex)
  }

  /** The last index up to `index` whose term is at most `term`, or the start of the log. */
  lastOfTerm(index: LogIndex, term: Term): LogIndex {
    let at = Math.min(index, this.#lastIndex)
    while (at > this.#start.index && must(this.term(at), 'the log has no gap') > term) at--
    return at
  }

  append(term: Term, kind: EntryKind, data: Buffer): Entry {
    const entry: Entry = { index: this.#lastIndex + 1, term, kind, data }
    this.#push(entry)
    return entry
  }

  /**
   * Appends a leader's entries. Existing entries stay, even beyond the appended ones: only a conflicting term truncates the log.
   * Returns the index of the first new entry, if any.
   */
  accept(entries: readonly Entry[]): LogIndex | undefined {
    let first: LogIndex | undefined
    for (const entry of entries) {
      if (entry.index <= this.#lastIndex) {
        if (this.term(entry.index) === entry.term) continue
        this.#truncateFrom(entry.index)
      }
      first ??= entry.index
      this.#push(entry)
    }
    return first
  }

  /** In-memory entries starting at `from`, limited to `bytesMax` but at least one. */
  entriesInMemory(from: LogIndex, bytesMax: number, last = this.#lastIndex): readonly Entry[] {
    return this.#window.slice(from, this.#pageEnd(from, last + 1, bytesMax))
  }

  /** The entries not yet submitted for writing. */
  unsubmitted(): readonly Entry[] {
    return this.#window.slice(this.#submittedIndex + 1, this.#lastIndex + 1)
  }

  /** Returns the entries to write next, and marks them as submitted. */
  takeUnsubmitted(): readonly Entry[] {
    const entries = this.unsubmitted()
    this.#submittedIndex = this.#lastIndex
    return entries
  }

  /** Marks the log durable up to this entry. Ignored if the entry has been replaced since. */
  stableTo(index: LogIndex, term: Term): void {
    if (this.term(index) !== term || index <= this.#stableIndex) return
    assert(index <= this.#submittedIndex, 'only entries that were submitted become durable')
    this.#stableIndex = index
    this.#release()
  }

  /** Returns whether the commit index advanced. It never decreases or passes the last index. */
  commitTo(index: LogIndex): boolean {
    if (index <= this.#commit) return false
    assert(index <= this.#lastIndex, 'commit <= last index: else this replica has lost log that it acknowledged')
    for (let at = Math.max(this.#commit + 1, this.#window.first); at <= index; at++) {
      this.#uncommittedBytes -= entryCostBytes(this.#window.at(at).data)
    }
    this.#commit = index
    return true
  }

  /**
   * The next entries to apply, limited to `bytesMax` but at least one. They must be locally durable, even if a quorum has committed
   * them.
   */
  nextCommitted(bytesMax: number): CommittedPage | undefined {
    const from = this.#applied + 1
    const to = Math.min(this.#commit, this.#stableIndex) + 1
    if (from >= to || this.#installing !== undefined) return undefined
    const { first } = this.#window
    if (from < first) return { kind: 'stored', from, to: Math.min(to, first) }
    return { kind: 'held', entries: this.#window.slice(from, this.#pageEnd(from, to, bytesMax)) }
  }

  appliedTo(index: LogIndex): void {
    assert(index >= this.#applied, 'the applied index never goes back')
    assert(index <= this.#commit && index <= this.#stableIndex, 'only what is committed and durable is applied')
    this.#applied = index
    this.#release()
  }

  /** Moves the log start to `index`, where `conf` was in effect. Returns whether any entry was dropped. */
  compact(index: LogIndex, conf: ConfState): boolean {
    assert(index <= this.#applied, 'the log is compacted only up to what is in the state machine')
    if (index <= this.#start.index) return false
    this.#start = { index, term: must(this.term(index), 'the term of an applied entry is known'), conf }
    return true
  }

  /** Replaces the log with a snapshot that ends at `start`. Nothing is applied until the snapshot is installed. */
  restore(start: LogStart): void {
    assert(start.index > this.#commit, 'a snapshot that replaces the log is ahead of it')
    this.#start = start
    this.#installing = start
    this.#window.reset(start.index + 1)
    this.#lastIndex = start.index
    this.#submittedIndex = start.index
    this.#stableIndex = start.index
    this.#releasedIndex = start.index
    this.#commit = start.index
    this.#windowBytes = 0
    this.#uncommittedBytes = 0
    this.#trailingBytes = 0
  }

  /** Records that the state machine has durably installed the snapshot. */
  installed(start: LogStart): void {
    this.#applied = start.index
    // A later snapshot may have arrived meanwhile.
    if (this.#installing === start) this.#installing = undefined
  }

  /** Keeps up to `bytesMax` of durable, applied entries in memory for lagging followers, but none before `from`. */
  keepTrailing(bytesMax: number, from: LogIndex = 0): void {
    this.#trailingBytesMax = bytesMax
    this.#trailingFrom = from
    this.#trim()
  }

  /** Evicts durable, committed entries beyond `bytesMax`. They are read back from the store when they are applied. */
  shrink(bytesMax: number): void {
    const to = Math.min(this.#stableIndex, this.#commit)
    while (this.#windowBytes > bytesMax && this.#window.first <= to) {
      const { index, data } = this.#window.shift()
      if (index <= this.#releasedIndex) this.#trailingBytes -= entryCostBytes(data)
      else {
        this.#windowBytes -= entryCostBytes(data)
        this.#releasedIndex = index
      }
    }
  }

  #push(entry: Entry): void {
    assert(
      entry.index === this.#lastIndex + 1 && Number.isSafeInteger(entry.index),
      'entries follow on each other, below the end of the safe integers',
    )
    this.#window.push(entry)
    this.#lastIndex = entry.index
    this.#windowBytes += entryCostBytes(entry.data)
    this.#uncommittedBytes += entryCostBytes(entry.data)
  }

  #truncateFrom(index: LogIndex): void {
    assert(index > this.#commit, 'what is committed is never replaced: else two leaders have committed different entries')
    while (this.#window.end > Math.max(index, this.#window.first)) {
      const costBytes = entryCostBytes(this.#window.pop().data)
      this.#windowBytes -= costBytes
      this.#uncommittedBytes -= costBytes
    }
    if (index < this.#window.first) this.#window.reset(index)
    this.#lastIndex = index - 1
    this.#submittedIndex = Math.min(this.#submittedIndex, index - 1)
    this.#stableIndex = Math.min(this.#stableIndex, index - 1)
    this.#releasedIndex = Math.min(this.#releasedIndex, index - 1)
  }

  #pageEnd(from: LogIndex, to: LogIndex, bytesMax: number): LogIndex {
    let end = from
    for (let bytes = 0; end < to; end++) {
      bytes += entryCostBytes(this.#window.at(end).data)
      if (bytes > bytesMax && end > from) break
    }
    return end
  }

  #release(): void {
    const to = Math.min(this.#stableIndex, this.#applied)
    for (let index = Math.max(this.#releasedIndex + 1, this.#window.first); index <= to; index++) {
      const costBytes = entryCostBytes(this.#window.at(index).data)
      this.#windowBytes -= costBytes
      this.#trailingBytes += costBytes
    }
    if (to > this.#releasedIndex) this.#releasedIndex = to
    this.#trim()
  }

  #trim(): void {
    const window = this.#window
    while (this.#trailingBytes > (window.first < this.#trailingFrom ? 0 : this.#trailingBytesMax))
      this.#trailingBytes -= entryCostBytes(window.shift().data)
  }
}
