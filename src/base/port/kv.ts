// SPDX-License-Identifier: Apache-2.0
// The ordered key-value store that holds state. RocksDB in production, a model with the same crash semantics in the simulator.
import { isPlatformError } from '../error.ts'
import { ERROR_CODES } from '../error-code.ts'
import type { ScrubCursor } from './scrub.ts'

/** Keys with this prefix describe one copy of the store. No backup or snapshot has them, and every release ignores those it does not know. */
export const LOCAL_PREFIX = Buffer.from('ffffffff', 'hex')

export interface KvRange {
  /** First key, inclusive. */
  readonly gte: Buffer
  /** End, exclusive. */
  readonly lt: Buffer
  readonly reverse?: boolean
  /** Maximum number of pairs. */
  readonly limit?: number
}

export interface KvPair {
  readonly key: Buffer
  readonly value: Buffer
}

/** Batches are atomic. `value: undefined` deletes. The last operation on a key wins. */
export interface KvOperation {
  readonly key: Buffer
  readonly value: Buffer | undefined
}

export interface KvWriteOptions {
  readonly sync: boolean
  /** The caller can repeat this unsynced batch from a log, so a process crash may lose it, as a power loss may. */
  readonly isReplayable?: boolean
}

export interface KvVerification {
  /** Size of the keys and values read. */
  readonly bytes: number
  /** The key to resume from; undefined at the end of the range or if the rest is unreadable. */
  readonly next: Buffer | undefined
  /** Keys with corrupt values, and the key at which the range becomes unreadable. */
  readonly damaged: readonly Buffer[]
}

/** Rejects with PlatformError diskFull, diskFailed or dataDamaged. A read never omits a pair because of corruption: it rejects. */
export interface Kv {
  get(key: Buffer): Promise<Buffer | undefined>
  /** Values in the order of `keys`, read from one snapshot. */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>
  /** Unsynced batches survive a process crash; a prefix of them survives a power loss. A synced batch makes all earlier ones durable. */
  write(batch: readonly KvOperation[], options: KvWriteOptions): Promise<void>
  /** The pairs of a range, at most `limit` (default 1000) of them, read from one snapshot. Page on with `gte` = last key + '\0'. */
  scan(range: KvRange): Promise<readonly KvPair[]>
  /** Checks up to `limit` (default 1000) pairs. Corruption is returned, not thrown, and is not fatal. */
  verify(range: KvRange): Promise<KvVerification>
  /** Iterates over a snapshot. Must be closed. */
  iterate(range: KvRange): KvIterator
  /** Verifies the store's files from the cursor on, and describes each corrupt part. Absent if the store has no files. */
  scrub?(cursor: ScrubCursor): Promise<readonly string[]>
  /** Describes a corrupt part of a file that a read or a scrub has met. It is forgotten only when a whole scrub finds none. */
  knownFlaw?(): string | undefined
  /** Like `iterate`, but leaves out the corrupt parts of the files. Needs disk space for a copy of each corrupt file. */
  salvage?(range: KvRange): SalvageIterator
  /** Reclaims the space of deleted keys. May be slow, and needs space for the surviving data. Absent if the store needs no compaction. */
  compact?(range: KvRange): Promise<void>
  /** Deletes the files that a compaction has replaced, which could otherwise stay until much more is written. */
  removeObsoleteFiles?(): Promise<void>
  /** Approximate size on disk. */
  tableBytes?(): number
  /** The approximate part of `tableBytes` that a range takes. Reads no pair. */
  rangeBytes?(range: KvRange): Promise<number>
  /** All writers must have stopped. A client's read may outlive its connection, so later reads reject with PlatformError stopping. */
  close(): Promise<void>
}

export interface KvIterator {
  /** The next pairs, at most `count`; empty at the end. */
  next(count: number): Promise<readonly KvPair[]>
  close(): Promise<void>
}

export interface SalvageIterator extends KvIterator {
  /** Describes what is left out. Complete after the first `next`. */
  readonly losses: readonly string[]
}

/** Whether a scan passed a corrupt block of a table file. Lookups by key still find every pair that lies outside the block. */
export const isCorruptTable = (error: unknown): boolean =>
  isPlatformError(error, ERROR_CODES.dataDamaged) && error.detail['isTable'] === true
