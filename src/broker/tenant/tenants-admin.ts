// SPDX-License-Identifier: Apache-2.0
// Admin routes that create, change, suspend and delete tenants.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { TENANT_NAME, TENANT_NAME_EXPECTED } from '#base/tenant-name'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { Effect } from '#contract/change/effect'
import { type MemoryContents, memoryLossEffects, UNKNOWN_MEMORY_CONTENTS } from '#contract/change/memory-contents'
import type { Tenant, TenantSettings } from '#contract/client/tenant-directory'
import { lossOf, type PreviewContext, widening } from '#contract/http/preview'
import { type ApiRoute, canSeeTenant, JSON_VALUE, PAGE_QUERY, pageOf, RequestProblem, route, TIME } from '#contract/http/route'
import type { SettingsCheck } from './archive-grants.ts'
import { settingsEffects } from './tenant-effects.ts'
import { changeSettings, type SettingsTable, tableOfSettings } from './tenant-settings.ts'
import { noSuchTenant, type TenantTable } from './tenant-table.ts'

export interface TenantsAdminDeps {
  readonly table: TenantTable
  /** Says why a new tenant cannot have the name. */
  readonly conflictOf: (name: string) => string | undefined
  /** Whether this node's configuration file defines the tenant. */
  readonly isInFile: (name: string) => boolean
  readonly checkSettings: SettingsCheck
  readonly creationNotices: readonly Effect[]
  readonly storedBytes: (id: Tenant['id']) => Promise<number>
  readonly memoryContents: (id: Tenant['id']) => Promise<MemoryContents>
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

export const tenantRoutes = (deps: TenantsAdminDeps): readonly ApiRoute[] => [
  ...readRoutes(deps),
  createRoute(deps),
  setRoute(deps, 'put', 'Create a tenant, or replace its settings'),
  setRoute(deps, 'patch', 'Create a tenant, or change some of its settings; null removes one'),
  ...suspendRoutes(deps),
  deleteRoute(deps),
]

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
      const visible = [...table.all()].filter(({ name }) => canSeeTenant(caller, name))
      const rest = visible.filter((tenant) => cursorOf(tenant) > after).sort((a, b) => (cursorOf(a) < cursorOf(b) ? -1 : 1))
      const last = rest.length > limit ? rest[limit - 1] : undefined
      return { data: rest.slice(0, limit).map(toReply), meta: { next: last && cursorOf(last), total: visible.length } }
    },
  ),
  route(
    { ...ONE, method: 'get', summary: 'Show a tenant', role: 'viewer', tenancy: 'aware', reply: TENANT },
    async ({ params: { name }, caller }) => {
      const tenant = canSeeTenant(caller, name) ? table.named(name) : undefined
      if (tenant === undefined) throw noSuchTenant(name)
      return toReply(tenant)
    },
  ),
]

interface SettingsRequest {
  readonly method: 'post' | 'put' | 'patch'
  readonly name: string
  readonly settings: SettingsTable
}

function settingsAfter(
  deps: TenantsAdminDeps,
  { method, name, settings }: SettingsRequest,
  current: TenantSettings | undefined,
): TenantSettings {
  refuseIfInFile(deps, name)
  const conflict = current === undefined ? deps.conflictOf(name) : method === 'post' ? `the tenant '${name}' exists already` : undefined
  if (conflict !== undefined) throw new PlatformError(ERROR_CODES.conflict, conflict)
  const after = changeSettings(name, (method === 'patch' && current) || {}, settings)
  deps.checkSettings(current, after)
  return after
}

async function previewSettings(deps: TenantsAdminDeps, request: SettingsRequest, { estimate }: PreviewContext): Promise<readonly Effect[]> {
  const tenant = deps.table.named(request.name)
  const after = settingsAfter(deps, request, tenant?.settings)
  const size = async () => tenant && (await estimate(deps.storedBytes(tenant.id)))
  const effects = await settingsEffects(request.name, tenant, after, size)
  return tenant === undefined ? [...effects, ...deps.creationNotices] : effects
}

const storeSettings = async (deps: TenantsAdminDeps, request: SettingsRequest) =>
  toReply(await deps.table.set(request.name, (current) => settingsAfter(deps, request, current)))

const createRoute = (deps: TenantsAdminDeps): ApiRoute =>
  route(
    {
      method: 'post',
      path: '/tenants',
      tag: 'Tenants',
      summary: 'Create a tenant',
      role: 'admin',
      body: z.strictObject({ ...ONE.params.shape, settings: SETTINGS.default({}) }).meta({ examples: [{ name: 'acme' }] }),
      reply: TENANT,
      failures: [ERROR_CODES.conflict],
      risk: 'both',
      preview: (request) => previewSettings(deps, { method: 'post', ...request.body }, request),
    },
    ({ body }) => storeSettings(deps, { method: 'post', ...body }),
  )

const setRoute = (deps: TenantsAdminDeps, method: 'put' | 'patch', summary: string): ApiRoute =>
  route(
    {
      ...ONE,
      method,
      summary,
      body: z.strictObject({ settings: SETTINGS.default({}) }),
      reply: TENANT,
      risk: 'both',
      preview: (request) => previewSettings(deps, { method, ...request.params, ...request.body }, request),
    },
    ({ params, body }) => storeSettings(deps, { method, ...params, ...body }),
  )

function suspendRoutes({ table, memoryContents }: TenantsAdminDeps): readonly ApiRoute[] {
  const common = { ...ONE, path: '/tenants/{name}/suspend', reply: TENANT }
  return [
    route(
      {
        ...common,
        method: 'put',
        summary: 'Suspend a tenant: disconnect its clients, drop its messages in memory, and pause its connectors and timers',
        risk: 'data-loss',
        preview: async ({ params: { name }, estimate }) => {
          const { id, state, isUsed } = tenantNamed(table, name)
          if (state !== 'active' || !isUsed) return []
          return memoryLossEffects(`tenant '${name}'`, (await estimate(memoryContents(id))) ?? UNKNOWN_MEMORY_CONTENTS)
        },
      },
      async ({ params: { name } }) => toReply(await table.setSuspended(name, true)),
    ),
    route(
      {
        ...common,
        method: 'delete',
        summary: 'Resume a suspended tenant',
        risk: 'access',
        preview: async ({ params: { name } }) =>
          tenantNamed(table, name).state === 'suspended' ? widening(`the clients of tenant '${name}' may connect again`) : [],
      },
      async ({ params: { name } }) => toReply(await table.setSuspended(name, false)),
    ),
  ]
}

function deleteRoute(deps: TenantsAdminDeps): ApiRoute {
  const check = (name: string, confirm: string): void => {
    if (confirm !== name) throw new RequestProblem([{ field: 'query.confirm', message: `expected the name of the tenant, '${name}'` }])
    refuseIfInFile(deps, name)
  }
  return route(
    {
      ...ONE,
      method: 'delete',
      summary: 'Delete a tenant with all its data; it is listed as `deleting` until that is erased',
      query: z.object({ confirm: z.string().describe("The tenant's name again.") }),
      risk: 'data-loss',
      preview: async ({ params: { name }, query, estimate }) => {
        check(name, query.confirm)
        const { id, knownArchives } = tenantNamed(deps.table, name)
        const bytes = await estimate(deps.storedBytes(id))
        const inArchives = `its objects in the archives ${knownArchives?.join(', ')} are deleted once no recovery point needs them`
        return lossOf(
          'data-loss',
          `all messages, sessions, users and settings of tenant '${name}' are erased, and a backup cannot restore one tenant alone`,
          bytes ? { bytes } : undefined,
        ).concat(knownArchives === undefined ? [] : lossOf('data-loss', inArchives))
      },
    },
    async ({ params: { name }, query }) => {
      check(name, query.confirm)
      await deps.table.beginDeletion(name)
    },
  )
}

function refuseIfInFile({ isInFile }: TenantsAdminDeps, name: string): void {
  if (isInFile(name)) throw new PlatformError(ERROR_CODES.conflict, `the tenant '${name}' is defined in the configuration file`)
}

function tenantNamed(table: TenantTable, name: string): Tenant {
  const tenant = table.named(name)
  if (tenant === undefined) throw noSuchTenant(name)
  return tenant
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
