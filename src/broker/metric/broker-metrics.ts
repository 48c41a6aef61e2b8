// SPDX-License-Identifier: Apache-2.0
// Declares the broker's message, session and connection metrics.
import type { Clock } from '#base/port/clock'
import type { Counter, Metrics } from '#base/port/metrics'
import { createOperationMetrics, type OperationGauges, type OperationMetrics } from './operation-metrics.ts'
import { ProtocolTraffic } from './protocol-traffic.ts'
import { RecentLatency } from './recent-latency.ts'

export interface BrokerMetrics extends OperationMetrics {
  /** Covers every entry point. The other message and session metrics count MQTT only. */
  readonly traffic: ProtocolTraffic
  readonly connectionsAccepted: Tally
  readonly connectionsRefused: Tally
  readonly sessionsExpired: Tally
  readonly messagesReceived: MessageTally
  readonly messagesSent: MessageTally
  /** From the arrival of a QoS 1 or 2 message to the end of the event-loop turn that acknowledges it. */
  readonly answered: LatencyMeter
  /** All bytes from clients, including malformed input but excluding transport overhead. */
  readonly bytesReceived: Tally
  readonly bytesSent: Tally
  readonly droppedQueueFull: Tally
  readonly droppedTooLarge: Tally
  readonly droppedRetention: Tally
  readonly droppedExpired: Tally
  readonly droppedOfflineAge: Tally
  readonly droppedOfflineCount: Tally
  readonly droppedSessionMoved: Tally
  readonly droppedDenied: Tally
  /** Messages that were not retained, by the limit exceeded. */
  readonly unretained: { readonly payload: Counter; readonly messages: Counter; readonly bytes: Counter }
  readonly malformedPackets: Counter
  readonly takeovers: Counter
}

/** Records that `count` messages had the given latency. */
export interface LatencyMeter {
  readonly recent: RecentLatency
  observe(delayMs: number, count: number): void
}

export interface BrokerGauges extends OperationGauges {
  sessions(): number
  subscriptions(): number
  sharedGroups(): number
  delayed(): number
}

export function createBrokerMetrics(clock: Clock, metrics: Metrics, gauges: BrokerGauges): BrokerMetrics {
  const tally = (name: string, help: string): Tally => new Tally(metrics.counter(name, help))
  const dropped = (reason: string): Tally =>
    new Tally(
      metrics.counter(
        'robustmq_messages_dropped_total',
        'Messages not delivered to a subscriber, by reason. The "retention" count is an upper bound.',
        { reason },
      ),
    )
  metrics.gauge('robustmq_sessions_connected', 'Sessions whose client is connected.', gauges.sessions)
  metrics.gauge('robustmq_delayed_messages', 'Delayed messages awaiting publication.', gauges.delayed)
  metrics.gauge('robustmq_subscriptions', 'Subscriptions of connected sessions.', gauges.subscriptions)
  metrics.gauge('robustmq_shared_groups', 'Shared subscriptions.', gauges.sharedGroups)
  const unretained = (limit: string): Counter =>
    metrics.counter('robustmq_retained_refused_total', 'Messages that were not retained, by the limit that they would have exceeded.', {
      limit,
    })
  return Object.freeze({
    ...createOperationMetrics(metrics, gauges),
    traffic: new ProtocolTraffic(metrics),
    connectionsAccepted: tally('robustmq_connections_accepted_total', 'Connections that completed the handshake.'),
    connectionsRefused: tally('robustmq_connections_refused_total', 'Connections that were refused or never completed the handshake.'),
    sessionsExpired: tally('robustmq_sessions_expired_total', 'Offline sessions that expired.'),
    messagesReceived: new MessageTally(metrics, 'received', 'PUBLISH packets accepted from clients.'),
    messagesSent: new MessageTally(metrics, 'sent', 'PUBLISH packets sent to clients.'),
    answered: ackLatencyMeter(clock, metrics),
    bytesReceived: tally('robustmq_bytes_received_total', 'Bytes received from clients.'),
    bytesSent: tally('robustmq_bytes_sent_total', 'Bytes sent to clients.'),
    droppedQueueFull: dropped('queue_full'),
    droppedTooLarge: dropped('too_large'),
    droppedRetention: dropped('retention'),
    droppedExpired: dropped('expired'),
    droppedOfflineAge: dropped('offline_age'),
    droppedOfflineCount: dropped('offline_count'),
    droppedSessionMoved: dropped('session_moved'),
    droppedDenied: dropped('denied'),
    unretained: { payload: unretained('payload'), messages: unretained('messages'), bytes: unretained('bytes') },
    malformedPackets: metrics.counter(
      'robustmq_malformed_packets_total',
      'Connections closed because of a packet that breaks the protocol.',
    ),
    takeovers: metrics.counter('robustmq_session_takeovers_total', 'Connections closed because their client connected again.'),
  })
}

const BUCKETS_SECONDS = Object.freeze([0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10])

function ackLatencyMeter(clock: Clock, metrics: Metrics): LatencyMeter {
  const histogram = metrics.histogram(
    'robustmq_acknowledgement_seconds',
    'Time from the arrival of a message of QoS 1 or 2 until it is stored and can be acknowledged to its publisher.',
    BUCKETS_SECONDS,
  )
  const recent = new RecentLatency(clock)
  return {
    recent,
    observe: (delayMs, count) => {
      histogram.observe(delayMs / 1000, count)
      recent.observe(delayMs, count)
    },
  }
}

/** Counts messages by QoS, and their payload bytes, in one direction. Costs two additions per message. */
class MessageTally {
  readonly #byQos = [0, 0, 0]
  #payloadBytes = 0

  /** `direction` is part of the metric names, and `help` describes the message count. */
  constructor(metrics: Metrics, direction: 'received' | 'sent', help: string) {
    metrics.gauge(`robustmq_messages_${direction}_total`, help, () => this.count)
    for (const qos of this.#byQos.keys())
      metrics.gauge(`robustmq_qos_messages_${direction}_total`, `${help} By QoS.`, () => this.#byQos[qos] ?? 0, {
        qos: String(qos),
      })
    metrics.gauge(`robustmq_payload_bytes_${direction}_total`, `Bytes in the payloads of messages ${direction}.`, () => this.#payloadBytes)
  }

  /** Since the process started. */
  get count(): number {
    return this.#byQos.reduce((sum, count) => sum + count)
  }

  get payloadBytes(): number {
    return this.#payloadBytes
  }

  add(qos: number, payloadBytes: number): void {
    this.#byQos[qos] = (this.#byQos[qos] as number) + 1
    this.#payloadBytes += payloadBytes
  }
}

/** A counter that can be read back. The instruments of the Metrics port are write-only. */
class Tally implements Counter {
  readonly #counter: Counter
  #count = 0

  constructor(counter: Counter) {
    this.#counter = counter
  }

  /** Since the process started. */
  get count(): number {
    return this.#count
  }

  add(count: number): void {
    this.#count += count
    this.#counter.add(count)
  }
}
