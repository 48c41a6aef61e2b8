// SPDX-License-Identifier: Apache-2.0
// Identifies the namespace to which stored data belongs.

/** Numbers are never reused, so a tenant that is created under the name of a deleted one cannot see its remains. */
export type TenantId = number

/** Owns everything that was stored before tenants existed. Its stored names carry no tenant. */
export const DEFAULT_TENANT: TenantId = 0
export { DEFAULT_TENANT_NAME } from '#base/tenant-name'

/** Leaves room to derive a log id from the number. */
export const TENANT_ID_MAX: TenantId = 2 ** 28

/** The folder of a tenant's objects in an archive, below a cluster's prefix. It has the id, because names are reused. */
export const tenantFolderOf = (tenant: TenantId): string => (tenant === DEFAULT_TENANT ? '' : `tenants/${tenant}/`)
