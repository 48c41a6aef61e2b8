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
}

/** In increasing order of privilege. */
const ROLES: readonly Role[] = ['viewer', 'operator', 'admin']

/** Only decides which controls to show; the API enforces permissions. */
export const hasRole = (role: Role, needed: Role): boolean => ROLES.indexOf(role) >= ROLES.indexOf(needed)
