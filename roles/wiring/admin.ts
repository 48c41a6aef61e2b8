// SPDX-License-Identifier: Apache-2.0
// Composes the admin HTTP server: routes, authentication and forwarding.

import type { HttpBindings } from '@hono/node-server'
import type { Compatibility } from '#base/compatibility/compatibility'
import type { Component } from '#base/component'
import { listenersOf } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { LoginThrottle, obstacleToOverride, RefusalLog } from '#broker'
import { loadAdminCli } from '#cli'
import type { ConfigPreviews } from '#contract/change/config-change'
import { type AccessBarrier, passBarrier } from '#contract/client/cluster/access-barrier'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { ReplicaDirectory } from '#contract/client/cluster/replica-directory'
import type { StoredSecrets } from '#contract/client/cluster/stored-secrets'
import type { Ingest } from '#contract/http/ingest'
import type { ManagementApi, NodeStatus } from '#contract/http/management'
import type { RegistryRoute } from '#contract/http/registry-route'
import { type ApiRoute, type Caller, hasRole } from '#contract/http/route'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { ForwardedFor, openTunnel, refusesConnections } from '#runtime'
import {
  type ApiOptions,
  type AuditLog,
  auditRoute,
  BasicLogins,
  ConfigEffects,
  type ConsoleFile,
  configRoutes,
  createAdminApp,
  createApi,
  createIngestApp,
  createRegistryApp,
  type DescriptorUsage,
  differencesRoute,
  type ForwardingPeers,
  type HttpListener,
  HttpServer,
  historyRoute,
  type Locators,
  locationsRoute,
  type MembershipChanges,
  type MetricsSource,
  memberLister,
  membershipRoutes,
  NodeHistory,
  type NodeInfo,
  nodeRoutes,
  OperatorAccess,
  Ownership,
  operatorRoutes,
  type ProcessView,
  type RaftGroupReport,
  RuntimeConfig,
  relayedAddressOf,
  replicaRoutes,
  resourceFileRoutes,
  SingleSignOn,
  ssoRoutes,
  TenantAccounts,
  type TrafficCounters,
  withAudit,
  withForwarding,
  withNodeSelector,
  withTenantSelector,
} from '#server'
import type { CopyProcesses } from '../rescue/copy-process.ts'
import { withAccessBarrier } from './admin-barrier.ts'
import { destinationOf } from './admin-destinations.ts'
import { adminPortOf, managementPortsOf } from './admin-port.ts'
import { ingestOfTenant, managementOfAll, type OpenTenant, registryOfTenant } from './admin-tenants.ts'
import { certificatesOf } from './certificate-expiry.ts'

/** The node state that the admin server exposes. */
export interface NodeView {
  readonly unready: () => readonly string[]
  readonly warnings: () => readonly string[]
  readonly rollbackRisks: () => Promise<readonly string[]>
  /** Absent without a data directory, as in the simulator. */
  readonly formatMarker?: { raise(clusterVersion: number): Promise<void> }
  readonly metrics: MetricsSource
  /** Absent when the node has no process of its own, as in the simulator. */
  readonly process?: ProcessView
  /** Says where a setting comes from, in a process that has no `process`. */
  readonly sourceOf?: ProcessView['sourceOf']
  /** Absent in the simulator. */
  readonly copyProcesses?: CopyProcesses
  /** Open file descriptors and their limit, where available. */
  readonly descriptors?: () => DescriptorUsage
  /** The console's static files. */
  readonly console?: readonly ConsoleFile[]
  /** Receives the admin routes. The simulator calls them without HTTP. */
  readonly onRoutes?: (routes: readonly ApiRoute[]) => void
}

/** The cluster's nodes and replicas. A standalone node has only `replicas` and the sizes. */
export interface PlacementView extends Pick<NodeInfo, 'members' | 'logBytes' | 'indexBytes'> {
  readonly replicas: ReplicaDirectory
  readonly openChanges?: ((timeoutMs: number) => MembershipChanges) | undefined
}

/** Adds the state that is only available once the node is composed. */
export interface AdminView extends NodeView {
  /** Sorted by group id. */
  readonly raftGroups: () => readonly RaftGroupReport[]
  /** The number of client connections. */
  readonly connections: () => number
  /** Undefined on a meta-only node. */
  readonly traffic: TrafficCounters | undefined
  /** The limits that the cluster has agreed on. Absent on a standalone node. */
  readonly agreedLimits?: () => ReadonlyMap<string, string>
}

/** Additional APIs that a broker serves. */
export interface OtherApis {
  /** Accepts messages over HTTP. */
  readonly ingest?: Ingest
  /** The schema registry for Kafka clients. */
  readonly registry?: readonly RegistryRoute[]
  /** Resolve the names of topics and queues to logs. */
  readonly locators?: Locators | undefined
  /** RabbitMQ's management API, which has ports of its own. */
  readonly management?: ManagementApi | undefined
  /** Resolves with the APIs of a tenant other than `default`, once it runs on this node. */
  readonly openTenant?: OpenTenant
  /** What runtime overrides do to topics and tenants. */
  readonly previewConfig?: ConfigPreviews
  /** Adds a step to the erasure of deleted tenants. */
  readonly eraseWith?: (step: (id: TenantId) => Promise<boolean>) => void
}

type ServedView = AdminView &
  PlacementView & {
    readonly audit: AuditLog
    readonly tenants: TenantAccounts['tenants']
    readonly barrier: AccessBarrier
    readonly secrets: StoredSecrets
  }

export interface AdminComponents {
  /** Starts first, so that health checks are answered during startup. */
  readonly server: readonly Component[]
  /** Starts after the metadata service, which stores the operators. */
  readonly access: readonly Component[]
  /** Starts after the broker, and so stops before it. */
  readonly management: readonly Component[]
}

/** `routes` holds the routes of all layers. With http_port = 0 there is no server, but other nodes can still query this one. */
export function composeAdmin(
  ports: Ports,
  config: Config,
  view: ServedView,
  nodes: ClusterQueries,
  meta: { readonly tables: ClusterTables; readonly compatibility: Compatibility },
  routes: readonly ApiRoute[],
  apis: OtherApis,
  peers: ForwardingPeers | undefined,
): AdminComponents {
  const { roles } = config
  const { tables } = meta
  const { ingest, management, locators, openTenant = needsLogs, eraseWith } = apis
  const { audit, tenants, barrier } = view
  const ofTenants = new TenantAccounts(tables, tenants)
  eraseWith?.((id) => ofTenants.erase(id))
  const ofProcess = composeProcessAdmin(ports, config, view, nodes, tables, apis, meta.compatibility)
  const { routes: processRoutes, watchers, status, runtime } = ofProcess
  // Operators, keys and logins apply as soon as their tables have them.
  barrier.follow(DEFAULT_TENANT, { tables, applied: async () => await runtime?.applied() })
  const ownRoutes = [...processRoutes, ...routes, ...(locators ? [locationsRoute(view.replicas, locators)] : [])]
  const allRoutes = acrossTenants(ports, view, meta, withNodeSelector(ownRoutes, nodes, ports.clock), apis)
  view.onRoutes?.(allRoutes)
  if (config.httpPort === 0 && management === undefined) return { server: [], access: [ofTenants, ...watchers], management: [] }
  const { clock, logger } = ports
  const { access, sso } = accessOf(ports, config, tables, ofTenants, view)
  const addressOf = clientAddresses(ports, config)
  const logins = new BasicLogins(access, ports)
  const common = {
    access: [ofTenants, access, ...(sso ? [sso] : []), ...watchers],
    management:
      management && status
        ? managementServers(ports, config, managementOfAll(management, { open: openTenant, access, logins, tenants, status }), addressOf)
        : [],
  }
  if (config.httpPort === 0) return { ...common, server: [] }
  const apiOptions: ApiOptions = {
    clock,
    logger,
    audit,
    identify: (...request) => access.identify(...request),
    watchCallers: (changed) => access.watch(changed),
    addressOf: (context) => relayedAddressOf(context) ?? addressOf((context.env as HttpBindings).incoming),
    loadCommandLines: loadAdminCli,
    hasIngest: ingest !== undefined,
  }
  const served = withAccessBarrier([...operatorRoutes(access), ...ssoRoutes(sso, access.ssoSessions), ...allRoutes], barrier, tables)
  const app = adminAppOf(config, view, [...served, auditRoute(audit, clock, tenants, served)], { ...apis, openTenant }, logins, apiOptions)
  const forwarding = {
    destinationOf: destinationOf.bind(undefined, roles),
    forwardedAuthorization: access.forwardedAuthorization.bind(access),
  }
  const { fetch } = peers === undefined ? app : withForwarding(app, { ...apiOptions, ...peers, ...forwarding })
  const options = {
    ...adminPortOf(ports, config),
    whenHeld: { logger, nobodyListens: refusesConnections },
    openTunnel: (server: HttpListener) =>
      openTunnel(server, {
        authorize: (...request) => tunnelCaller(access, ...request),
        addressOf,
        ...webSocketTarget(config, view),
      }),
  }
  return { ...common, server: [access.localToken, new HttpServer(clock, options, fetch)] }
}

/** Lets `routes` run in any tenant, and adds those for resource files. */
function acrossTenants(
  { clock }: Ports,
  { audit, tenants }: ServedView,
  { tables, compatibility }: { readonly tables: ClusterTables; readonly compatibility: Compatibility },
  routes: readonly ApiRoute[],
  { openTenant = needsLogs, eraseWith }: OtherApis,
): readonly ApiRoute[] {
  const ownership = new Ownership(tables)
  eraseWith?.((id) => ownership.erase(id))
  const deps = { clock, routes, tenants, openTenant, audit, ownership, compatibility }
  return [...withTenantSelector(routes, openTenant), ...resourceFileRoutes(deps)]
}

function adminAppOf(
  config: Config,
  view: ServedView,
  routes: readonly ApiRoute[],
  { ingest, registry = [], openTenant }: OtherApis & { readonly openTenant: OpenTenant },
  logins: BasicLogins,
  apiOptions: ApiOptions,
): ReturnType<typeof createAdminApp> {
  const { clock, logger } = apiOptions
  const { audit, tenants } = view
  const api = createApi(withAudit(routes, clock, audit), apiOptions)
  const metrics = config.prometheus.enable ? view.metrics : undefined
  const registryApp = createRegistryApp(registry, {
    ...apiOptions,
    audit,
    open: config.admin.registryOpen,
    ofTenant: registryOfTenant(openTenant),
    identify: logins.identify.bind(logins),
  })
  return createAdminApp({
    ...view,
    logger,
    metrics,
    metricsNeedLogin: config.prometheus.requireLogin,
    isViewer: async (context) => {
      const caller = await logins.identify(context.req.header('authorization') ?? '', apiOptions.addressOf(context))
      return caller !== undefined && caller.tenant === undefined && hasRole(caller.role, 'viewer')
    },
    api,
    registry: registryApp,
    ...(ingest && { ingest: createIngestApp(ingest, { ...apiOptions, ofTenant: ingestOfTenant(openTenant, tenants) }) }),
  })
}

/** A meta-only node gets here only if it could not forward the request. */
const needsLogs = (): Promise<never> =>
  Promise.reject(new PlatformError(ERROR_CODES.unreachable, "a tenant's requests need a broker or an engine"))

const managementServers = (
  ports: Ports,
  config: Config,
  handle: ReturnType<ManagementApi>,
  addressOf: (request: HttpBindings['incoming']) => string,
): readonly Component[] =>
  managementPortsOf(ports, config).map(
    (options) =>
      new HttpServer(ports.clock, options, (request, bindings) =>
        handle(request, { address: addressOf((bindings as HttpBindings).incoming), isTls: options.tls !== undefined }),
      ),
  )

/** Status, history and runtime configuration, which need a real process. */
function composeProcessAdmin(
  ports: Ports,
  config: Config,
  view: ServedView,
  nodes: ClusterQueries,
  tables: ClusterTables,
  { previewConfig }: OtherApis,
  compatibility: Compatibility,
): {
  readonly routes: readonly ApiRoute[]
  readonly watchers: readonly Component[]
  readonly status?: NodeStatus
  readonly runtime?: RuntimeConfig
} {
  const { nodeId, clusterName, roles, zone, engine } = config
  const { process } = view
  if (process === undefined) return { routes: [], watchers: [] }
  const runtime = new RuntimeConfig(ports.clock, tables, view.secrets, process.config)
  const history = new NodeHistory({ ...ports, cpu: process.cpu, disk: process.historyDisk }, view.traffic, engine.qos0BatchTime > 0)
  const info = { ...view, ...process, nodeId, clusterName, roles, zone, resources: () => history.resources() }
  const listMembers = memberLister(nodes, info, ports.clock)
  const differences = differencesRoute(nodes, () => ({ roles, settings: process.settings() }), view.agreedLimits ?? (() => new Map()))
  return {
    routes: [
      ...nodeRoutes(info, listMembers),
      ...membershipRoutes(nodeId, view.openChanges),
      ...replicaRoutes(view.replicas),
      historyRoute(nodes, history, ports.clock),
      ...configRoutes({
        settings: process.settings,
        overruled: () => previewConfig?.overruled() ?? [],
        obstacleTo: (path, text) => obstacleToOverride(tables, path, text),
        config: runtime,
        effects: new ConfigEffects(process.resolveConfig, nodes, previewConfig),
        compatibility,
        passBarrier: () => passBarrier(view.barrier, tables),
      }),
      differences,
    ],
    watchers: [runtime, history],
    runtime,
    status: { ...info, members: async () => (await listMembers()).data, certificates: () => certificatesOf(ports, config) },
  }
}

/** The MQTT WebSocket listener to which the console's client is tunnelled. */
const webSocketTarget = (config: Config, { process }: AdminView) => ({
  targetProxy: listenersOf(config).find(({ transport }) => transport === 'ws')?.proxy,
  target: () =>
    process
      ?.addresses()
      .find((address) => address.startsWith('ws '))
      ?.slice('ws '.length),
})

/** Resolved for each request, since a proxy may send the requests of many clients over one connection. */
function clientAddresses({ logger }: Ports, { admin, security }: Config): (request: HttpBindings['incoming']) => string {
  if (!admin.forwardedFor) return ({ socket }) => socket.remoteAddress ?? ''
  const forwardedFor = new ForwardedFor(security.trustedProxies, logger.scope('admin'))
  return (request) => forwardedFor.hostOf(request)
}

function accessOf(ports: Ports, config: Config, tables: ClusterTables, ofTenants: TenantAccounts, { audit, secrets }: ServedView) {
  const { clock, logger } = ports
  const { loginAttemptsMax, loginBackoffMax, passwordQueueMax } = config.security
  const throttle = new LoginThrottle(clock, {
    attemptsMax: loginAttemptsMax,
    backoffMaxMs: loginBackoffMax,
    waitingMax: passwordQueueMax,
  })
  const refusals = new RefusalLog(clock, logger.scope('admin'))
  const { tokenLifetime, password, oidc } = config.admin
  const logRefusal = refusals.refused.bind(refusals)
  const access: OperatorAccess = new OperatorAccess(ports, tables, throttle, logRefusal, {
    tokenLifetimeMs: tokenLifetime,
    adminPassword: password,
    ofTenants,
    secrets,
    audit,
    byAccessToken: async (...request) => await sso?.identify(...request),
  })
  const sso = oidc.issuer === '' ? undefined : new SingleSignOn(oidc, { ...ports, access, logRefusal })
  return { access, sso }
}

/** Checks for the operator role, which may publish. Returns undefined while the operator table is still loading. */
function tunnelCaller(access: OperatorAccess, token: string, address: string, tenant: string | undefined): Caller | undefined {
  try {
    const caller = access.identifyIssued(`Bearer ${token}`, address, { tenant })
    return caller !== undefined && hasRole(caller.role, 'operator') ? caller : undefined
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.notReady)) return undefined
    throw error
  }
}
