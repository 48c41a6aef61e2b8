// SPDX-License-Identifier: Apache-2.0
// Declares the metrics for disconnects, limits and alarms.
import type { Counter, Metrics } from '#base/port/metrics'

/** Why a connection with a session ended. 'lost': closed without a DISCONNECT. 'limit': the client exceeded a limit. */
export const DISCONNECT_CAUSES = Object.freeze([
  'client',
  'lost',
  'keep_alive',
  'taken_over',
  'shutdown',
  'protocol',
  'denied',
  'limit',
  'stalled',
  'failure',
] as const)

export type DisconnectCause = (typeof DISCONNECT_CAUSES)[number]

/** The limits that throttle or reject a client. */
export const LIMITS = Object.freeze([
  'message_rate',
  'byte_rate',
  'payload_bytes',
  'listener_rate',
  'connect_rate',
  'connections_per_ip',
  'subscribe_filters',
  'subscriptions_total',
  'shared_groups',
  'flapping',
  'disk_free',
  'memory_high',
  'heap',
  'unread_input',
] as const)

export type Limit = (typeof LIMITS)[number]

export interface OperationMetrics {
  readonly disconnects: Readonly<Record<DisconnectCause, Counter>>
  readonly limits: Readonly<Record<Limit, Counter>>
  readonly eventsSuppressed: Counter
}

export interface OperationGauges {
  /** 1 while publishers are paused because the disk is nearly full. */
  diskAlarm(): number
  /** 1 while publishers are paused because memory is low. */
  memoryAlarm(): number
  /** The size of all socket write queues. */
  queuedBytes(): number
  banned(): number
}

export function createOperationMetrics(metrics: Metrics, gauges: OperationGauges): OperationMetrics {
  const disconnect = (cause: DisconnectCause): Counter =>
    metrics.counter('robustmq_disconnects_total', 'Connections of accepted clients that ended, by cause.', { cause })
  const limit = (name: Limit): Counter =>
    metrics.counter('robustmq_limits_reached_total', 'Times that a limit throttled or rejected a client.', { limit: name })
  metrics.gauge('robustmq_disk_alarm', 'Whether publishers are paused because the disk is nearly full: 1 or 0.', gauges.diskAlarm)
  metrics.gauge('robustmq_memory_alarm', 'Whether publishers are paused because memory is nearly used up: 1 or 0.', gauges.memoryAlarm)
  metrics.gauge('robustmq_write_queue_bytes', 'Bytes queued for writing to client sockets.', gauges.queuedBytes)
  metrics.gauge('robustmq_banned_clients', 'Client ids and addresses that are banned for connecting too often.', gauges.banned)
  return Object.freeze({
    disconnects: instruments(DISCONNECT_CAUSES, disconnect),
    limits: instruments(LIMITS, limit),
    eventsSuppressed: metrics.counter(
      'robustmq_events_suppressed_total',
      'Events that were not published because of mqtt.events.rate_max.',
    ),
  })
}

const instruments = <const N extends string>(names: readonly N[], create: (name: N) => Counter): Readonly<Record<N, Counter>> =>
  Object.freeze(Object.fromEntries(names.map((name) => [name, create(name)]))) as Readonly<Record<N, Counter>>
