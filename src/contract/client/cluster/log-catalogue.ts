// SPDX-License-Identifier: Apache-2.0
// The logs that belong to one topic each, as meta remembers them. An engine on its own numbers them, and meta sees to it that a number is given once. In a cluster meta gives the numbers.
import type { LogId, StorageType } from '../engine-client.ts'

export interface CataloguedLog {
  readonly id: LogId
  readonly storage: StorageType
  readonly topic: string
  readonly createdAtMs: number
  /** Of a log that was created in a cluster. */
  readonly replication?: LogReplication
}

/** Which nodes a log began on. Its Raft group knows who has it now. */
export interface LogReplication {
  /** As many nodes are to have a vote, as far as there are so many. */
  readonly replicas: number
  /** The first one stands for election at once. */
  readonly voters: readonly number[]
  readonly learners: readonly number[]
}

/** What a node of a cluster enters. It gets a number from `firstId` on. */
export interface LogEntry extends Omit<CataloguedLog, 'id'> {
  readonly firstId: LogId
  readonly replication: LogReplication
}

export interface LogCatalogue {
  readonly logs: readonly CataloguedLog[]
  /** Above every id that was ever given; 0 when none was. An id below it that is not in `logs` is of a log that was removed. */
  readonly nextId: LogId
}

/** 'exists': the topic has a log of that type under another id. 'taken': the id has been given to another log, which may be gone. */
export type LogCreation =
  | { readonly kind: 'created' }
  | { readonly kind: 'exists'; readonly id: LogId }
  | { readonly kind: 'taken'; readonly nextId: LogId }

/** What is told must be taken at once, and without an exception. */
export interface LogFollower {
  /** These are new, in the order of their ids, which are above all that were told before. */
  added(logs: readonly CataloguedLog[]): void
  removed(id: LogId): void
}

/** The catalogue as the nodes of a cluster use it. */
export interface LogDirectory {
  /** Enters a log, unless the topic has one of that type. Resolves when the follower of this node has been told of it. */
  enter(log: LogEntry): Promise<void>
  /** As `removeLog` of the MetaClient: the follower of this node has been told when it resolves. */
  strike(log: CataloguedLog): Promise<void>
  /** Resolves with what there is now. The follower is told what becomes different from then on. To be called once. */
  follow(follower: LogFollower): Promise<LogCatalogue>
  /** Resolves when the follower has been told all that was committed before the call. Rejects while the metadata has no leader. */
  upToDate(): Promise<void>
}
