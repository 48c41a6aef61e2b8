// SPDX-License-Identifier: Apache-2.0
// One tenant's view of the metadata, which is all that its instance of the messaging stack can see.

import type { Compatibility } from '#base/compatibility/compatibility'
import type { TenantId } from '../record/tenant.ts'
import type { ClusterTables } from './cluster/cluster-table.ts'
import type { KvClient, KvShards } from './kv-client.ts'
import type { MetaClient } from './meta-client.ts'
import type { Restoration } from './restoration.ts'
import type { TopicSettingsClient } from './topic-settings-client.ts'

/** Cluster-wide counts. A row that a split is moving may count twice. */
export interface TenantUsage {
  /** Sessions of clients, whether connected or offline, clean or persistent, on disk or in memory. */
  readonly sessions: number
  /** Stored subscriptions, including those of offline sessions. Those that exist only in a broker's memory are not counted. */
  readonly subscriptions: number
  /** Includes expired messages that are not deleted yet. */
  readonly retained: number
  readonly delayed: number
}

/**
 * Session keys have the names `TENANT` and `SHARE_TENANT` in every tenant. Session uids, revisions, the timer clock and node
 * registration belong to the whole cluster.
 */
export interface TenantMeta extends MetaClient {
  readonly tenant: TenantId
  readonly tables: ClusterTables
  readonly kv: KvClient
  readonly kvShards: KvShards
  readonly topicSettings: TopicSettingsClient
  readonly compatibility: Compatibility
  readonly restoration: Restoration
  /** Valid once `duties.start` has resolved, and lags as DutyClient does. */
  usage(): TenantUsage
  /** The size of the retained, delayed and will messages and the stored subscriptions of a tenant other than `default`. Lags as `usage`. */
  storedBytes(): number
  /** Resolves when the sessions and subscriptions of `usage` include all that was committed before the call. */
  catchUpUsage(): Promise<void>
  /** Ends the view's watches, tables and notices, and keeps its data. Idempotent. The client of `default` ends only with the node. */
  close(): void
}
