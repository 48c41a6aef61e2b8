// SPDX-License-Identifier: Apache-2.0
// Decides which archives get snapshots. A snapshot has the metadata of all tenants, so it must stay out of a store that may be one
// tenant's own (D-4500).
import type { Archive } from '#contract/client/pack-store'
import type { Tenant } from '#contract/client/tenant-directory'

/** 'tenant': one tenant has it to itself. 'unassigned': it may be meant for a tenant, or be left by a deleted one. */
export type ArchiveAudience = 'cluster' | 'tenant' | 'unassigned'

export interface AudienceFacts {
  readonly tenants: {
    /** Whether the cluster has ever had a tenant. */
    readonly isInUse: boolean
    all(): Iterable<Pick<Tenant, 'name' | 'knownArchives'>>
  }
  /** Whether the archive has the recovery points, or topic settings of `default` name it. */
  isUsedByCluster(archive: string): boolean
}

export function audienceOf(
  facts: AudienceFacts,
  { name, requestsSnapshots }: Pick<Archive, 'name' | 'requestsSnapshots'>,
): ArchiveAudience {
  if (!facts.tenants.isInUse || requestsSnapshots === true || facts.isUsedByCluster(name)) return 'cluster'
  // Tenants count by name, because one that is being erased may have a successor.
  let grantee: string | undefined
  for (const tenant of facts.tenants.all()) {
    if (tenant.knownArchives?.includes(name) !== true) continue
    if (grantee !== undefined && grantee !== tenant.name) return 'cluster'
    grantee = tenant.name
  }
  return grantee === undefined ? 'unassigned' : 'tenant'
}
