// SPDX-License-Identifier: Apache-2.0
// Serves tenants. A change is answered once every node enforces it.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { Effect } from '#contract/change/effect'
import { type MemoryContents, memoryLossEffects, UNKNOWN_MEMORY_CONTENTS } from '#contract/change/memory-contents'
import type { Tenant, TenantSettings } from '#contract/client/tenant-directory'
import { lossOf, type PreviewContext, widening } from '#contract/http/preview'
import { type ApiRoute, type AuditDetails, canSeeTenant, invalidField, plannedRoute } from '#contract/http/route'
import type { ItemOf } from '#contract/resource/resource'
import { resourceRoutes, shownSchemaOf } from '#contract/resource/resource-routes'
import { TENANTS } from '#contract/resource/tenants'
import type { SettingsCheck } from './archive-grants.ts'
import { settingsEffects } from './tenant-effects.ts'
import { changeSettings, tableOfSettings } from './tenant-settings.ts'
import { noSuchTenant, requireOtherThanDefault, type TenantTable } from './tenant-table.ts'

type Item = ItemOf<typeof TENANTS>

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
  readonly passBarrier: () => Promise<void>
}

/** Requests give no `state`, and keep the tenant's. */
const itemWith = (name: string, state: Tenant['state'] | undefined, settings: TenantSettings): Item => ({
  name,
  state: state === 'suspended' ? state : 'active',
  settings: Object.fromEntries(Object.entries(tableOfSettings(settings)).sort(([a], [b]) => (a < b ? -1 : 1))),
})

export function tenantRoutes(deps: TenantsAdminDeps): readonly ApiRoute[] {
  const { table } = deps
  const refuseIfInFile = (name: string): void => {
    if (deps.isInFile(name)) throw new PlatformError(ERROR_CODES.conflict, `the tenant '${name}' is defined in the configuration file`)
  }
  const routes = resourceRoutes<typeof TENANTS, Tenant>(TENANTS, {
    all: () => [...table.all()].filter(({ name, state }) => state !== 'deleting' && !deps.isInFile(name)),
    find: async ({ name }, caller) => {
      await table.upToDate()
      return canSeeTenant(caller, name) ? table.named(name) : undefined
    },
    cached: ({ name }, caller) => (canSeeTenant(caller, name) ? table.named(name) : undefined),
    itemOf: ({ name, state, settings }) => itemWith(name, state, settings),
    show,
    list: ({ limit = Number.POSITIVE_INFINITY, after = '' }, caller) => {
      const visible = [...table.all()].filter(({ name }) => canSeeTenant(caller, name))
      const rest = visible.filter((tenant) => cursorOf(tenant) > after).sort((a, b) => (cursorOf(a) < cursorOf(b) ? -1 : 1))
      const last = rest.length > limit ? rest[limit - 1] : undefined
      return { data: rest.slice(0, limit).map(show), meta: { next: last && cursorOf(last), total: visible.length } }
    },
    merge: ({ name, settings = {} }, current) => itemWith(name, current?.state, changeSettings(name, current?.settings ?? {}, settings)),
    check: ({ name, state, settings }, { current }) => {
      requireOtherThanDefault(name)
      const after = changeSettings(name, {}, settings)
      deps.checkSettings(current?.settings, after)
      return itemWith(name, state ?? current?.state, after)
    },
    plan: ({ name, state, settings: given }, current) => {
      refuseIfInFile(name)
      const conflict = current === undefined ? deps.conflictOf(name) : undefined
      if (conflict !== undefined) throw new PlatformError(ERROR_CODES.conflict, conflict)
      const settings = changeSettings(name, {}, given)
      return {
        effects: async (context) => [
          ...(await settingsEffects(
            name,
            current,
            settings,
            async () => current && (await context.estimate(deps.storedBytes(current.id))),
          )),
          ...(current === undefined ? deps.creationNotices : await stateEffects(deps, current, state, context)),
        ],
        commit: (precondition) =>
          table.set(name, (stored) => {
            precondition(stored)
            return { settings, state }
          }),
      }
    },
    planDeletion: (tenant, { operation, options: { confirm } }) => {
      const { name } = tenant
      if (operation === undefined)
        throw new PlatformError(ERROR_CODES.conflict, `a file never deletes a tenant: run robustmq ctl tenants delete ${name}`)
      if (confirm !== name) throw invalidField('query.confirm', `expected the name of the tenant, '${name}'`)
      refuseIfInFile(name)
      return {
        effects: (context) => deletionEffects(deps, tenant, context),
        commit: (precondition) => table.beginDeletion(name, precondition),
      }
    },
    afterWrite: deps.passBarrier,
  })
  return [...routes, ...suspendRoutes(deps)]
}

/** These also apply to the tenants of the configuration file. */
function suspendRoutes(deps: TenantsAdminDeps): readonly ApiRoute[] {
  const { table } = deps
  const before: AuditDetails['before'] = async (_, { params }) => ({ state: table.named(params['name'] ?? '')?.state })
  const common = {
    path: '/tenants/{name}/suspend',
    tag: TENANTS.tag,
    role: 'admin',
    audit: 'repair',
    auditDetails: { before },
    params: z.object(TENANTS.key),
    reply: shownSchemaOf(TENANTS),
    failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
  } as const
  const planState = async (name: string, state: Item['state']) => {
    await table.upToDate()
    const tenant = table.named(name)
    if (tenant === undefined) throw noSuchTenant(name)
    return {
      effects: (context: PreviewContext) => stateEffects(deps, tenant, state, context),
      commit: async () => {
        const changed = await table.setSuspended(name, state === 'suspended')
        await deps.passBarrier()
        return show(changed)
      },
    }
  }
  const summary = 'Suspend a tenant: disconnect its clients, drop its messages in memory, and pause its connectors and timers'
  return [
    plannedRoute({ ...common, method: 'put', summary, risk: 'data-loss' }, ({ params }) => planState(params.name, 'suspended')),
    plannedRoute({ ...common, method: 'delete', summary: 'Resume a suspended tenant', risk: 'access' }, ({ params }) =>
      planState(params.name, 'active'),
    ),
  ]
}

async function stateEffects(deps: TenantsAdminDeps, tenant: Tenant, after: Item['state'], { estimate }: PreviewContext) {
  const { id, name, state, isUsed } = tenant
  if (state === after) return []
  if (after === 'active') return widening(`the clients of tenant '${name}' may connect again`)
  return isUsed ? memoryLossEffects(`tenant '${name}'`, (await estimate(deps.memoryContents(id))) ?? UNKNOWN_MEMORY_CONTENTS) : []
}

async function deletionEffects({ storedBytes }: TenantsAdminDeps, { id, name, knownArchives }: Tenant, { estimate }: PreviewContext) {
  const bytes = await estimate(storedBytes(id))
  const erased = `all messages, sessions, users and settings of tenant '${name}' are erased, and a backup cannot restore one tenant alone`
  const inArchives = `its objects in the archives ${knownArchives?.join(', ')} are deleted once no recovery point needs them`
  return [...lossOf('data-loss', erased, bytes ? { bytes } : undefined), ...(knownArchives ? lossOf('data-loss', inArchives) : [])]
}

/** A deleted tenant may share its name with a new one. */
const cursorOf = ({ name, id }: Tenant): string => `${name} ${id}`

const show = ({ name, id, state, createdAtMs, settings }: Tenant) => ({
  name,
  id,
  state,
  createdAt: formatRfc3339(createdAtMs),
  settings: tableOfSettings(settings),
})
