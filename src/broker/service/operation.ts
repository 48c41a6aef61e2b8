// SPDX-License-Identifier: Apache-2.0
// Wires the broker's monitoring and overload protection: alarms, events, $SYS and telemetry.
import type { Alarm, Alarms } from '#base/alarms'
import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import type { Memory } from '#base/port/memory'
import type { Ports } from '#base/port/ports'
import { type Publisher, type ShardStore, SystemPublisher } from '#messaging'
import { DiskAlarm } from '../alarm/disk-alarm.ts'
import { HeapBudget } from '../alarm/heap-budget.ts'
import { MemoryAlarm } from '../alarm/memory-alarm.ts'
import type { BrokerMetrics } from '../metric/broker-metrics.ts'
import { SlowSubscriptions } from '../metric/slow-subscriptions.ts'
import { MemoryBudget } from '../network/memory-budget.ts'
import { WriteStalls } from '../network/write-stall.ts'
import { Flapping } from '../security/flapping.ts'
import { BrokerEvents } from '../system/events.ts'
import { SystemTopics } from '../system/sys-topics.ts'
import { type SystemStats, SystemValues } from '../system/system-values.ts'
import { MessageSpans } from '../telemetry/message-spans.ts'
import { SpanExporter } from '../telemetry/span-exporter.ts'

/** Statistics that do not come from metrics. */
export type ExtraStats = Pick<SystemStats, 'connected' | 'sessions' | 'subscriptions' | 'sharedGroups' | 'retained' | 'retainedBytes'>

export interface OperationParts {
  readonly publisher: Publisher
  readonly store: ShardStore
  readonly metrics: BrokerMetrics
  readonly alarms: Alarms
}

interface Telemetry {
  readonly spans: MessageSpans
  readonly exporter: SpanExporter
}

export class Operation {
  readonly events: BrokerEvents
  readonly systemValues: SystemValues
  readonly systemTopics: SystemTopics
  readonly diskAlarm: DiskAlarm
  readonly memoryAlarm: MemoryAlarm
  readonly heapBudget: HeapBudget
  readonly memoryBudget: MemoryBudget
  readonly slowSubscriptions: SlowSubscriptions
  readonly stalls: WriteStalls
  readonly flapping: Flapping
  /** Undefined while messages are not traced. */
  readonly telemetry: Telemetry | undefined
  #writeStallTimeoutMs: number

  /** `isWatched`: whether anyone may have subscribed below $SYS. */
  constructor(
    ports: Pick<Ports, 'clock' | 'disk' | 'http' | 'kv' | 'memory' | 'metrics' | 'random'>,
    logger: Logger,
    config: Config,
    { publisher, store, metrics, alarms }: OperationParts,
    figures: ExtraStats,
    isWatched: () => boolean,
  ) {
    const { clock, disk, memory, metrics: instruments } = ports
    const { nodeId, mqtt, limits, security } = config
    this.telemetry = openTelemetry(ports, logger, config)
    const system = new SystemPublisher(publisher, store)
    this.events = new BrokerEvents(clock, system, nodeId, metrics.eventsSuppressed, mqtt.events)
    alarms.watch((alarm) => tellAlarm(this.events, alarm))
    this.slowSubscriptions = new SlowSubscriptions(clock, instruments, mqtt.slowSubscriptions)
    this.systemValues = new SystemValues(clock, nodeId, figuresOf(metrics, figures, memory, this.slowSubscriptions), alarms)
    this.systemTopics = new SystemTopics(clock, system, isWatched, this.systemValues.list(), mqtt.sysInterval)
    const hasCopies = config.metaAddrs.length > 1 && config.roles.includes('engine')
    this.diskAlarm = new DiskAlarm(clock, disk, logger, alarms, limits.diskFreeMin, hasCopies, () => ports.kv.tableBytes?.() ?? 0)
    this.heapBudget = new HeapBudget(clock, memory)
    const queuedBytes = (): number => this.memoryBudget.output.queuedBytes
    this.memoryAlarm = new MemoryAlarm(clock, memory, this.heapBudget, logger, alarms, limits.memoryHigh, queuedBytes)
    this.memoryBudget = new MemoryBudget(clock, () => this.memoryAlarm.budgetBytes, mqtt.writeQueueTotal)
    this.#writeStallTimeoutMs = mqtt.writeStallTimeout
    this.stalls = new WriteStalls(clock, () => this.#writeStallTimeoutMs)
    this.flapping = new Flapping(clock, security.flapping)
  }

  async start(): Promise<void> {
    await this.diskAlarm.start()
    this.memoryAlarm.start()
    this.systemValues.start()
    this.systemTopics.start()
  }

  stop(): void {
    this.diskAlarm.stop()
    this.memoryAlarm.stop()
    this.systemValues.stop()
    this.systemTopics.stop()
    this.stalls.stop()
    this.memoryBudget.stop()
  }

  reload(config: Config): void {
    const { mqtt, limits, security } = config
    this.events.settings = mqtt.events
    this.systemTopics.setInterval(mqtt.sysInterval)
    this.diskAlarm.freeMinBytes = limits.diskFreeMin
    this.memoryAlarm.highBytes = limits.memoryHigh
    this.memoryBudget.setOutputLimit(mqtt.writeQueueTotal)
    this.slowSubscriptions.settings = mqtt.slowSubscriptions
    this.#writeStallTimeoutMs = mqtt.writeStallTimeout
    this.flapping.settings = security.flapping
  }
}

function openTelemetry(
  { clock, http, metrics, random }: Pick<Ports, 'clock' | 'http' | 'metrics' | 'random'>,
  logger: Logger,
  { clusterName, nodeId, tracing }: Config,
): Telemetry | undefined {
  if (tracing.endpoint === '' || http === undefined) return undefined
  const exporter = new SpanExporter({ clock, http, metrics }, logger, tracing.endpoint, { cluster: clusterName, node: nodeId })
  return { exporter, spans: new MessageSpans(clock, random.stream('traces'), exporter, tracing) }
}

const tellAlarm = (events: BrokerEvents, { name, severity, message, clearedMs }: Alarm): void =>
  events.emit(clearedMs === undefined ? 'alarmRaised' : 'alarmCleared', '', { alarm: name, severity, message })

const figuresOf = (metrics: BrokerMetrics, others: ExtraStats, memory: Memory, slow: SlowSubscriptions): SystemStats => ({
  ...others,
  slowSubscriptions: () => slow.list(),
  messagesReceived: () => metrics.messagesReceived.count,
  messagesSent: () => metrics.messagesSent.count,
  messagesDropped: () =>
    metrics.droppedQueueFull.count +
    metrics.droppedTooLarge.count +
    metrics.droppedRetention.count +
    metrics.droppedExpired.count +
    metrics.droppedOfflineAge.count +
    metrics.droppedOfflineCount.count,
  bytesReceived: () => metrics.bytesReceived.count,
  bytesSent: () => metrics.bytesSent.count,
  payloadBytesReceived: () => metrics.messagesReceived.payloadBytes,
  payloadBytesSent: () => metrics.messagesSent.payloadBytes,
  connections: () => metrics.connectionsAccepted.count,
  sockets: () => metrics.connectionsAccepted.count + metrics.connectionsRefused.count,
  sessionsExpired: () => metrics.sessionsExpired.count,
  heapBytes: () => memory.usedBytes(),
  latencies: () => ({ acknowledged: metrics.answered.recent.counts(), delivered: slow.recent.counts() }),
})
