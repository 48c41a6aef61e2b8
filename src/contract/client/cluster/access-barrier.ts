// SPDX-License-Identifier: Apache-2.0
// Delays the answer to a withdrawal of access until every node enforces it.
import { DEFAULT_TENANT, type TenantId } from '../../record/tenant.ts'
import type { ClusterTables } from './cluster-table.ts'

/** What enforces a tenant's stored access settings in this process. */
export interface AccessFollower {
  readonly tables: Pick<ClusterTables, 'reached'>
  /** Resolves once what the tables hold applies to new and connected clients. */
  applied(): Promise<void>
}

export interface AccessBarrier {
  /** Registers a follower until the returned function is called. */
  follow(tenant: TenantId, follower: AccessFollower): () => void
  /**
   * Resolves once every other node has applied what this process has written to the tenant's tables, or is fenced. Rejects with
   * outcomeUnknown if a node does neither in time.
   */
  awaitOthers(tenant: TenantId, tables: Pick<ClusterTables, 'written'>): Promise<void>
  /** Resolves once the tenant's followers in this process have applied what their tables hold. */
  awaitLocal(tenant: TenantId): Promise<void>
}

/** For changes of the cluster's own tables, such as operators, tenants and runtime settings. */
export async function passBarrier(barrier: AccessBarrier, tables: Pick<ClusterTables, 'written'>): Promise<void> {
  await Promise.all([barrier.awaitLocal(DEFAULT_TENANT), barrier.awaitOthers(DEFAULT_TENANT, tables)])
}
