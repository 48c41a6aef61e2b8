// SPDX-License-Identifier: Apache-2.0
// Where the entries of all groups of a node live until they are in the state machines. One store serves all groups, so that
// one write and one fsync serve all of them too (D7, M1).
import type { Entry, GroupId, HardState, LogIndex, LogStart, Term } from './core/message.ts'

/** What one group adds in one turn. Writing entry i discards every stored entry of the group at or above i (R4). */
export interface GroupWrite {
  readonly group: GroupId
  readonly entries: readonly Entry[]
  readonly hardState?: HardState
  /** The log now begins after this point: set when a group is created, compacted or restored from a snapshot. */
  readonly start?: LogStart
  /** The group is gone, and with it everything the log has of it. Comes alone: without entries, hard state and start. */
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

/** Some bytes of the data of an entry. */
export interface EntryPiece {
  readonly index: LogIndex
  readonly offset: number
  readonly length: number
}

/** What is asked of the log of a group while it runs. */
export type ReadLog = Pick<LogStore, 'term' | 'read'>

export interface LogStore {
  /** What `open` has discarded, if anything. */
  readonly tornTail?: TornTail | undefined
  /** Reads what is there, cutting a torn tail. Rejects with dataDamaged when stored bytes are not what was written: nothing is dropped silently. */
  open(): Promise<readonly RecoveredGroup[]>
  /** Writes a batch whole or not at all. One call at a time. With `sync`, resolves when it is durable. After a rejection the process must end (R48). */
  write(batch: readonly GroupWrite[], options: { readonly sync: boolean }): Promise<void>
  /**
   * While a write is under way: entries that the next write of their groups is going to have, unless they are replaced before. The store may write them at once, and
   * after a crash it may have them. Absent when there are no files.
   */
  writeAhead?(batch: readonly Pick<GroupWrite, 'group' | 'entries'>[]): void
  /** Term of an entry from `start.index` to the last written one; undefined outside. Synchronous: kept in memory. */
  term(group: GroupId, index: LogIndex): Term | undefined
  /** What is stored of a group beside its entries; undefined when it has nothing here. Absent when there are no files. */
  stateOf?(group: GroupId): StoredGroup | undefined
  /** Entries [from, to), at least one and then at most `bytesMax` of data. */
  read(group: GroupId, from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]>
  /**
   * Some bytes of entries that ascend, as they are stored: not verified, so the caller has a checksum of them. Rejects with offsetOutOfRange when an entry is not
   * held, and with dataDamaged when it is shorter than that.
   */
  readPieces(group: GroupId, pieces: readonly EntryPiece[]): Promise<readonly Buffer[]>
  /** Data of an entry as it is stored here, without the help of other nodes: this is what they are given. Rejects with offsetOutOfRange and with dataDamaged. Absent when there are no files. */
  readOwn?(group: GroupId, index: LogIndex): Promise<Buffer>
  /** What is held, and the groups that keep the oldest `bytes` of it from being freed, with the index each must be compacted to; without `bytes`, the least that can be freed. */
  pressure(bytes?: number): LogPressure
  /** What it has, for those who look after it. Absent when there are no files. */
  usage?(): LogUsage
  /** Frees the files that no group needs any more. */
  reclaim(): Promise<void>
  /** Goes on in a new file, so that the one before can be freed whatever its size. Absent when there are no files. */
  beginFile?(): Promise<void>
  /**
   * Reads all files that are written no more, and says what is damaged and could not be mended. `pace` is told of the bytes read and holds up the reading; when it rejects, the scrub does.
   * May run beside everything else. Absent when there are no files.
   */
  scrub?(pace: Pace): Promise<LogScrub>
  /** Holds up all that changes the files, so that what is copied of several stores is of one moment. Absent when there are no files. */
  hold?(): Promise<HeldLog>
  /** Leaves a mark of a clean end. */
  close(): Promise<void>
}

/** The same logs on other nodes. */
export interface EntryCopies {
  /** Resolves with the data of an entry as another replica has it, when `isRight` says so; with undefined when none can be had now. */
  fetch(group: GroupId, index: LogIndex, isRight: (data: Buffer) => boolean): Promise<Buffer | undefined>
}

export interface HeldLog {
  readonly copy: LogCopy
  /** Lets the log go on. To be called soon: everything waits for it. */
  release(): void
}

/** The files of a log as they were at one moment, to be read while the log goes on. */
export interface LogCopy {
  readonly files: readonly CopiedFile[]
  /** From now on the files may go. */
  close(): Promise<void>
}

export interface CopiedFile {
  /** Relative to the data directory. */
  readonly path: string
  /** At that moment; it may be longer by now. */
  readonly size: number
  read(offset: number, length: number): Promise<Buffer>
}

export interface LogUsage {
  readonly files: number
  /** Of the files and their indexes. */
  readonly bytes: number
  /** Where the entries are, in memory. An estimate. */
  readonly memoryBytes: number
  /** Pages of indexes that readers needed: found in memory, and read. */
  readonly pageHits: number
  readonly pageMisses: number
}

/** Called with the bytes that were read since the last call; reading goes on when it resolves. */
export type Pace = (bytes: number) => Promise<void>

export interface LogScrub {
  readonly damaged: readonly LogDamage[]
  /** Each group with entries, and the index before which all of them were read. */
  readonly verified: readonly { readonly group: GroupId; readonly before: LogIndex }[]
}

/** Bytes that are not what was written. */
export interface LogDamage {
  /** The full path, for the operator. */
  readonly path: string
  /** In the file; of an index, 0. */
  readonly offset: number
  readonly text: string
  /** Entries [from, to) of each group that the file holds: some of them may be what is damaged. */
  readonly entries: readonly { readonly group: GroupId; readonly from: LogIndex; readonly to: LogIndex }[]
}

export interface LogPressure {
  readonly bytes: number
  /** Grows with what is freed, also while more is written; of files, in bytes. */
  readonly freedBytes: number
  readonly holders: readonly { readonly group: GroupId; readonly compactTo: LogIndex }[]
}
