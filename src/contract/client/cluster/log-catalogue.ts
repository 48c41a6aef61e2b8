// SPDX-License-Identifier: Apache-2.0
// The meta service's catalogue of independent logs. In a cluster, meta assigns the ids. A standalone engine picks them, and meta only
// prevents reuse.
import type { LogId, StorageType } from '../engine-client.ts'

export interface CataloguedLog {
  readonly id: LogId
  readonly storage: StorageType
  readonly topic: string
  readonly createdAtMs: number
  /** Present if the log was created in a cluster. */
  readonly replication?: LogReplication
}

export interface Redundancy {
  /** Target number of voters, if enough nodes exist. */
  readonly replicas: number
  /** Set if the only voter is also the only copy. Any other log has at least three. */
  readonly copies?: 1 | undefined
}

/** A log's initial membership. Its Raft group holds the current one. */
export interface LogReplication extends Redundancy {
  /** The first voter campaigns immediately. */
  readonly voters: readonly number[]
  readonly learners: readonly number[]
}

/** What the founders of a new log are chosen from. */
export interface NewLog extends Redundancy {
  /** The node that should lead first, if it is a usable engine. */
  readonly leader: number | undefined
  readonly isReachable: (node: number) => boolean
}

/** A request to create a log, whose id will be at least `firstId`. */
export interface LogEntry extends Omit<CataloguedLog, 'id'> {
  readonly firstId: LogId
  readonly replication: LogReplication
}

export interface LogCatalogue {
  readonly logs: readonly CataloguedLog[]
  /** Greater than every id assigned so far; 0 if none. A lower id missing from `logs` belongs to a removed log. */
  readonly nextId: LogId
}

/** 'exists': the topic already has a log of that type. 'taken': the id was used by another, possibly removed, log. */
export type LogCreation =
  | { readonly kind: 'created' }
  | { readonly kind: 'exists'; readonly id: LogId }
  | { readonly kind: 'taken'; readonly nextId: LogId }

/** Callbacks are synchronous and must not throw. */
export interface CatalogueListener {
  /** Ids ascend within and across calls. */
  added(logs: readonly CataloguedLog[]): void
  removed(id: LogId): void
}

/** The catalogue as the nodes of a cluster use it. */
export interface LogDirectory {
  /** Adds a log unless the topic has one of that type. Resolves after the local listener was notified. */
  addLog(log: LogEntry): Promise<void>
  /** Like `LogCatalogueClient.removeLog`, but resolves after the local listener was notified. */
  removeLog(log: CataloguedLog): Promise<void>
  /** Resolves with the current catalogue and reports later changes, to earlier listeners first. */
  watch(listener: CatalogueListener): Promise<LogCatalogue>
  /** Resolves once the listener has seen everything committed before the call. Rejects while the metadata has no leader. */
  upToDate(): Promise<void>
}
