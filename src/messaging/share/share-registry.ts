// SPDX-License-Identifier: Apache-2.0
// The interface through which sessions use shared subscriptions, on a single node or in a cluster.

import type { LogId, Position } from '#contract/client/engine-client'
import type { CachingHoldSink } from '#contract/client/retention-holds'
import type { BrokerIdentity } from '#contract/record/session'
import type { SessionEpoch } from './held-record.ts'
import type { SharedFilter } from './share-filter.ts'
import type { JoinedGroup, ShareGroup } from './share-group.ts'

/** The subscribing session. */
export interface Subscribed {
  readonly uid: number
  readonly clientId: string
}

/** 'in-use': a member is connected or joining. 'unknown': this broker does not own the group. */
export type ShareDeletion = 'deleted' | 'in-use' | 'unknown'

export interface ShareRegistry {
  /** Number of groups that this broker owns. */
  readonly size: number
  /** Members whose client is connected here. */
  readonly memberCount: number
  /** Up to `count` owned groups after a name, sorted by name. */
  page(after: string | undefined, count: number): readonly ShareGroup[]
  /** The owned group with this name, if any. */
  owned(name: string): ShareGroup | undefined
  /** Brings the `offlineCount` of owned groups up to date. */
  recount(groups: readonly ShareGroup[]): Promise<void>
  /** Call before any session is opened or ended. */
  start(identity: BrokerIdentity): Promise<void>
  /** Call after this broker's sessions are closed. */
  stop(): Promise<void>

  /**
   * Opens the group, stores it if required, and keeps it open until `unpin`. The group receives every publish that starts afterwards.
   * Undefined if the group limit is reached.
   */
  pin(shared: SharedFilter, persistent: boolean): Promise<JoinedGroup | undefined>
  /** Cluster only: fetches the records that a pinned group holds for a resuming session. */
  recall?(group: JoinedGroup, session: SessionEpoch): Promise<void>
  /**
   * Keeps a group's backlog for a stored member that resumes without it. Not needed in a cluster, where the owner hears only of the
   * groups that a session recalls.
   */
  keepForStoredMembers?(name: string): void
  /** Releases a pin once the subscribe operation has succeeded or failed. */
  unpin(group: JoinedGroup, persistent: boolean, subscribed: Subscribed): void
  /** Removes a member that unsubscribed or whose session ended with its connection. */
  leave(group: JoinedGroup, uid: number): void
  /** Marks a dispatched message as acknowledged or dropped. */
  finish(number: number, log: LogId, position: Position): void
  /** Undefined when the group is gone. */
  group(number: number): JoinedGroup | undefined
  /** The group whose stored record has this uid. */
  groupOf(uid: number): JoinedGroup | undefined

  /** Registers an offline session with the groups it belongs to or holds records of. Call after their `markOffline` and `hold`. */
  left(uid: number, clientId: string, groups: ReadonlySet<JoinedGroup>): void
  /** Undoes `left` when the session resumes or ends, and returns its groups. */
  returned(uid: number): readonly JoinedGroup[]
  /**
   * Call before a session may end. Commits its QoS 2 messages as finished, so that no other member receives them even after a crash
   * [MQTT-4.8.2-5].
   */
  ending(clientId: string): Promise<void>
  /** Removes ended sessions from their groups and abandons their records. */
  ended(uids: readonly number[]): void

  /** Ends an owned group with its backlog, whatever offline members it has. */
  delete(name: string): ShareDeletion
  /** Reports the backlog of every stored group, wherever it is dispatched. */
  reportRetentionHolds(sink: CachingHoldSink): Promise<void>
}
