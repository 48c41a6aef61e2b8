// SPDX-License-Identifier: Apache-2.0
// Constructs the services that all protocols share.

import type { Alarms } from '#base/alarms'
import { LoopShare } from '#base/async/loop-share'
import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { TopicDirectory } from '#contract/client/directory/topic-directory'
import type { EngineClient } from '#contract/client/engine-client'
import type { KvClient, KvShards } from '#contract/client/kv-client'
import type { MetaClient } from '#contract/client/meta-client'
import type { PartitionClient } from '#contract/client/partition-client'
import type { QueueClient } from '#contract/client/queue-client'
import type { RangeQueueClient } from '#contract/client/range-queue-client'
import type { SearchClient } from '#contract/client/search-client'
import type { ShareClient } from '#contract/client/share-client'
import { type BrokerIdentity, TENANT } from '#contract/record/session'
import { composeMessaging, type Messaging, type Shard, type ShardSequences, type ShardStore } from '#messaging'
import type { FullDisk } from './alarm/full-disk.ts'
import type { HeapBudget } from './alarm/heap-budget.ts'
import { ClientScopes } from './client/client-scopes.ts'
import { ConnectionRegistry } from './connection/connection-registry.ts'
import type { ClusterDeps, Membership } from './membership.ts'
import { type BrokerGauges, type BrokerMetrics, createBrokerMetrics } from './metric/broker-metrics.ts'
import { RefusalLog } from './metric/refusal-log.ts'
import { createSecurityMetrics } from './metric/security-metrics.ts'
import type { SlowSubscriptions } from './metric/slow-subscriptions.ts'
import { Backpressure } from './network/backpressure.ts'
import { ConnectedClients } from './network/connected-clients.ts'
import { DeadlineWheel } from './network/deadline-wheel.ts'
import { FlushQueue } from './network/flush-queue.ts'
import type { MemoryBudget } from './network/memory-budget.ts'
import type { OutputBudget } from './network/output-budget.ts'
import type { WriteStalls } from './network/write-stall.ts'
import { SchemaGuards } from './schema/schema-guards.ts'
import { SchemaRegistry } from './schema/schema-registry.ts'
import type { ManagedSecurity } from './security/managed-security.ts'
import { Security, securitySettings } from './security/security.ts'
import { AllClients } from './service/all-clients.ts'
import { AllTraffic } from './service/all-traffic.ts'
import { type ExtraStats, Operation } from './service/operation.ts'
import type { BrokerEvents } from './system/events.ts'
import type { SystemTopics } from './system/sys-topics.ts'
import type { SystemValues } from './system/system-values.ts'
import type { MessageSpans } from './telemetry/message-spans.ts'
import { PacketTraces } from './trace/packet-traces.ts'

/** What the rest of the node supplies to the broker. */
export interface BrokerDeps {
  readonly ports: Ports
  readonly meta: MetaClient & {
    readonly tables: ClusterTables
    readonly kv: KvClient
    readonly kvShards: KvShards
    readonly supportsFormat9: boolean
  }
  readonly engine: ShardStore &
    ShareClient &
    Pick<EngineClient, 'describe'> & {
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
  readonly alarms: Alarms
  /** Undefined on a single node. */
  readonly cluster: ClusterDeps | undefined
}

export interface SessionCounts {
  connected(): number
  offline(): number
}

/** The shared services that depend on the state of `Broker`, which therefore supplies them. */
interface BrokerState {
  readonly logger: Logger
  /** This broker's current incarnation. */
  readonly identity: () => BrokerIdentity
  /** Undefined on a single node. */
  readonly membership: Membership | undefined
  /** The logs' deduplication state. A cluster releases it late, because another node may still have the message in flight. */
  readonly producerSequences: Pick<ShardSequences, 'release' | 'forget'>
  readonly managedSecurity: ManagedSecurity
  /** Summed over all protocols. */
  readonly sessionCounts: SessionCounts
}

/** The services that exist once per process, for clients of every protocol. */
export interface SharedServices extends Messaging, BrokerState {
  readonly clock: Clock
  readonly meta: MetaClient
  /** Logs every refused client request, in addition to the error code that the client receives. */
  readonly refusals: RefusalLog
  readonly metrics: BrokerMetrics
  readonly security: Security
  readonly schemas: SchemaRegistry
  readonly guards: SchemaGuards
  /** Spreads bursts of connects, subscribes and disconnects over event-loop turns. */
  readonly changes: LoopShare
  readonly connections: ConnectionRegistry
  /** The connected clients that have a session, by client id. */
  readonly clients: ConnectedClients
  readonly allClients: AllClients
  readonly allTraffic: AllTraffic
  readonly flushQueue: FlushQueue
  readonly deadlines: DeadlineWheel
  readonly backpressure: Backpressure
  readonly traces: PacketTraces
  /** Undefined while messages are not traced. */
  readonly spans: MessageSpans | undefined
  readonly scopes: ClientScopes
  readonly fullDisk: FullDisk
  readonly heapRoom: HeapBudget
  readonly memoryBudget: MemoryBudget
  readonly output: OutputBudget
  readonly slowSubscriptions: SlowSubscriptions
  readonly stalls: WriteStalls
  readonly events: BrokerEvents
  readonly systemTopics: SystemTopics
  readonly systemValues: SystemValues
}

/** The caller starts, reloads and stops `operation`. */
export function composeShared(
  { ports, meta, engine: store, nodes, alarms, cluster }: BrokerDeps,
  currentConfig: () => Config,
  state: BrokerState,
): { readonly shared: SharedServices; readonly operation: Operation } {
  const { clock } = ports
  const { logger, sessionCounts } = state
  const config = currentConfig()
  const refusals = new RefusalLog(clock, logger)
  const security = new Security(ports, createSecurityMetrics(ports.metrics), securitySettings(config), refusals)
  const gauges = gaugesOf(
    sessionCounts,
    () => messaging,
    () => operation,
  )
  const metrics = createBrokerMetrics(clock, ports.metrics, gauges)
  const flushQueue = new FlushQueue(clock)
  const schemas = new SchemaRegistry(meta.tables, clock)
  const shard = (topic: string): Shard => messaging.router.shard(topic)
  const guards = new SchemaGuards(schemas, { refusals, metrics: ports.metrics, shard })
  const messaging: Messaging = composeMessaging(ports, config, meta, store, {
    sequences: state.producerSequences,
    shareDeps: cluster,
    settings: () => currentConfig().mqtt,
    retentionMs: () => currentConfig().engine.retention.maxAge,
    logger,
    metrics,
    events: {
      isOn: (kind) => operation.events.isOn(kind),
      tell: (kind, clientId, fields) => operation.events.emit(kind, clientId, fields),
    },
    mayPublishDelayed: (message) => security.mayPublishLater('delayed', message),
    submitDelayed: (message, owner, tag) => shared.scopes.deferred.submit(message, owner, tag),
    guardOf: guards.guardOf,
    flush: () => flushQueue.flush(),
  })
  const { publisher, delayed, table, fanOut, shares } = messaging
  const isWatched = (): boolean => table.hasBranch('$SYS') || shares.size > 0
  const stats = statsOf(sessionCounts, gauges, meta)
  const operation = new Operation(ports, logger, config, { publisher, store, metrics, alarms }, stats, isWatched)
  refusals.listener = operation.events
  const clients = new ConnectedClients(clock)
  const services = {
    ...messaging,
    ...state,
    clock,
    meta,
    refusals,
    metrics,
    security,
    schemas,
    guards,
    changes: new LoopShare(clock),
    connections: new ConnectionRegistry(clock),
    clients,
    allClients: new AllClients(TENANT, nodes, meta, clients),
    allTraffic: new AllTraffic(nodes, publisher.traffic),
    flushQueue,
    deadlines: new DeadlineWheel(clock),
    backpressure: new Backpressure(clock, () => publisher.pendingBytes + delayed.pendingBytes, fanOut),
    traces: new PacketTraces(clock),
    ...servicesOf(operation),
  }
  const shared: SharedServices = { ...services, scopes: composeScopes(services, operation, config) }
  return { shared, operation }
}

function composeScopes(
  services: Omit<SharedServices, 'scopes'>,
  { diskAlarm, memoryAlarm, flapping }: Operation,
  config: Config,
): ClientScopes {
  const { clock, logger, router, publisher, retainedQuota, security, refusals, deadlines, backpressure, spans, events, metrics } = services
  const { limits, traffic } = metrics
  const alarms = { disk: diskAlarm, memory: memoryAlarm }
  return new ClientScopes(
    {
      clock,
      logger,
      router,
      publisher,
      retainedQuota,
      security,
      refusals,
      deadlines,
      backpressure,
      spans,
      history: events.history,
      limits,
      traffic,
      alarms,
      flapping,
    },
    config,
  )
}

function servicesOf(operation: Operation) {
  const { diskAlarm, heapRoom, memoryBudget, stalls, events, systemTopics, systemValues } = operation
  const limits = { fullDisk: diskAlarm.full, heapRoom, memoryBudget, output: memoryBudget.output, stalls }
  return {
    ...limits,
    events,
    systemTopics,
    systemValues,
    slowSubscriptions: operation.slowSubscriptions,
    spans: operation.telemetry?.spans,
  }
}

const statsOf = ({ connected, offline }: SessionCounts, { subscriptions, sharedGroups }: BrokerGauges, meta: MetaClient): ExtraStats => ({
  connected,
  sessions: () => connected() + offline(),
  subscriptions,
  sharedGroups,
  retained: () => meta.retainedCount(),
  retainedBytes: () => meta.retainedBytes(),
})

/** Takes getters, because the gauges are registered before the services that they read exist. */
const gaugesOf = (sessions: SessionCounts, messaging: () => Messaging, operation: () => Operation): BrokerGauges => ({
  sessions: sessions.connected,
  subscriptions: () => messaging().table.size + messaging().shares.memberCount,
  sharedGroups: () => messaging().shares.size,
  delayed: () => messaging().delayed.count,
  diskAlarm: () => Number(operation().diskAlarm.raised),
  memoryAlarm: () => Number(operation().memoryAlarm.raised),
  queuedBytes: () => operation().memoryBudget.output.queuedBytes,
  banned: () => operation().flapping.banned,
})
