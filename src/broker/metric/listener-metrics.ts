// SPDX-License-Identifier: Apache-2.0
// Declares the metrics of one listener, labelled with its configured name.
import type { Counter, Metrics } from '#base/port/metrics'

export interface ListenerMetrics {
  readonly messages: Counter
  readonly bytes: Counter
  readonly bytesSent: Counter
  readonly limited: Counter
}

/** `connections` returns the number of open connections. */
export function createListenerMetrics(metrics: Metrics, listener: string, connections: () => number): ListenerMetrics {
  metrics.gauge('robustmq_listener_connections', 'Open client connections, by listener.', connections, { listener })
  return Object.freeze({
    messages: metrics.counter('robustmq_listener_messages_received_total', 'PUBLISH packets of accepted clients, by listener.', {
      listener,
    }),
    bytes: metrics.counter('robustmq_listener_bytes_received_total', 'Bytes of accepted clients, by listener.', { listener }),
    bytesSent: metrics.counter('robustmq_listener_bytes_sent_total', 'Bytes sent to clients, by listener.', { listener }),
    limited: metrics.counter('robustmq_listener_limited_total', 'Times that a listener rate limit throttled a client.', { listener }),
  })
}
