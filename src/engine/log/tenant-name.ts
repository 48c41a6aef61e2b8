// SPDX-License-Identifier: Apache-2.0
// Qualifies the names that all tenants keep in one place: catalogue names, keys of stripe sets, and the filters that nodes exchange. No
// topic or filter begins like a qualified name, and the default tenant's names stay as they are (D-2360).
//
//   qualified := '#t' tenant '/' name
import { type LogDescription, type LogId, PROVISIONAL_LOGS } from '#contract/client/engine-client'
import { DEFAULT_TENANT, TENANT_ID_MAX, type TenantId } from '#contract/record/tenant'

const PREFIX = '#t'
const QUALIFIED = /^#t([1-9]\d{0,8})\//

/** A tenant's in-memory log has this id plus the tenant's number, on every node. The catalogue never gets this far. */
const MEMORY_LOGS: LogId = PROVISIONAL_LOGS / 2

/** An id that no log has. */
export const NO_LOG: LogId = MEMORY_LOGS + DEFAULT_TENANT

/** Each process numbers its memory partitions from here on. */
export const FIRST_MEMORY_PARTITION: LogId = MEMORY_LOGS + TENANT_ID_MAX + 1

export const qualified = (tenant: TenantId, name: string): string => (tenant === DEFAULT_TENANT ? name : `${PREFIX}${tenant}/${name}`)

export function unqualified(text: string): { readonly tenant: TenantId; readonly name: string } {
  const [prefix, tenant] = (text.startsWith(PREFIX) && QUALIFIED.exec(text)) || []
  return prefix === undefined ? { tenant: DEFAULT_TENANT, name: text } : { tenant: Number(tenant), name: text.slice(prefix.length) }
}

export const tenantOf = ({ tenant = DEFAULT_TENANT }: Pick<LogDescription, 'tenant'>): TenantId => tenant

/** Not for the default tenant, which has in-memory stripes. */
export const memoryLogOf = (tenant: TenantId): LogId => MEMORY_LOGS + tenant

/** The owner of a log whose messages are forwarded between nodes. */
export const tenantOfMemoryLog = (log: LogId): TenantId => (log < MEMORY_LOGS ? DEFAULT_TENANT : log - MEMORY_LOGS)
