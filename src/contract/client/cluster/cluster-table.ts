// SPDX-License-Identifier: Apache-2.0
// Replicated tables of named entries, cached on every node. They suit read-mostly data such as operators, users, ACL rules and bans.

/** Writes resolve once committed and visible in this node's `entries`. They reject like KvClient writes. */
export interface ClusterTable<Entry> {
  /** The local cache, which may briefly lag behind other nodes. Empty until `watch` resolves. */
  readonly entries: ReadonlyMap<string, Entry>
  /** Adds an entry or replaces the one of the same name. */
  put(name: string, entry: Entry): Promise<void>
  /** Returns false and changes nothing if the name exists. */
  add(name: string, entry: Entry): Promise<boolean>
  /** Returns false if the name does not exist. */
  remove(name: string): Promise<boolean>
  /** The entry that the cluster has now, which `entries` may not show yet. */
  read(name: string): Promise<Entry | undefined>
  /** Replaces an entry by compare-and-set, and calls `edit` again after a conflict. Undefined is a missing entry. */
  update(name: string, edit: (current: Entry | undefined) => Entry | undefined): Promise<void>
  /** Resolves when `entries` has the entry of this name, if the cluster had it when this was called. */
  refresh(name: string): Promise<void>
  /** Reports the changed names after each update of `entries`. Resolves after the first call, which lists all names. */
  watch(listener: (changed: readonly string[]) => void): Promise<void>
}

/** A table with optimistic concurrency control, for interdependent entries or concurrent writers. */
export interface SerialTable<Entry> extends Pick<ClusterTable<Entry>, 'entries' | 'watch'> {
  /** False if some entries are unreadable by this version, in which case a missing entry proves nothing. */
  readonly isComplete: boolean
  /**
   * Applies `changes` atomically (undefined deletes), or returns false if `entries` was stale. Either way, `entries` is refreshed
   * before it resolves. Limits and rejections are those of a KvClient transaction.
   */
  commit(changes: ReadonlyMap<string, Entry | undefined>): Promise<boolean>
  /** Resolves when `entries` has all that was committed before the call. Rejects as reads of KvClient do. */
  upToDate(deadlineMs: number): Promise<void>
}

/** A table with optimistic concurrency control per entry, so that writers of unrelated entries do not conflict. */
export interface VersionedTable<Entry> extends Omit<SerialTable<Entry>, 'commit'>, Pick<ClusterTable<Entry>, 'refresh'> {
  /** The revision of the latest commit in `entries`. Revisions are equal on all nodes. */
  readonly revision: number
  /** The revision that last wrote the entry, or 0 if it does not exist. */
  revisionOf(name: string): number
  /** Like `SerialTable.commit`, but fails only if an entry in `expected` has another revision. */
  commitIf(expected: ReadonlyMap<string, number>, changes: ReadonlyMap<string, Entry | undefined>): Promise<boolean>
  /** Resolves when `entries` has caught up with another node's `revision`. */
  reached(revision: number): Promise<void>
}

/** By table name. */
export type TableRevisions = Readonly<Record<string, number>>

/** Converts between the entries of a table with secrets and their stored form. */
export interface EntryCipher<Entry> {
  mustEncrypt(entry: Entry): boolean
  encrypt(name: string, entry: Entry): Promise<Entry>
  /** Returns its argument if that is not encrypted, or if the key is missing. */
  decrypt(name: string, stored: Entry): Entry
  /** Calls `listener` when `decrypt` may succeed for more entries. Returns a function that unsubscribes. */
  watch(listener: () => void): () => void
}

export interface ClusterTables {
  /** The revision of this process's latest write to each table. */
  written(): TableRevisions
  /** Resolves when the tables that are watched here have caught up with another node's `written`. */
  reached(revisions: TableRevisions): Promise<void>
  /**
   * Opens a table, once per name. `name` is part of the stored format. `read` validates a parsed JSON entry; if it returns undefined,
   * the entry is logged and treated as missing.
   */
  table<Entry>(name: string, read: (value: unknown) => Entry | undefined, cipher?: EntryCipher<Entry>): ClusterTable<Entry>
  /** Reads one entry of a table that need not be open. Rejects as reads of KvClient do. */
  readEntry(table: string, name: string): Promise<unknown>
  /** As `table`. */
  serialTable<Entry>(name: string, read: (value: unknown) => Entry | undefined): SerialTable<Entry>
  /** As `table`. Only `commitIf` advances `revision`. */
  versionedTable<Entry>(name: string, read: (value: unknown) => Entry | undefined): VersionedTable<Entry> & ClusterTable<Entry>
}
