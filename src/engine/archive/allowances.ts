// SPDX-License-Identifier: Apache-2.0
// What each tenant may still write to archives, as packs or as external payloads. Reading, expiry and erasure need no allowance.
import type { ArchiveAllowance } from '#contract/client/tenant-directory'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'

const QUOTA_REACHED = "the tenant's quota archived_bytes is reached"

export class Allowances {
  /** `freeBytes` is less what this node has written since the tenant was measured. */
  readonly #tenants = new Map<TenantId, { readonly archives: readonly string[]; freeBytes: number }>()

  set(tenant: TenantId, allowance: ArchiveAllowance): void {
    this.#tenants.set(tenant, { ...allowance })
  }

  forget(tenant: TenantId): void {
    this.#tenants.delete(tenant)
  }

  /** Why the tenant may not add to the archive, for its clients. Undefined if it may. */
  refusalOf(tenant: TenantId, archive: string): string | undefined {
    if (tenant === DEFAULT_TENANT) return undefined
    const allowance = this.#tenants.get(tenant)
    if (allowance?.archives.includes(archive) !== true) return `the archive '${archive}' is not granted to the tenant`
    return allowance.freeBytes > 0 ? undefined : QUOTA_REACHED
  }

  spend(tenant: TenantId, bytes: number): void {
    const allowance = this.#tenants.get(tenant)
    if (allowance !== undefined) allowance.freeBytes -= bytes
  }
}
