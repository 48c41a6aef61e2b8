// SPDX-License-Identifier: Apache-2.0
// Counts messages and their bytes per entry point: each protocol, 'http' (ingest and admin publishes) and 'connector'.
import type { Metrics } from '#base/port/metrics'
import type { TrafficSplit } from '#contract/http/traffic'

/** The totals of one entry point since the process started. Costs two additions per call. */
export class EntryPointTraffic {
  messagesIn = 0
  bytesIn = 0
  messagesOut = 0
  bytesOut = 0

  received(messages: number, bytes: number): void {
    this.messagesIn += messages
    this.bytesIn += bytes
  }

  sent(messages: number, bytes: number): void {
    this.messagesOut += messages
    this.bytesOut += bytes
  }
}

export class ProtocolTraffic {
  readonly #metrics: Metrics
  readonly #byEntryPoint = new Map<string, EntryPointTraffic>()

  constructor(metrics: Metrics) {
    this.#metrics = metrics
  }

  /** The current totals of the open protocols, and of the other entry points that were used. */
  split(connections: { count(protocol: string): number }): TrafficSplit {
    return Object.fromEntries([...this.#byEntryPoint].map(([name, totals]) => [name, { connections: connections.count(name), ...totals }]))
  }

  /** Always returns the same object for an entry point. The first call declares its Prometheus series. */
  of(entryPoint: string): EntryPointTraffic {
    const known = this.#byEntryPoint.get(entryPoint)
    if (known !== undefined) return known
    const traffic = new EntryPointTraffic()
    this.#byEntryPoint.set(entryPoint, traffic)
    const declare = (name: string, what: string, read: () => number): void =>
      this.#metrics.gauge(name, `${what}, by protocol or other entry point.`, read, { protocol: entryPoint })
    declare('robustmq_protocol_messages_received_total', 'Messages received', () => traffic.messagesIn)
    declare('robustmq_protocol_bytes_received_total', 'Bytes received from publishers', () => traffic.bytesIn)
    declare('robustmq_protocol_messages_sent_total', 'Messages sent', () => traffic.messagesOut)
    declare('robustmq_protocol_bytes_sent_total', 'Bytes sent to consumers', () => traffic.bytesOut)
    return traffic
  }
}
