// SPDX-License-Identifier: Apache-2.0
// The cluster's tenants other than `default`, as every node knows them.
import type { TenantId } from '../record/tenant.ts'

/** A tenant's limits for the whole cluster, summed over all protocols. An absent one is unlimited. */
export interface TenantQuotas {
  readonly connections?: number | undefined
  /** Per second, like the other rates. */
  readonly connectRate?: number | undefined
  readonly sessions?: number | undefined
  readonly subscriptions?: number | undefined
  readonly retained?: number | undefined
  readonly delayed?: number | undefined
  readonly partitions?: number | undefined
  readonly queues?: number | undefined
  readonly schemas?: number | undefined
  readonly connectors?: number | undefined
  readonly searches?: number | undefined
  readonly messageRate?: number | undefined
  readonly byteRate?: number | undefined
  readonly deliveryByteRate?: number | undefined
  /** The size limit for one replica of the tenant's messages, queues included. */
  readonly storedBytes?: number | undefined
  /** The size limit for the tenant's packs and external payloads, in all archives. */
  readonly archivedBytes?: number | undefined
}

/** What the cluster's administrators decide for a tenant. */
export interface TenantSettings extends TenantQuotas {
  /** What happens at `storedBytes`; 'reject' by default. */
  readonly onFull?: 'reject' | 'drop-oldest' | undefined
  /** Whether the byte quotas also cover the metadata, copies in queues, and reads over HTTP. True by default, like the next. */
  readonly countAllBytes?: boolean | undefined
  /** Whether the size limits of independent topics act on single records near `storedBytes`. */
  readonly exactMaxBytes?: boolean | undefined
  /** The hosts that the tenant's connectors may reach; none by default. */
  readonly connectorHosts?: readonly string[] | undefined
  /** The archives that the tenant may write to; none by default. */
  readonly archives?: readonly string[] | undefined
}

/** What a tenant may write to archives now. */
export interface ArchiveAllowance {
  readonly archives: readonly string[]
  /** What is left of `archivedBytes`. Infinity without that quota. */
  readonly freeBytes: number
}

export interface Tenant {
  readonly id: TenantId
  readonly name: string
  readonly state: 'active' | 'suspended' | 'deleting'
  /** Set by the first login or request. Until then, no node runs anything for the tenant. */
  readonly isUsed: boolean
  readonly createdAtMs: number
  /** Absent until the tenant is migrated. Release 0.4.0 reads it as the default of `keepUnread`, `countAllBytes` and `exactMaxBytes`. */
  readonly hasCurrentDefaults?: boolean
  /** Every archive that was ever granted. Its `max_age` applies to the tenant's packs after the grant is revoked, too. */
  readonly knownArchives?: readonly string[]
  readonly settings: TenantSettings
}

export interface TenantDirectory {
  /** Finds a tenant that is not being deleted. */
  named(name: string): Tenant | undefined
  /** Also finds a tenant that is being deleted. */
  numbered(id: TenantId): Tenant | undefined
  /** All tenants, including those that are being deleted, in no particular order. */
  all(): Iterable<Tenant>
  /** Zero in a cluster that only has `default`. */
  readonly size: number
  /** Reports each tenant that is created, changed or gone from now on. */
  watch(changed: (id: TenantId) => void): void
}
