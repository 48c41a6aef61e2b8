// SPDX-License-Identifier: Apache-2.0
// The props that every page receives.
import type { AdminApi } from '../api/admin-api.ts'
import { ROLES, type Role } from '../api/answers.ts'
import type { Place } from './route.ts'

export interface PageProps {
  readonly api: AdminApi
  /** The logged-in operator. */
  readonly username: string
  readonly role: Role
  readonly place: Place
}

/** Only decides which controls to show; the API enforces permissions. */
export const may = (role: Role, needed: Role): boolean => ROLES.indexOf(role) >= ROLES.indexOf(needed)
