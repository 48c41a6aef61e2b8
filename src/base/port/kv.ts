// SPDX-License-Identifier: Apache-2.0
// The ordered key-value store that holds state. RocksDB in production, a model with the same crash semantics in the simulator.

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

export interface KvVerification {
  /** Size of the keys and values read. */
  readonly bytes: number
  /** The key to resume from; undefined at the end of the range or if the rest is unreadable. */
  readonly next: Buffer | undefined
  /** Keys with corrupt values, and the key at which the range becomes unreadable. */
  readonly damaged: readonly Buffer[]
}

/** Rejects with PlatformError diskFull, diskFailed or dataDamaged. */
export interface Kv {
  get(key: Buffer): Promise<Buffer | undefined>
  /** Values in the order of `keys`, read from one snapshot. */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>
  /** Unsynced batches survive a process crash; a prefix of them survives a power loss. A synced batch makes all earlier ones durable. */
  write(batch: readonly KvOperation[], options: { readonly sync: boolean }): Promise<void>
  /** The pairs of a range, at most `limit` (default 1000) of them, read from one snapshot. Page on with `gte` = last key + '\0'. */
  scan(range: KvRange): Promise<readonly KvPair[]>
  /** Checks up to `limit` (default 1000) pairs. Corruption is returned, not thrown, and is not fatal. */
  verify(range: KvRange): Promise<KvVerification>
  /** Iterates over a snapshot. Must be closed. */
  iterate(range: KvRange): KvIterator
  /** Reclaims the space of deleted keys. May be slow, and needs space for the surviving data. Absent if the store needs no compaction. */
  compact?(range: KvRange): Promise<void>
  /** Approximate size on disk. */
  tableBytes?(): number
  close(): Promise<void>
}

export interface KvIterator {
  /** The next pairs, at most `count`; empty at the end. */
  next(count: number): Promise<readonly KvPair[]>
  close(): Promise<void>
}
