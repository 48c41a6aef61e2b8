// SPDX-License-Identifier: Apache-2.0
// Tables of named entries that the cluster keeps, and that every node follows: operators, users, rules, bans. For what is changed by people and looked at all the time.

/** Changes resolve when they are committed and `entries` of this node has them. They reject as writes of KvClient do. */
export interface ClusterTable<Entry> {
  /** All entries by name, as this node has them: a change made on another node is here within a moment. Empty before `follow` has resolved. */
  readonly entries: ReadonlyMap<string, Entry>
  /** Adds an entry or replaces the one of the same name. */
  put(name: string, entry: Entry): Promise<void>
  /** False, and nothing is changed, when there is one of this name. */
  add(name: string, entry: Entry): Promise<boolean>
  /** False when there is none of this name. */
  remove(name: string): Promise<boolean>
  /** Resolves when `entries` has the entry of this name, if the cluster had it when this was called. */
  refresh(name: string): Promise<void>
  /** Tells which names have changed, after `entries` has; first of all names there are. Resolves when it has told for the first time. */
  follow(follower: (changed: readonly string[]) => void): Promise<void>
}

/** For entries that depend on each other, or that programs change from several nodes at once: a change is made only to the very state on which it was decided. */
export interface SerialTable<Entry> extends Pick<ClusterTable<Entry>, 'entries' | 'follow'> {
  /** False while there are entries that this version can't read: then nothing follows from an entry being missing. */
  readonly isComplete: boolean
  /**
   * Writes all of `changes` (undefined removes an entry) if nothing was changed since `entries` became what they are at the call. False, and nothing is written, if
   * something was. Either way `entries` has the outcome when it resolves. Limits and rejections are those of a transaction of KvClient.
   */
  commit(changes: ReadonlyMap<string, Entry | undefined>): Promise<boolean>
  /** Resolves when `entries` has all that was committed before the call. Rejects as reads of KvClient do. */
  upToDate(deadlineMs: number): Promise<void>
}

/** Makes the tables of one node. */
export interface ClusterTables {
  /**
   * `name` is the name under which the table is stored for good. `read` makes an entry of what JSON gives back, undefined when it is none: then it counts as
   * missing, and the log says so. Once for each name: whoever makes a table hands it on.
   */
  table<Entry>(name: string, read: (value: unknown) => Entry | undefined): ClusterTable<Entry>
  /** As `table`. */
  serialTable<Entry>(name: string, read: (value: unknown) => Entry | undefined): SerialTable<Entry>
}
