// SPDX-License-Identifier: Apache-2.0
// The props that every page receives.
import type { AdminApi } from '../api/admin-api.ts'
import type { Role } from '../api/types.ts'
import type { PageRoute } from './route.ts'

export interface PageProps {
  readonly api: AdminApi
  /** The logged-in operator. */
  readonly username: string
  readonly role: Role
  readonly route: PageRoute
  /** Makes all pages show another tenant, or with undefined `default`. */
  readonly selectTenant: (tenant: string | undefined) => void
}

/** The sections that a tenant's operators cannot use. */
export const CLUSTER_SECTIONS: readonly string[] = ['cluster', 'configuration', 'tenants']

/** In increasing order of privilege. */
const ROLES: readonly Role[] = ['viewer', 'operator', 'admin']

/** Only decides which controls to show; the API enforces permissions. */
export const hasRole = (role: Role, needed: Role): boolean => ROLES.indexOf(role) >= ROLES.indexOf(needed)
