// SPDX-License-Identifier: Apache-2.0
// Lists the stored items of a scope, in an order that depends only on the items.
import type { LoopShare } from '#base/async/loop-share'
import { identityOf, itemFieldsOf, pick } from '#contract/resource/item'
import type { Fields } from '#contract/resource/resource'
import type { Exported, FileEntry } from '#contract/resource/resource-file'
import type { Collection, ResourceScope } from './resource-scope.ts'

export interface StoredItem {
  readonly stored: unknown
  readonly item: Fields
}

export const suspendedWarning = (tenant: string): string => `the items of tenant '${tenant}' are left out while it is suspended`

/** By identity. */
export async function storedItems(
  scope: ResourceScope,
  collection: Collection,
  share: LoopShare,
): Promise<ReadonlyMap<string, StoredItem>> {
  const { resource, binding, run } = collection
  const names = itemFieldsOf(resource)
  const items = new Map<string, StoredItem>()
  await share.each([...(await run(async () => await binding.all(scope.caller)))], (stored) => {
    const item = pick(binding.itemOf(stored), names)
    items.set(identityOf(resource, item), { stored, item })
  })
  return items
}

export async function exportItems(scope: ResourceScope, share: LoopShare): Promise<Exported> {
  const tenants = scope.usedTenants()
  const suspended = scope.tenant === undefined ? tenants.filter((tenant) => scope.stateOf(tenant) === 'suspended') : []
  const entries = new Map(scope.resources.map((resource) => [resource, [] as FileEntry[]]))
  // Tenant by tenant, because an idle tenant drops its routes.
  for (const tenant of tenants.filter((name) => !suspended.includes(name))) {
    for (const [resource, ofResource] of entries) {
      if (!scope.has(resource, tenant)) continue
      await share.enter()
      const collection = await scope.open(resource, tenant)
      const items = [...(await storedItems(scope, collection, share))].sort(([a], [b]) => (a < b ? -1 : 1))
      for (const [, { item }] of items)
        if (!collection.binding.hasExpired?.(item))
          ofResource.push({ resource: resource.name, ...(tenant !== scope.home && { tenant }), item })
    }
  }
  return { data: [...entries.values()].flat(), warnings: suspended.map(suspendedWarning) }
}
