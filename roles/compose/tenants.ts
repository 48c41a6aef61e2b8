// SPDX-License-Identifier: Apache-2.0
// Composes what runs, erases and backs up the tenants other than `default`.

import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { tenantConfig } from '#base/config/tenant-config'
import { ignoreFailure } from '#base/error'
import { qualifiedName } from '#base/tenant-name'
import {
  type Broker,
  type ClusterDeps,
  FileTenants,
  grantCheck,
  TenantEraser,
  TenantInstances,
  TenantNotices,
  type TenantTable,
  tableEffects,
  tenantRoutes,
  tenantUsage,
} from '#broker'
import type { ConfigChange, ConfigPreview } from '#contract/change/config-change'
import type { Effect } from '#contract/change/effect'
import { passBarrier } from '#contract/client/cluster/access-barrier'
import type { LivenessListener } from '#contract/client/cluster/cluster-liveness'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { Tenant } from '#contract/client/tenant-directory'
import type { TransactionBarrier, TransactionPause } from '#contract/client/transaction-barrier'
import type { ApiRoute } from '#contract/http/route'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { TenantRpc } from '#server'
import { tenantTimers } from '../wiring/tenant-ports.ts'
import type { MemorySurvey } from './memory-survey.ts'
import { composeQuotas } from './quotas.ts'
import { composeTenant, type RunningTenant, type TenantHost } from './tenant.ts'

const TENANT_EFFECTS_MAX = 20

export interface TenantsDeps extends Omit<TenantHost, 'cluster' | 'tenants' | 'node' | 'quotas' | 'watchers' | 'timers' | 'routeHints'> {
  /** The broker of `default`. */
  readonly broker: Broker
  /** The names of the engines' archives, which a broker's configuration may lack. */
  readonly archiveNames: () => readonly string[]
  readonly tenants: TenantTable
  readonly nodes: ClusterQueries
  readonly memory: MemorySurvey
  readonly cluster: ClusterDeps | undefined
}

export interface ComposedTenants {
  readonly instances: TenantInstances<RunningTenant>
  /** They start after the stack of `default`. */
  readonly components: readonly Component[]
  readonly routes: readonly ApiRoute[]
  readonly eraser: TenantEraser
  /** Constructs a tenant's stack without starting it. */
  readonly stackOf: (tenant: Tenant) => RunningTenant['stack']
  readonly previewConfig: ConfigPreview
  readonly previewAccess: ConfigPreview
}

export function composeTenants(config: Config, { nodes, cluster, broker, archiveNames, memory, ...deps }: TenantsDeps): ComposedTenants {
  const { ports, meta, engine, tenants } = deps
  const watchers: TenantHost['watchers'] = new Map()
  tenants.watch((id) => watchers.get(id)?.())
  const { exchange, monitor, logSizes } = composeQuotas(config, { ...deps, nodes, cluster })
  const host = {
    ...deps,
    node: broker.node,
    quotas: exchange,
    timers: tenantTimers(ports.clock),
    routeHints: new Map<string, number>(),
    watchers,
    cluster: cluster && sharedCluster(cluster),
  }
  const instances = new TenantInstances(ports, config, tenants, (tenant, current) => composeTenant(host, tenant, current))
  deps.barrier.follow(DEFAULT_TENANT, { tables: meta.tables, applied: () => instances.inactiveStopped() })
  const eraser = new TenantEraser(ports, {
    table: tenants,
    nodes,
    isResponsible: () => cluster === undefined || cluster.roster.serving('engine')[0] === nodes.self,
    isDown: (node) => cluster?.roster.isDown(node) === true || cluster?.others().includes(node) === false,
    runsHere: (id) => instances.has(id),
    // The logs go first, because their leaders write retained messages to the metadata.
    steps: [async (id) => (await engine.eraseTenant(id)) === 0, (id) => meta.eraseTenant(id)],
  })
  const conflictOf = (name: string): string | undefined =>
    broker.shared.scopes.security.hasUserWithPrefix(qualifiedName(name, ''))
      ? `a user of 'default' has a name that begins with '${name}+', and could no longer log in`
      : undefined
  const checkSettings = grantCheck(meta.compatibility, archiveNames)
  const file = new FileTenants(ports, config, tenants, conflictOf, checkSettings, deps.audit)
  const usage = tenantUsage({ tenants, nodes, logSizes, instanceOf: (id) => instances.ifRunning(id) })
  const notices = new TenantNotices(ports.logger.scope('tenants'), tenants)
  const routes = tenantRoutes({
    table: tenants,
    conflictOf,
    checkSettings,
    isInFile: (name) => file.has(name),
    storedBytes: usage.storedBytes,
    memoryContents: memory.ofTenant,
    creationNotices: notices.effects,
    passBarrier: () => passBarrier(deps.barrier, meta.tables),
  })
  const components = [file.configuration, file, notices, eraser, exchange, monitor, instances.configuration, instances]
  return {
    instances,
    eraser,
    stackOf: (tenant) => composeTenant(host, tenant, config).stack,
    routes: [...routes, usage.route],
    components,
    previewConfig: (change) => tableEffects(tenants, change),
    previewAccess: (change) => accessEffectsIn(instances, change),
  }
}

/** Tenants inherit the node's defaults, and have rules of their own. */
async function accessEffectsIn(instances: ComposedTenants['instances'], change: ConfigChange): Promise<readonly Effect[]> {
  const effects: Effect[] = []
  for (const [, { name, stack }] of [...instances.running()]) {
    if (effects.length >= TENANT_EFFECTS_MAX) return [...effects, { kind: 'access-widens', message: 'further tenants were not checked' }]
    const own = { ...change, before: tenantConfig(change.before, name), after: tenantConfig(change.after, name) }
    for (const effect of await stack.broker.accessPreviews.ofConfig(own))
      effects.push({ ...effect, message: `in tenant '${name}', ${effect.message}` })
  }
  return effects
}

function sharedCluster(deps: ClusterDeps): TenantHost['cluster'] {
  const listeners = new Set<LivenessListener>()
  const tell = (event: keyof LivenessListener) => (): void => {
    for (const listener of listeners) listener[event]()
  }
  deps.liveness.watch({ fenced: tell('fenced'), cutOff: tell('cutOff') })
  return { deps, listeners, rpc: new TenantRpc(deps.server, deps.client) }
}

/** Pauses the transactions of `default` and of every tenant that runs on any node. */
export const barrierOfAll = (own: TransactionBarrier, tenants: TenantTable, { instances }: ComposedTenants): TransactionBarrier => ({
  async pause(limits) {
    const activeNow = () => [...tenants.all()].filter(({ state, isUsed }) => state === 'active' && isUsed)
    await tenants.upToDate()
    const active = activeNow()
    const running = await Promise.all(active.map(({ name }) => instances.open(name)))
    const barriers = [own, ...running.flatMap(({ stack }) => stack.transactionBarrier ?? [])]
    const results = await Promise.allSettled(barriers.map((barrier) => barrier.pause(limits)))
    const pauses = results.flatMap((result): TransactionPause[] => (result.status === 'fulfilled' ? [result.value] : []))
    const resume = async (): Promise<void> => void (await Promise.all(pauses.map((pause) => pause.resume())))
    const failure = results.find((result) => result.status === 'rejected')
    const isUnchanged = async (): Promise<boolean> => {
      const [verdicts] = await Promise.all([Promise.all(pauses.map((pause) => pause.isUnchanged())), tenants.upToDate()])
      const paused = new Set(active.map(({ id }) => id))
      return verdicts.every(Boolean) && activeNow().every(({ id }) => paused.has(id))
    }
    if (failure === undefined) return { resume, isUnchanged }
    await resume().catch(ignoreFailure)
    throw failure.reason
  },
})
