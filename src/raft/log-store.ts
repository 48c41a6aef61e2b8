// SPDX-License-Identifier: Apache-2.0
// The storage interface for Raft logs. One store serves many groups, so that they share each write and fsync (D7).
import type { ScrubCursor } from '#base/port/scrub'
import type { Entry, GroupId, HardState, LogIndex, LogStart, Term } from './core/message.ts'

/** One group's part of a write. Writing entry i discards the group's stored entries at or above i. */
export interface GroupWrite {
  readonly group: GroupId
  readonly entries: readonly Entry[]
  readonly hardState?: HardState
  /** The log now begins after this point: set when a group is created, compacted or restored from a snapshot. */
  readonly start?: LogStart
  /** Deletes the group's log. Must come without entries, hard state and start. */
  readonly dropped?: true
}

export interface RecoveredGroup {
  readonly group: GroupId
  readonly hardState: HardState
  readonly start: LogStart
  /** Equal to `start.index` when the log is empty. */
  readonly lastIndex: LogIndex
  /** The entries of kind 'conf' in the log, in order: `start.conf` and these are the history of the membership. */
  readonly confEntries: readonly Entry[]
  /** The store of the group had a torn tail. Set by the host. */
  readonly hadTornTail?: boolean
}

/** The incomplete end of a log file that recovery has discarded. */
export interface TornTail {
  /** The full path, for the operator. */
  readonly path: string
  readonly offset: number
  readonly bytes: number
}

export type StoredGroup = Pick<RecoveredGroup, 'hardState' | 'start' | 'lastIndex'>

/** A byte range within the data of an entry. */
export interface EntryPiece {
  readonly index: LogIndex
  readonly offset: number
  readonly length: number
}

/** The read side of a store, as a running group uses it. */
export type ReadLog = Pick<LogStore, 'term' | 'read'>

export interface LogStore {
  /** What `open` has discarded, if anything. */
  readonly tornTail?: TornTail | undefined
  /** Recovers the log and truncates a torn tail. Rejects with dataDamaged on corruption, which is never dropped silently. */
  open(): Promise<readonly RecoveredGroup[]>
  /** Writes a batch atomically, one call at a time. With `sync`, resolves once it is durable. After a rejection the process must exit. */
  write(batch: readonly GroupWrite[], options: { readonly sync: boolean }): Promise<void>
  /**
   * Offers entries of the next write while the current one is in flight. The store may write them early, so they may survive a crash.
   * This and the other optional methods exist only on file stores.
   */
  writeAhead?(batch: readonly Pick<GroupWrite, 'group' | 'entries'>[]): void
  /** Term of an entry from `start.index` to the last written one; undefined outside. Synchronous: kept in memory. */
  term(group: GroupId, index: LogIndex): Term | undefined
  /** A group's hard state and log bounds. Undefined for an unknown group. */
  stateOf?(group: GroupId): StoredGroup | undefined
  /** Entries [from, to), at least one and then at most `bytesMax` of data. */
  read(group: GroupId, from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]>
  /**
   * Reads byte ranges of entries, in ascending order. They are not verified, so the caller needs its own checksums. Rejects with
   * offsetOutOfRange for a missing entry, and with dataDamaged for one that is too short.
   */
  readPieces(group: GroupId, pieces: readonly EntryPiece[]): Promise<readonly Buffer[]>
  /** Reads an entry's data without repairing it from peers; used to serve their repairs. Rejects with offsetOutOfRange or dataDamaged. */
  readLocal?(group: GroupId, index: LogIndex): Promise<Buffer>
  /** The log's size, and the groups that pin its oldest `bytes` (by default the oldest file), each with the index to compact to. */
  pressure(bytes?: number): LogPressure
  /** Statistics for metrics. */
  usage?(): LogUsage
  /** Frees the files that no group needs any more. */
  reclaim(): Promise<void>
  /** Starts a new segment, so that the current one can be freed whatever its size. */
  rollSegment?(): Promise<void>
  /**
   * Verifies the files from the store's cursor to their current end, and reports corruption that could not be repaired. Rejects if the
   * cursor does. May run concurrently with anything.
   */
  scrub?(cursorOf: ScrubCursors): Promise<LogScrub>
  /** Blocks all file changes, so that several stores can be copied at one point in time. */
  hold?(): Promise<HeldLog>
  /** Writes a clean-shutdown marker. */
  close(): Promise<void>
}

/** Access to other replicas, for repairing corrupt entries. */
export interface EntryCopies {
  /** Resolves with a peer's copy of an entry that passes `isValid`, or with undefined if none is available now. */
  fetch(group: GroupId, index: LogIndex, isValid: (data: Buffer) => boolean): Promise<Buffer | undefined>
}

export interface HeldLog {
  readonly copy: LogCopy
  /** Unblocks the store. Call it promptly, since all writes wait. */
  release(): void
}

/** A point-in-time view of a log's files, readable while the log keeps changing. */
export interface LogCopy {
  /** Closes the active file of the running store, which can then be opened even if that file has corrupt entries. */
  rollSegment?(): Promise<void>
  readonly files: readonly CopiedFile[]
  /** Allows the files to be deleted. */
  close(): Promise<void>
}

export interface CopiedFile {
  /** Relative to the data directory. */
  readonly path: string
  /** The size at the time of the copy. */
  readonly size: number
  read(offset: number, length: number): Promise<Buffer>
}

export interface LogUsage {
  readonly files: number
  /** Size of the segments and their indexes. */
  readonly bytes: number
  /** Estimated size of the in-memory entry index. */
  readonly memoryBytes: number
  /** Hits and misses of the index page cache. */
  readonly pageHits: number
  readonly pageMisses: number
}

/** The cursor of a store, by the name of its directory. */
export type ScrubCursors = (directory: string) => ScrubCursor

export interface LogScrub {
  readonly damaged: readonly LogCorruption[]
  /** For each group, the index below which all entries were verified. */
  readonly verified: readonly { readonly group: GroupId; readonly before: LogIndex }[]
}

/** A corruption found by a scrub. */
export interface LogCorruption {
  /** The full path, for the operator. */
  readonly path: string
  /** The file offset; 0 for an index file. */
  readonly offset: number
  readonly text: string
  /** The entries [from, to) of each group in the file, any of which may be affected. */
  readonly entries: readonly { readonly group: GroupId; readonly from: LogIndex; readonly to: LogIndex }[]
}

export interface LogPressure {
  readonly bytes: number
  /** A monotonic measure of reclaimed log; bytes, for a file store. */
  readonly freedBytes: number
  readonly holders: readonly { readonly group: GroupId; readonly compactTo: LogIndex }[]
}
