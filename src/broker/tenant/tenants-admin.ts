// SPDX-License-Identifier: Apache-2.0
// Admin routes that create, change, suspend and delete tenants.

import { z } from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { TENANT_NAME, TENANT_NAME_EXPECTED } from '#base/tenant-name'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { Tenant } from '#contract/client/tenant-directory'
import { type ApiRoute, JSON_VALUE, PAGE_QUERY, pageOf, route, TIME, withField } from '#contract/http/route'
import { changeSettings, tableOfSettings } from './tenant-settings.ts'
import { noSuchTenant, type TenantTable } from './tenant-table.ts'

export interface TenantsAdminDeps {
  readonly table: TenantTable
  /** Says why a new tenant cannot have the name. */
  readonly conflictOf: (name: string) => string | undefined
  /** Whether this node's configuration file defines the tenant. */
  readonly isInFile: (name: string) => boolean
}

const SETTINGS = z
  .record(z.string(), JSON_VALUE)
  .describe('Keys and values of a [[tenant]] table. Replies give sizes in bytes.')
  .meta({ examples: [{ connections: 5000, byte_rate: '10MiB' }] })

const TENANT = z
  .object({
    name: z.string(),
    id: z.number().int().describe('Never reused. Lists of logs and groups show it.'),
    state: z.enum(['active', 'suspended', 'deleting']),
    createdAt: TIME,
    settings: SETTINGS,
  })
  .meta({ id: 'Tenant' })

const ONE = {
  tag: 'Tenants',
  path: '/tenants/{name}',
  role: 'admin',
  params: z.object({ name: z.string().regex(TENANT_NAME, `expected ${TENANT_NAME_EXPECTED}`) }),
  failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
} as const

export const tenantRoutes = (deps: TenantsAdminDeps): readonly ApiRoute[] => [...readRoutes(deps), ...changeRoutes(deps)]

const readRoutes = ({ table }: TenantsAdminDeps): readonly ApiRoute[] => [
  route(
    {
      method: 'get',
      path: '/tenants',
      tag: 'Tenants',
      summary: 'List the tenants other than `default`',
      role: 'viewer',
      tenancy: 'aware',
      query: z.object(PAGE_QUERY),
      reply: pageOf(TENANT),
    },
    async ({ query: { limit, after = '' }, caller }) => {
      const visible = caller.tenant === undefined ? [...table.all()] : [table.named(caller.tenant) ?? []].flat()
      const rest = visible.filter((tenant) => cursorOf(tenant) > after).sort((a, b) => (cursorOf(a) < cursorOf(b) ? -1 : 1))
      const last = rest.length > limit ? rest[limit - 1] : undefined
      return { data: rest.slice(0, limit).map(toReply), meta: { next: last && cursorOf(last), total: visible.length } }
    },
  ),
  route(
    { ...ONE, method: 'get', summary: 'Show a tenant', role: 'viewer', tenancy: 'aware', reply: TENANT },
    async ({ params: { name }, caller }) => {
      const tenant = (caller.tenant ?? name) === name ? table.named(name) : undefined
      if (tenant === undefined) throw noSuchTenant(name)
      return toReply(tenant)
    },
  ),
]

function changeRoutes({ table, conflictOf, isInFile }: TenantsAdminDeps): readonly ApiRoute[] {
  const refuseIfInFile = (name: string): void => {
    if (isInFile(name)) throw new PlatformError(ERROR_CODES.conflict, `the tenant '${name}' is defined in the configuration file`)
  }
  const set = (method: 'put' | 'patch', summary: string): ApiRoute =>
    route(
      { ...ONE, method, summary, body: z.strictObject({ settings: SETTINGS.default({}) }), reply: TENANT },
      async ({ params: { name }, body }) => {
        refuseIfInFile(name)
        const tenant = await table.set(name, (current) => {
          const conflict = current === undefined ? conflictOf(name) : undefined
          if (conflict !== undefined) throw new PlatformError(ERROR_CODES.conflict, conflict)
          return changeSettings(name, (method === 'patch' && current) || {}, body.settings)
        })
        return toReply(tenant)
      },
    )
  const suspend = (method: 'put' | 'delete', summary: string): ApiRoute =>
    route({ ...ONE, method, path: '/tenants/{name}/suspend', summary, reply: TENANT }, async ({ params: { name } }) =>
      toReply(await table.setSuspended(name, method === 'put')),
    )
  return [
    set('put', 'Create a tenant, or replace its settings'),
    set('patch', 'Create a tenant, or change some of its settings; null removes one'),
    suspend('put', 'Suspend a tenant: disconnect its clients, and pause its connectors and timers'),
    suspend('delete', 'Resume a suspended tenant'),
    route(
      {
        ...ONE,
        method: 'delete',
        summary: 'Delete a tenant with all its data; it is listed as `deleting` until that is erased',
        query: z.object({ confirm: z.string().describe("The tenant's name again.") }),
      },
      async ({ params: { name }, query: { confirm } }) => {
        await withField('query.confirm', async () => {
          if (confirm !== name) throw new PlatformError(ERROR_CODES.invalid, `expected the name of the tenant, '${name}'`)
        })
        refuseIfInFile(name)
        await table.beginDeletion(name)
      },
    ),
  ]
}

/** A deleted tenant may share its name with a new one. */
const cursorOf = ({ name, id }: Tenant): string => `${name} ${id}`

const toReply = ({ name, id, state, createdAtMs, settings }: Tenant) => ({
  name,
  id,
  state,
  createdAt: formatRfc3339(createdAtMs),
  settings: tableOfSettings(settings),
})
