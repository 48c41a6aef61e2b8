// SPDX-License-Identifier: Apache-2.0
// Puts together what the connections of all protocols share. Names every part and decides nothing.
import type { Alarms } from '#base/alarms'
import type { Config } from '#base/config/schema'
import { LoopShare } from '#base/pace/loop-share'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { MessageProperties } from '#contract/client/message-client'
import type { MetaClient } from '#contract/client/meta-client'
import type { ShareClient } from '#contract/client/share-client'
import type { BrokerIdentity } from '#contract/record/session'
import { composeMessaging, type Messaging, type MessagingHost, type MessagingSettings, type Shard, type ShardStore } from '#messaging'
import type { DiskAlarm } from './alarm/disk-alarm.ts'
import type { HeapRoom } from './alarm/heap-room.ts'
import type { MemoryAlarm } from './alarm/memory-alarm.ts'
import { type BrokerGauges, type BrokerMetrics, createBrokerMetrics } from './metric/broker-metrics.ts'
import { RefusalLog } from './metric/refusal-log.ts'
import { createSecurityMetrics } from './metric/security-metrics.ts'
import type { SlowSubscriptions } from './metric/slow-subscriptions.ts'
import { Backpressure } from './network/backpressure.ts'
import { ConnectedClients } from './network/connected-clients.ts'
import { DeadlineWheel } from './network/deadline-wheel.ts'
import { FlushQueue } from './network/flush-queue.ts'
import type { OutputBudget } from './network/output-budget.ts'
import type { WriteStalls } from './network/write-stall.ts'
import { SchemaGuards } from './schema/schema-guards.ts'
import { SchemaRegistry } from './schema/schema-registry.ts'
import type { Flapping } from './security/flapping.ts'
import { Security, securitySettings } from './security/security.ts'
import { Operation, type OtherFigures } from './service/operation.ts'
import type { BrokerEvents } from './system/events.ts'
import type { SystemTopics } from './system/sys-topics.ts'
import type { SystemValues } from './system/system-values.ts'
import type { MessageSpans } from './telemetry/message-spans.ts'
import { PacketTraces } from './trace/packet-traces.ts'

/** One for each node, whatever its clients speak. */
export interface SharedParts extends Messaging {
  readonly clock: Clock
  readonly logger: Logger
  readonly meta: MetaClient
  /** This life of the node. */
  readonly identity: () => BrokerIdentity
  /** Every refusal of something a client asked for is told here, beside the code that the client gets. */
  readonly refusals: RefusalLog
  readonly metrics: BrokerMetrics
  readonly security: Security
  readonly schemas: SchemaRegistry
  readonly guards: SchemaGuards
  /** For what thousands of clients may want at one moment: to connect, to subscribe, to leave. */
  readonly changes: LoopShare
  readonly clients: ConnectedClients
  readonly flushQueue: FlushQueue
  readonly deadlines: DeadlineWheel
  readonly backpressure: Backpressure
  readonly traces: PacketTraces
  /** Undefined while messages are not traced. */
  readonly spans: MessageSpans | undefined
  readonly diskAlarm: DiskAlarm
  readonly memoryAlarm: MemoryAlarm
  readonly heapRoom: HeapRoom
  readonly output: OutputBudget
  readonly slowSubscriptions: SlowSubscriptions
  readonly stalls: WriteStalls
  readonly flapping: Flapping
  readonly events: BrokerEvents
  readonly systemTopics: SystemTopics
  readonly systemValues: SystemValues
}

/** What is asked of those who speak with the clients, once all parts are there. */
export interface SharedAnswers {
  /** Of the node. */
  readonly alarms: Alarms
  readonly identity: () => BrokerIdentity
  readonly tables: ClusterTables
  readonly encodeProperties: (properties: MessageProperties) => Buffer
  readonly sequences: MessagingHost['sequences']
  readonly delayedWatch: MessagingHost['delayedWatch']
  readonly side?: MessagingHost['side']
  /** In force now. */
  readonly settings: () => MessagingSettings
  /** Connections that are open. */
  connections(): number
  /** Sessions whose client is connected, and those that wait for theirs. */
  connected(): number
  away(): number
}

/** `operation` is to be started, stopped and reloaded with the broker. */
export function composeShared(
  ports: Ports,
  config: Config,
  meta: MetaClient,
  store: ShardStore & ShareClient,
  answers: SharedAnswers,
): { readonly shared: SharedParts; readonly operation: Operation } {
  const { clock } = ports
  const { alarms } = answers
  const logger = ports.logger.scope('broker')
  const refusals = new RefusalLog(clock, logger)
  const security = new Security(ports, createSecurityMetrics(ports.metrics), securitySettings(config), refusals)
  const gauges = gaugesOf(
    answers,
    () => messaging,
    () => operation,
  )
  const metrics = createBrokerMetrics(clock, ports.metrics, gauges)
  const flushQueue = new FlushQueue(clock)
  const schemas = new SchemaRegistry(answers.tables, clock)
  const shard = (topic: string): Shard => messaging.router.shard(topic)
  const guards = new SchemaGuards(schemas, { refusals, metrics: ports.metrics, shard, encode: answers.encodeProperties })
  const messaging = composeMessaging(ports, config, meta, store, {
    ...answers,
    logger,
    metrics,
    events: {
      isOn: (kind) => operation.events.isOn(kind),
      tell: (kind, clientId, fields) => operation.events.tell(kind, clientId, fields),
    },
    mayPublishDelayed: (message) => security.mayPublishLater('delayed', message),
    guardOf: guards.guardOf,
    flush: () => flushQueue.flush(),
  })
  const { publisher, delayed, table, fanOut, shares } = messaging
  const isWatched = (): boolean => table.hasBranch('$SYS') || shares.size > 0
  const operation = new Operation(ports, logger, config, { publisher, store, metrics, alarms }, figuresOf(answers, gauges, meta), isWatched)
  refusals.listener = operation.events
  const { diskAlarm, memoryAlarm, heapRoom, output, slowSubscriptions, stalls, flapping, events, systemTopics, systemValues } = operation
  const shared: SharedParts = {
    ...messaging,
    clock,
    logger,
    meta,
    identity: answers.identity,
    refusals,
    metrics,
    security,
    schemas,
    guards,
    changes: new LoopShare(clock),
    clients: new ConnectedClients(clock),
    flushQueue,
    deadlines: new DeadlineWheel(clock),
    backpressure: new Backpressure(clock, () => publisher.pendingBytes + delayed.pendingBytes, fanOut),
    traces: new PacketTraces(clock),
    spans: operation.telemetry?.spans,
    diskAlarm,
    memoryAlarm,
    heapRoom,
    output,
    slowSubscriptions,
    stalls,
    flapping,
    events,
    systemTopics,
    systemValues,
  }
  return { shared, operation }
}

const figuresOf = ({ connected, away }: SharedAnswers, { subscriptions, sharedGroups }: BrokerGauges, meta: MetaClient): OtherFigures => ({
  connected,
  sessions: () => connected() + away(),
  subscriptions,
  sharedGroups,
  retained: () => meta.retainedCount(),
  retainedBytes: () => meta.retainedBytes(),
})

/** Read when metrics are asked for, when all parts are there. */
const gaugesOf = (answers: SharedAnswers, messaging: () => Messaging, operation: () => Operation): BrokerGauges => ({
  connections: answers.connections,
  sessions: answers.connected,
  subscriptions: () => messaging().table.size + messaging().shares.memberCount,
  sharedGroups: () => messaging().shares.size,
  delayed: () => messaging().delayed.count,
  diskAlarm: () => Number(operation().diskAlarm.raised),
  memoryAlarm: () => Number(operation().memoryAlarm.raised),
  queuedBytes: () => operation().output.queuedBytes,
  banned: () => operation().flapping.banned,
})
