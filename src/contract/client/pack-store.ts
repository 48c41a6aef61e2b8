// SPDX-License-Identifier: Apache-2.0
// Archives: external stores of immutable objects that hold older records. The Raft state, not the archive, decides which objects are
// live.

export interface ByteRange {
  readonly offset: number
  readonly length: number
}

export interface StoredObject {
  readonly name: string
  readonly bytes: number
  /** A listing shows it in a storage class such as Glacier, which only a temporary copy makes readable. */
  readonly isCold?: true
}

/** The `condition` in the detail of a store's error: the server is throttling or failing, or the object's storage class cannot be read. */
export type StoreCondition = 'busy' | 'cold'

export interface PutOptions {
  /** Cancels the upload. */
  readonly signal?: AbortSignal
  /** Called whenever more bytes have left, possibly only into a buffer. */
  readonly onProgress?: () => void
}

/**
 * An object store. Names have up to 255 characters of `a-z 0-9 . _ -` in '/'-separated parts and are never reused for other content.
 * Calls time out without progress, and reject only with PlatformError: `unreachable` if transient, `configInvalid` if an operator must
 * fix credentials, permissions or the bucket. Messages name the archive and contain no secrets.
 */
export interface PackStore {
  /** Atomic and idempotent. On success the object is durable and readable. After a rejection it may exist or appear later. */
  put(name: string, parts: readonly Buffer[], options?: PutOptions): Promise<void>
  /** One buffer for each range, of exactly its length. Rejects with notFound when there is no such object, and with dataDamaged when it ends before a range does. */
  read(name: string, ranges: readonly ByteRange[]): Promise<readonly Buffer[]>
  /** One page of objects with `prefix` after `after`, in byte order; empty only at the end. May lag behind `put` and `remove`. */
  list(prefix: string, after?: string): Promise<readonly StoredObject[]>
  /** Missing objects are ignored. */
  remove(names: readonly string[]): Promise<void>
}

/** One `[[archive]]` table. */
export interface Archive {
  readonly name: string
  readonly store: PackStore
  /** A pack is written when the unarchived records reach this size or `packAgeMs`. */
  readonly packBytes: number
  readonly packAgeMs: number
  /** A broker uploads the payloads of external topics when they reach this size, or the oldest has waited `flushIntervalMs`. */
  readonly flushBytes: number
  readonly flushIntervalMs: number
  /** Default retention for topics without their own; Infinity for no limit. */
  readonly maxAgeMs: number
  /** Grace period for unreferenced objects, which other nodes may still be reading. */
  readonly deleteAfterMs: number
  /** Time between two snapshots of the metadata; Infinity for none. */
  readonly snapshotIntervalMs: number
  /** The configuration sets that interval, so the archive gets snapshots even if a tenant has it to itself. */
  readonly requestsSnapshots?: boolean
  /** The store confirms that it has encrypted each object. */
  readonly isEncrypted?: boolean
}

/** The currently configured archives. A reload may change them. */
export interface Archives {
  get(name: string): Archive | undefined
  all(): readonly Archive[]
}
