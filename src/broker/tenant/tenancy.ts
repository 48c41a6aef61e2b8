// SPDX-License-Identifier: Apache-2.0
// Relates a broker to the other tenants' brokers in its process.
import type { Tenant, TenantDirectory } from '#contract/client/tenant-directory'
import type { Destinations } from '../connection/hand-over.ts'
import type { NodeResources, NodeResourcesDeps } from '../node-resources.ts'
import type { TenantQuota } from '../quota/tenant-quota.ts'

/** The broker of `default` accepts every connection, and passes on those of other tenants. */
export interface DefaultTenancy {
  readonly kind: 'default'
  /** `isInUse`: whether the cluster has ever had a tenant. */
  readonly tenants: TenantDirectory & { readonly isInUse: boolean }
  /** Resolves once the tenant runs. Rejects with notFound, with conflict if it is suspended, or with a retriable code. */
  readonly destinations: Destinations
  /** The node's engine, because a failover drops the waiting appends of all tenants. */
  readonly engine: NodeResourcesDeps['engine']
}

export interface OwnTenancy {
  readonly kind: 'tenant'
  /** The tenant's current row. */
  readonly tenant: () => Tenant
  readonly node: NodeResources
  readonly quota: TenantQuota
}

export type BrokerTenancy = DefaultTenancy | OwnTenancy
