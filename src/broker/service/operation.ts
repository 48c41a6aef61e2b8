// SPDX-License-Identifier: Apache-2.0
// Wires a broker's monitoring of its clients: events, $SYS, slow subscriptions and flapping.
import type { Alarm, Alarms } from '#base/alarms'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import { type Publisher, type ShardStore, SystemPublisher } from '#messaging'
import type { BrokerMetrics } from '../metric/broker-metrics.ts'
import { SlowSubscriptions } from '../metric/slow-subscriptions.ts'
import { Flapping } from '../security/flapping.ts'
import { BrokerEvents } from '../system/events.ts'
import { SystemTopics } from '../system/sys-topics.ts'
import { type SystemStats, SystemValues } from '../system/system-values.ts'

/** Statistics that do not come from metrics. */
export type ExtraStats = Pick<
  SystemStats,
  'connected' | 'sessions' | 'subscriptions' | 'sharedGroups' | 'retained' | 'retainedBytes' | 'heapBytes'
>

export interface OperationParts {
  readonly publisher: Publisher
  readonly store: ShardStore
  readonly metrics: BrokerMetrics
  readonly alarms: Alarms
}

export class Operation {
  readonly events: BrokerEvents
  readonly systemValues: SystemValues
  readonly systemTopics: SystemTopics
  readonly slowSubscriptions: SlowSubscriptions
  readonly flapping: Flapping

  /** `isWatched`: whether anyone may have subscribed below $SYS. */
  constructor(
    { clock, metrics: instruments }: Pick<Ports, 'clock' | 'metrics'>,
    { nodeId, mqtt, security }: Config,
    { publisher, store, metrics, alarms }: OperationParts,
    figures: ExtraStats,
    isWatched: () => boolean,
  ) {
    const system = new SystemPublisher(publisher, store)
    this.events = new BrokerEvents(clock, system, nodeId, metrics.eventsSuppressed, mqtt.events)
    alarms.watch((alarm) => tellAlarm(this.events, alarm))
    this.slowSubscriptions = new SlowSubscriptions(clock, instruments, mqtt.slowSubscriptions)
    this.systemValues = new SystemValues(clock, nodeId, figuresOf(metrics, figures, this.slowSubscriptions), alarms)
    this.systemTopics = new SystemTopics(clock, system, isWatched, () => this.systemValues.list(), mqtt.sysInterval)
    this.flapping = new Flapping(clock, security.flapping)
  }

  start(): void {
    this.systemValues.start()
    this.systemTopics.start()
  }

  stop(): void {
    this.systemValues.stop()
    this.systemTopics.stop()
  }

  reload({ mqtt, security }: Config): void {
    this.events.settings = mqtt.events
    this.systemTopics.setInterval(mqtt.sysInterval)
    this.slowSubscriptions.settings = mqtt.slowSubscriptions
    this.flapping.settings = security.flapping
  }
}

const tellAlarm = (events: BrokerEvents, { name, severity, message, clearedMs }: Alarm): void =>
  events.emit(clearedMs === undefined ? 'alarmRaised' : 'alarmCleared', '', { alarm: name, severity, message })

const figuresOf = (metrics: BrokerMetrics, others: ExtraStats, slow: SlowSubscriptions): SystemStats => ({
  ...others,
  slowSubscriptions: () => slow.list(),
  messagesReceived: () => metrics.messagesReceived.count,
  messagesSent: () => metrics.messagesSent.count,
  messagesDropped: () =>
    metrics.droppedQueueFull.count +
    metrics.droppedTooLarge.count +
    metrics.droppedRetention.count +
    metrics.droppedExpired.count +
    metrics.droppedDenied.count +
    metrics.droppedOfflineAge.count +
    metrics.droppedOfflineCount.count,
  bytesReceived: () => metrics.bytesReceived.count,
  bytesSent: () => metrics.bytesSent.count,
  payloadBytesReceived: () => metrics.messagesReceived.payloadBytes,
  payloadBytesSent: () => metrics.messagesSent.payloadBytes,
  connections: () => metrics.connectionsAccepted.count,
  sockets: () => metrics.connectionsAccepted.count + metrics.connectionsRefused.count,
  sessionsExpired: () => metrics.sessionsExpired.count,
  latencies: () => ({ acknowledged: metrics.answered.recent.counts(), delivered: slow.recent.counts() }),
})
