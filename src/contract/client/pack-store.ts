// SPDX-License-Identifier: Apache-2.0
// Archives: places outside of the cluster that keep older records. An archive holds objects that never change, and decides nothing: which of them count is decided in Raft.

export interface ByteRange {
  readonly offset: number
  readonly length: number
}

export interface StoredObject {
  readonly name: string
  readonly bytes: number
}

/**
 * Names have up to 255 characters of `a-z 0-9 . _ -` in parts that '/' separates; a name is never used for other bytes. Every call ends within a bounded time, and rejects with a
 * PlatformError only: `unreachable` when time may mend it, `configInvalid` when an operator has to (login, rights, no such bucket). Its message names the archive, and holds no secret.
 */
export interface PackStore {
  /** Durable, whole and readable when it resolves. After a rejection the object may be there or not, or come later, but never in part. To repeat the call does no harm. */
  put(name: string, parts: readonly Buffer[]): Promise<void>
  /** One buffer for each range, of exactly its length. Rejects with notFound when there is no such object, and with dataDamaged when it ends before a range does. */
  read(name: string, ranges: readonly ByteRange[]): Promise<readonly Buffer[]>
  /** Some of the objects whose names begin with `prefix` and come after `after`, ascending by bytes; none only when there are no more. May lag behind `put` and `remove`. */
  list(prefix: string, after?: string): Promise<readonly StoredObject[]>
  /** Names of which there is no object are no mistake. */
  remove(names: readonly string[]): Promise<void>
}

/** One `[[archive]]` table. */
export interface Archive {
  readonly name: string
  readonly store: PackStore
  /** A pack is made when so many bytes of records wait for it, or the oldest has waited so long. */
  readonly packBytes: number
  readonly packAgeMs: number
  /** Of topics that have none of their own; Infinity for no limit. */
  readonly maxAgeMs: number
  /** Objects that nothing refers to any more stay so long: readers on other nodes may be in the middle of them. */
  readonly deleteAfterMs: number
  /** Time between two snapshots of the metadata; Infinity for none. */
  readonly snapshotIntervalMs: number
}

/** The archives that the configuration of a node names now. A reload may change them. */
export interface Archives {
  get(name: string): Archive | undefined
  all(): readonly Archive[]
}
