// SPDX-License-Identifier: Apache-2.0
// Constructs the services that all protocols share.

import type { Alarms } from '#base/alarms'
import { LoopShare } from '#base/async/loop-share'
import type { Compatibility } from '#base/compatibility/compatibility'
import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import { DEFAULT_TENANT_NAME } from '#base/tenant-name'
import type { AuditRecorder } from '#contract/client/audit'
import type { AccessBarrier } from '#contract/client/cluster/access-barrier'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { StoredSecrets } from '#contract/client/cluster/stored-secrets'
import type { TopicDirectory } from '#contract/client/directory/topic-directory'
import type { KvClient, KvShards } from '#contract/client/kv-client'
import type { MetaClient } from '#contract/client/meta-client'
import type { PartitionClient } from '#contract/client/partition-client'
import type { QueueClient } from '#contract/client/queue-client'
import type { QuotaGuard } from '#contract/client/quota-guard'
import type { RangeQueueClient } from '#contract/client/range-queue-client'
import type { SearchClient } from '#contract/client/search-client'
import type { ShareClient } from '#contract/client/share-client'
import { TENANT } from '#contract/record/session'
import {
  composeMessaging,
  type Messaging,
  type ReaderExpecter,
  readerAnnouncer,
  type Shard,
  type ShardSequences,
  type ShardStore,
} from '#messaging'
import type { FullDisk } from './alarm/full-disk.ts'
import { Backlogs, SeriesBudget } from './backlog/backlogs.ts'
import { ClientScopes } from './client/client-scopes.ts'
import { ConnectionRegistry } from './connection/connection-registry.ts'
import type { ClusterDeps } from './membership.ts'
import { type BrokerGauges, type BrokerMetrics, createBrokerMetrics } from './metric/broker-metrics.ts'
import { RefusalLog } from './metric/refusal-log.ts'
import { createSecurityMetrics } from './metric/security-metrics.ts'
import { Moves } from './move/moves.ts'
import { Backpressure } from './network/backpressure.ts'
import { ConnectedClients } from './network/connected-clients.ts'
import { DeadlineWheel } from './network/deadline-wheel.ts'
import { FlushQueue } from './network/flush-queue.ts'
import type { MemoryBudget } from './network/memory-budget.ts'
import type { OutputBudget } from './network/output-budget.ts'
import type { NodeResources } from './node-resources.ts'
import { SchemaGuards } from './schema/schema-guards.ts'
import { SchemaRegistry } from './schema/schema-registry.ts'
import { DeferredPermissions } from './security/deferred-permissions.ts'
import { Security } from './security/security.ts'
import { securitySettings } from './security/security-settings.ts'
import { TenantClaims } from './security/tenant-claims.ts'
import { AllClients } from './service/all-clients.ts'
import { AllTraffic } from './service/all-traffic.ts'
import { type ExtraStats, Operation } from './service/operation.ts'
import { SharedBacklogs } from './service/shared-backlogs.ts'
import type { MessageSpans } from './telemetry/message-spans.ts'
import type { BrokerTenancy } from './tenant/tenancy.ts'
import { PacketTraces } from './trace/packet-traces.ts'

/** What the rest of the node supplies to the broker. */
export interface BrokerDeps {
  readonly ports: Ports
  readonly secrets: StoredSecrets
  readonly meta: MetaClient & {
    readonly tables: ClusterTables
    readonly kv: KvClient
    readonly kvShards: KvShards
    readonly compatibility: Compatibility
  }
  readonly engine: ShardStore &
    ShareClient &
    ReaderExpecter & {
      readonly partitions: PartitionClient
      readonly queues: QueueClient
      readonly rangeQueues: RangeQueueClient
      /** Whether a connected client of any node, or a shared subscription, wants the topic. */
      hasSubscribers(topic: string): boolean
    }
  /** The topics that have stored messages. */
  readonly topics: TopicDirectory
  readonly searches: SearchClient
  readonly nodes: ClusterQueries
  readonly barrier: AccessBarrier
  readonly alarms: Alarms
  readonly audit: AuditRecorder
  /** Undefined on a single node. */
  readonly cluster: ClusterDeps | undefined
  readonly tenancy: BrokerTenancy
  /** Whether the file, the environment or a runtime override sets the key. */
  readonly isSet: (path: string) => boolean
}

export interface SessionCounts {
  connected(): number
  offline(): number
}

/** The shared services that depend on the state of `Broker`, which therefore supplies them. */
interface BrokerState {
  readonly logger: Logger
  readonly node: NodeResources
  readonly memoryBudget: MemoryBudget
  /** The logs' deduplication state. A cluster releases it late, because another node may still have the message in flight. */
  readonly producerSequences: Pick<ShardSequences, 'release' | 'forget'>
  /** Summed over all protocols. */
  readonly sessionCounts: SessionCounts
}

/** Topics, consumers and subscriptions. Only a `ClientScope` can append to a topic. */
export interface MessagingServices extends Omit<Messaging, 'publisher' | 'retainedQuota'>, Pick<BrokerState, 'producerSequences'> {
  readonly publisher: Pick<Messaging['publisher'], 'traffic' | 'retainedWrites' | 'nextIndexOf' | 'whenSettled' | 'stopLingering'>
}

/** The open connections, the incarnation that owns them, and the budgets for their time and memory. */
export interface NetworkServices
  extends Pick<NodeResources, 'identity' | 'membership' | 'lease' | 'heapBudget' | 'stalls' | 'logins' | 'spoolBudget'> {
  readonly memoryBudget: MemoryBudget
  readonly connections: ConnectionRegistry
  /** The connected clients that have a session, by client id. */
  readonly clients: ConnectedClients
  readonly allClients: AllClients
  /** Spreads bursts of connects, subscribes and disconnects over event-loop turns. */
  readonly changes: LoopShare
  readonly flushQueue: FlushQueue
  readonly deadlines: DeadlineWheel
  readonly backpressure: Backpressure
  readonly output: OutputBudget
  readonly fullDisk: FullDisk
}

/** What reports on clients and messages, and decides nothing. */
export interface Observers extends Pick<Operation, 'events' | 'slowSubscriptions' | 'systemTopics' | 'systemValues'> {
  /** Logs every refused client request, in addition to the error code that the client receives. */
  readonly refusals: RefusalLog
  readonly metrics: BrokerMetrics
  readonly allTraffic: AllTraffic
  readonly backlogs: Backlogs
  readonly sharedBacklogs: SharedBacklogs
  readonly traces: PacketTraces
  /** Undefined while messages are not traced. */
  readonly spans: MessageSpans | undefined
}

/** The services that exist once per tenant and process, for clients of every protocol. */
export interface SharedServices {
  readonly scopes: ClientScopes
  readonly messaging: MessagingServices
  readonly network: NetworkServices
  readonly observers: Observers
  readonly moves: Moves
  /** The tenant's quotas on numbers of objects; undefined for `default`. Scopes apply those on clients and messages. */
  readonly quota: QuotaGuard | undefined
}

/** Protocols reach schemas only through their scopes. */
export interface SchemaServices {
  readonly schemas: SchemaRegistry
  readonly guards: SchemaGuards
}

/** The caller starts, reloads and stops `operation`. */
export function composeShared(
  deps: BrokerDeps,
  currentConfig: () => Config,
  state: BrokerState,
): SchemaServices & { readonly shared: SharedServices; readonly operation: Operation } {
  const { ports, meta, engine: store, nodes, alarms, audit, cluster } = deps
  const { clock } = ports
  const { logger, node, sessionCounts, producerSequences } = state
  const config = currentConfig()
  const refusals = new RefusalLog(clock, logger)
  const claims = claimsOf(deps.tenancy, currentConfig)
  // The strictest settings apply until the broker starts.
  const settings = securitySettings(config, claims.own)
  const security = new Security(ports, createSecurityMetrics(ports.metrics), settings, claims, node.logins)
  const deferredPermissions = new DeferredPermissions(security, refusals, nodes, config.roles.includes('broker'))
  const gauges = gaugesOf(
    sessionCounts,
    node,
    () => messaging,
    () => operation,
  )
  const metrics = createBrokerMetrics(clock, ports.metrics, gauges)
  const quota = deps.tenancy.kind === 'tenant' ? deps.tenancy.quota : undefined
  const schemas = new SchemaRegistry(meta.tables, clock, logger, quota)
  const shard = (topic: string): Shard => messaging.router.shard(topic)
  const guards = new SchemaGuards(schemas, { refusals, metrics: ports.metrics, shard })
  const messaging: Messaging = composeMessaging(ports, config, meta, store, {
    sequences: producerSequences,
    shareDeps: cluster,
    quota,
    settings: () => currentConfig().mqtt,
    logger,
    metrics,
    events: {
      isOn: (kind) => operation.events.isOn(kind),
      tell: (kind, clientId, fields) => operation.events.emit(kind, clientId, fields),
    },
    mayPublishDelayed: (message) =>
      scopes.deferred.obstacleTo(message.topic) === undefined ? deferredPermissions.mayPublish('delayed', message) : 'later',
    submitDelayed: (message, owner, tag) => scopes.deferred.submit(message, owner, tag),
    guardOf: guards.guardOf,
    announceReader: readerAnnouncer(nodes, store),
    onShareOpened: () => depths.sharedBacklogs.wake(),
    flush: () => network.flushQueue.flush(),
  })
  const { router, publisher, retainedQuota, table, shares } = messaging
  const isWatched = (): boolean => table.hasBranch('$SYS') || shares.size > 0
  const heapBytes = deps.tenancy.kind === 'default' ? () => ports.memory.usedBytes() : () => 0
  const stats = { ...statsOf(sessionCounts, gauges, meta), heapBytes }
  const operation = new Operation(ports, config, { publisher, store, metrics, alarms }, stats, isWatched)
  const { events, slowSubscriptions, systemTopics, systemValues, flapping } = operation
  const { diskAlarm: disk, memoryAlarm: memory } = node
  refusals.listener = events
  const network = composeNetwork(deps, state, messaging)
  const spans = node.telemetry?.spans
  const [allTraffic, traces] = [new AllTraffic(nodes, publisher.traffic), new PacketTraces(clock)]
  const depths = composeBacklogs(deps, node, messaging)
  const observers = { refusals, metrics, events, slowSubscriptions, systemTopics, systemValues, spans, allTraffic, traces, ...depths }
  const rules = { security, deferredPermissions, flapping, retainedQuota, alarms: { disk, memory }, backpressure: network.backpressure }
  const reporting = { logger, audit, refusals, spans, history: events.history, limits: metrics.limits, traffic: metrics.traffic }
  const scopes = new ClientScopes({ clock, router, publisher, quota, deadlines: network.deadlines, ...rules, ...reporting }, config)
  const moves = new Moves(ports, nodes)
  const shared = { scopes, messaging: { ...messaging, producerSequences }, network, observers, moves, quota }
  return { shared, operation, schemas, guards }
}

function composeBacklogs(
  { ports: { clock }, nodes }: BrokerDeps,
  node: NodeResources,
  { store, shares }: Messaging,
): Pick<Observers, 'backlogs' | 'sharedBacklogs'> {
  const budget = node.singleton(SeriesBudget, () => new SeriesBudget())
  const backlogs = new Backlogs(clock, nodes, budget)
  return { backlogs, sharedBacklogs: new SharedBacklogs(clock, store, () => shares.page(undefined, shares.size), backlogs) }
}

const claimsOf = (tenancy: BrokerTenancy, config: () => Config): TenantClaims =>
  tenancy.kind === 'tenant'
    ? new TenantClaims(tenancy.tenant().name)
    : new TenantClaims(DEFAULT_TENANT_NAME, { tenants: tenancy.tenants, sources: () => config().authentication })

function composeNetwork(
  { ports: { clock }, nodes, meta }: BrokerDeps,
  { node: { identity, membership, lease, heapBudget, stalls, logins, spoolBudget, diskAlarm }, memoryBudget }: BrokerState,
  { publisher, delayed, fanOut }: Messaging,
): NetworkServices {
  const clients = new ConnectedClients(clock)
  return {
    identity,
    membership,
    lease,
    heapBudget,
    memoryBudget,
    stalls,
    logins,
    spoolBudget,
    clients,
    allClients: new AllClients(TENANT, nodes, meta, clients),
    connections: new ConnectionRegistry(clock),
    changes: new LoopShare(clock),
    flushQueue: new FlushQueue(clock),
    deadlines: new DeadlineWheel(clock),
    backpressure: new Backpressure(clock, () => publisher.pendingBytes + delayed.pendingBytes, fanOut),
    output: memoryBudget.output,
    fullDisk: diskAlarm.full,
  }
}

const statsOf = (
  { connected, offline }: SessionCounts,
  { subscriptions, sharedGroups }: BrokerGauges,
  meta: MetaClient,
): Omit<ExtraStats, 'heapBytes'> => ({
  connected,
  sessions: () => connected() + offline(),
  subscriptions,
  sharedGroups,
  retained: () => meta.retainedCount(),
  retainedBytes: () => meta.retainedBytes(),
})

/** Takes getters, because the gauges are registered before the services that they read exist. */
const gaugesOf = (sessions: SessionCounts, node: NodeResources, messaging: () => Messaging, operation: () => Operation): BrokerGauges => ({
  sessions: sessions.connected,
  subscriptions: () => messaging().table.size + messaging().shares.memberCount,
  sharedGroups: () => messaging().shares.size,
  delayed: () => messaging().delayed.count,
  diskAlarm: () => Number(node.diskAlarm.raised),
  memoryAlarm: () => Number(node.memoryAlarm.raised),
  queuedBytes: () => node.memoryBudget.output.queuedBytes,
  banned: () => operation().flapping.banned,
})
