// SPDX-License-Identifier: Apache-2.0
// The admin route that shows a tenant's use of its quotas. It asks the nodes what they run, and starts nothing.
import * as z from 'zod'
import type { Alarm } from '#base/alarms'
import { snakeCase } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { TENANT_NAME, TENANT_NAME_EXPECTED } from '#base/tenant-name'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { QuotaKey } from '#contract/client/quota-guard'
import type { Tenant, TenantDirectory } from '#contract/client/tenant-directory'
import { type ApiRoute, canSeeTenant, route, TIME } from '#contract/http/route'
import type { TenantId } from '#contract/record/tenant'
import { EXCHANGED_KEYS, type Figures, type LogSize, QUOTA_KEYS, storedBytesOf, sumOf } from './quota-keys.ts'
import type { TenantQuota } from './tenant-quota.ts'

export interface UsageDeps {
  readonly tenants: TenantDirectory
  readonly nodes: ClusterQueries
  /** Undefined unless the tenant runs in this process. */
  readonly instanceOf: (id: TenantId) => { readonly quota: TenantQuota; readonly alarms: { readonly raised: readonly Alarm[] } } | undefined
  readonly logSizes: () => ReadonlyMap<TenantId, readonly LogSize[]>
}

interface NodeUsage {
  readonly logs: readonly LogSize[]
  readonly instance?: { readonly local: Figures; readonly stored: Figures; readonly refusals: Figures; readonly alarms: readonly Alarm[] }
}

const USAGE = z
  .object({
    name: z.string(),
    state: z.enum(['active', 'suspended', 'deleting']),
    quotas: z
      .array(
        z.object({
          name: z.string().describe('The key in [[tenant]].'),
          limit: z.number().optional().describe('Absent if unlimited.'),
          used: z
            .number()
            .optional()
            .describe('A count, bytes, or a rate per second. Absent for the stored objects of a suspended tenant.'),
          refusals: z.number().describe('Refusals and pauses, since each node started the tenant.'),
        }),
      )
      .describe('Every quota, whether it is set or not.'),
    alarms: z
      .array(
        z.object({
          node: z.number().int(),
          name: z.string(),
          severity: z.enum(['warning', 'critical']),
          message: z.string(),
          raisedAt: TIME,
        }),
      )
      .describe("The active alarms about the tenant's quotas, connectors and links."),
    missing: z.array(z.number().int()).describe('Nodes that did not respond, and whose part is not included.'),
  })
  .meta({ id: 'TenantUsage' })

export interface TenantUsage {
  readonly route: ApiRoute
  /** The size of the tenant's logs, on the nodes that respond. */
  readonly storedBytes: (id: TenantId) => Promise<number>
}

export function tenantUsage({ tenants, nodes, instanceOf, logSizes }: UsageDeps): TenantUsage {
  const query = nodes.share('tenantUsage', {
    of: async (id: TenantId): Promise<NodeUsage> => {
      const logs = logSizes().get(id) ?? []
      const running = instanceOf(id)
      if (running === undefined) return { logs }
      const { quota, alarms } = running
      return { logs, instance: { local: quota.localUse(), stored: quota.storedUse(), refusals: quota.refusals, alarms: alarms.raised } }
    },
  })
  const show = route(
    {
      method: 'get',
      path: '/tenants/{name}/usage',
      tag: 'Tenants',
      summary: "Show a tenant's use of its quotas, and its alarms",
      role: 'viewer',
      tenancy: 'aware',
      params: z.object({ name: z.string().regex(TENANT_NAME, `expected ${TENANT_NAME_EXPECTED}`) }),
      failures: [ERROR_CODES.notFound],
      reply: USAGE,
    },
    async ({ params: { name }, caller }) => {
      const tenant = canSeeTenant(caller, name) ? tenants.named(name) : undefined
      if (tenant === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no tenant '${name}'`)
      const { answers, missing } = tenant.isUsed ? await query.all('of', [tenant.id]) : { answers: [], missing: [] }
      const alarms = answers.flatMap(({ node, value }) =>
        (value.instance?.alarms ?? []).map(({ name, severity, message, raisedMs }) => ({
          node,
          name,
          severity,
          message,
          raisedAt: formatRfc3339(raisedMs),
        })),
      )
      // Every node raises the quota alarm for the same reason.
      const first = alarms.find((alarm) => alarm.name === 'tenant_quota')
      const distinct = alarms.filter((alarm) => alarm.name !== 'tenant_quota' || alarm === first)
      const usages = answers.map(({ value }) => value)
      return { name, state: tenant.state, quotas: quotasOf(tenant, usages), alarms: distinct, missing: [...missing] }
    },
  )
  return { route: show, storedBytes: async (id) => storedBytesOf((await query.all('of', [id])).answers.map(({ value }) => value)).all }
}

function quotasOf({ isUsed, settings }: Tenant, usages: readonly NodeUsage[]) {
  const instances = usages.flatMap(({ instance }) => instance ?? [])
  const [locals, refusals] = [instances.map(({ local }) => local), instances.map(({ refusals }) => refusals)]
  const usedOf = (key: QuotaKey): number | undefined => {
    if (key === 'storedBytes') return storedBytesOf(usages).all + Math.max(0, ...instances.map(({ stored }) => stored.storedBytes ?? 0))
    if (key === 'archivedBytes') return storedBytesOf(usages).archived
    const isStored = key === 'subscriptions' || !EXCHANGED_KEYS.includes(key)
    if (isStored && isUsed && instances.length === 0) return undefined
    return Math.round((instances[0]?.stored[key] ?? 0) + sumOf(locals, key))
  }
  return QUOTA_KEYS.map((key) => ({ name: snakeCase(key), limit: settings[key], used: usedOf(key), refusals: sumOf(refusals, key) }))
}
