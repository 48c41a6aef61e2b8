// SPDX-License-Identifier: Apache-2.0
// Composes the instance that serves one tenant in this process. Everything that the stack gets here is confined to the tenant, and is
// released when the instance stops.

import { Alarms } from '#base/alarms'
import type { Config } from '#base/config/schema'
import { tenantConfig } from '#base/config/tenant-config'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import {
  type Broker,
  type ClusterDeps,
  type QuotaExchange,
  quotaProblem,
  revocationProblem,
  type TenantInstance,
  type TenantQuota,
  withMeteredReads,
} from '#broker'
import type { AuditFeed, AuditRecorder } from '#contract/client/audit'
import type { ClusterLiveness, LivenessListener } from '#contract/client/cluster/cluster-liveness'
import type { Tenant, TenantDirectory } from '#contract/client/tenant-directory'
import type { EngineService } from '#engine'
import type { MetaService } from '#meta'
import { AllNodes, type TenantRoutes, type TenantRpc } from '#server'
import { Node } from '../node.ts'
import { type TenantTimers, tenantPorts } from '../wiring/tenant-ports.ts'
import { lazyRoutes, type RouteHints } from '../wiring/tenant-routes.ts'
import { type NodeArchives, tenantArchives } from './archives.ts'
import { composeStack, type Stack, type StackDeps } from './stack.ts'

/** What the node shares with its tenants. */
export interface TenantHost extends Pick<StackDeps, 'protocols' | 'facts' | 'audit' | 'barrier' | 'secrets' | 'removals'> {
  readonly ports: Ports
  readonly meta: MetaService
  readonly engine: EngineService
  readonly archives: NodeArchives
  readonly tenants: TenantDirectory
  readonly node: Broker['node']
  readonly quotas: QuotaExchange
  readonly timers: TenantTimers
  readonly routeHints: RouteHints
  /** Each is called when its tenant has changed. */
  readonly watchers: Map<Tenant['id'], () => void>
  /** Undefined on a standalone node. */
  readonly cluster: { readonly deps: ClusterDeps; readonly rpc: TenantRpc; readonly listeners: Set<LivenessListener> } | undefined
}

export interface RunningTenant extends TenantInstance, TenantRoutes {
  readonly name: string
  readonly stack: Stack
  readonly quota: TenantQuota
  /** The alarms of the tenant's own quotas, grants, connectors and links. */
  readonly alarms: Alarms
}

export function composeTenant(host: TenantHost, tenant: Tenant, nodeConfig: Config): RunningTenant {
  const { id, name } = tenant
  const { protocols, facts, barrier, secrets, removals } = host
  const config = tenantConfig(nodeConfig, name)
  const onStopped = new Set<() => void>()
  let isClosed = false
  const hosts = (): readonly string[] => host.tenants.numbered(id)?.settings.connectorHosts ?? []
  const ports = tenantPorts(host, name, () => isClosed, hosts)
  const [meta, engine, rpc] = [host.meta.openTenant(id), host.engine.openTenant(id), host.cluster?.rpc.open(id)]
  const cluster = host.cluster && rpc && { ...host.cluster.deps, ...rpc, liveness: livenessOf(host.cluster, onStopped) }
  const nodes = new AllNodes(config.nodeId, ports.clock, cluster)
  const alarms = new Alarms(ports.clock, ports.logger, ports.metrics)
  const quota = host.quotas.open(id)
  const tenancy = { kind: 'tenant', tenant: () => host.tenants.numbered(id) ?? tenant, node: host.node, quota } as const
  const own = { ports, meta, engine, nodes, barrier, alarms, cluster, tenancy, audit: auditOf(host.audit, name) }
  const stack = composeStack(config, {
    ...own,
    protocols,
    facts,
    secrets,
    removals,
    auditFeed: NO_AUDIT_FEED,
    archives: tenantArchives(host.archives, tenancy.tenant),
    tenantChanges: () => [],
    changeHolders: [],
  })
  host.watchers.set(id, () => stack.topics.onTenantChanged())
  const components = [...stack.settings, ...stack.components]
  const reporters = components.filter((component) => component.reportAlarms !== undefined)
  const lifecycle = new Node(host.ports.clock, ports.logger)
  let stopping: Promise<void> | undefined
  const stop = async (): Promise<void> => {
    const outcome = await lifecycle.stop()
    if (outcome.kind === 'unclean') ports.logger.log('warn', 'a tenant did not stop cleanly', { problems: outcome.problems.join('; ') })
    isClosed = true
    host.quotas.close(id)
    host.watchers.delete(id)
    for (const view of [rpc, engine, meta]) view?.close()
    for (const stopped of onStopped) stopped()
  }
  return {
    name,
    stack,
    quota,
    alarms,
    routes: lazyRoutes(ports.clock, stack.routes, host.routeHints, (route) => withMeteredReads(route, stack.broker.shared.scopes.http)),
    start: async () => void (await lifecycle.start(components)),
    stop: () => (stopping ??= stop()),
    reload: (next) => lifecycle.reload(tenantConfig(next, name)),
    checkAlarms: () => {
      for (const component of reporters) component.reportAlarms?.(alarms)
      alarms.report('tenant_quota', quotaProblem(quota))
      alarms.report('archive', revocationProblem(tenancy.tenant(), stack.topics.resolver, stack.broker.protocols))
    },
    whenStopped: (stopped) => {
      if (isClosed) stopped()
      else onStopped.add(stopped)
      return () => onStopped.delete(stopped)
    },
  }
}

const auditOf = (audit: AuditRecorder, tenant: string): AuditRecorder => ({
  begin: (input) => audit.begin({ ...input, tenant }),
  record: (input, outcome) => audit.record({ ...input, tenant }, outcome),
})

const refuseExport = (): Promise<never> =>
  Promise.reject(new PlatformError(ERROR_CODES.notPermitted, "only connectors of 'default' can export the audit log"))

const NO_AUDIT_FEED: AuditFeed = Object.freeze({ streamCount: 0, extents: refuseExport, read: refuseExport })

/** The node's liveness, with listeners that end with the instance. */
const livenessOf = (
  { deps: { liveness }, listeners }: NonNullable<TenantHost['cluster']>,
  onStopped: Set<() => void>,
): ClusterLiveness => ({
  appendRights: liveness.appendRights,
  get hasMetadata() {
    return liveness.hasMetadata
  },
  get isIsolated() {
    return liveness.isIsolated
  },
  get incarnation() {
    return liveness.incarnation
  },
  renew: () => liveness.renew(),
  isFenced: (incarnation) => liveness.isFenced(incarnation),
  watch: (listener) => {
    listeners.add(listener)
    onStopped.add(() => listeners.delete(listener))
  },
})
