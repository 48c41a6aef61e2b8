// SPDX-License-Identifier: Apache-2.0
// Metrics of the connections between nodes.
import type { Counter, Metrics } from '#base/port/metrics'
import { REFUSAL_REASONS, type RefusalReason } from './trust/peer-registry.ts'

export class GrpcMetrics {
  /** Outgoing connection attempts, by outcome. */
  readonly connected: Counter
  readonly failed: Counter
  /** Incoming connections that were authenticated. */
  readonly admitted: Counter
  /** Incoming calls, including streams. */
  readonly calls: Counter
  readonly failures: Counter
  /** Incoming streams that use a dedicated socket. */
  readonly sockets: Counter
  /** Open incoming Raft streams. */
  streams = 0
  readonly #metrics: Metrics
  readonly #refused: ReadonlyMap<unknown, Counter>

  constructor(metrics: Metrics) {
    const connections = (outcome: string): Counter =>
      metrics.counter('robustmq_grpc_connections_total', 'Attempts to connect to another node, by outcome.', { outcome })
    this.#metrics = metrics
    this.connected = connections('made')
    this.failed = connections('failed')
    this.admitted = metrics.counter('robustmq_grpc_admitted_total', 'Authenticated connections from nodes and operators.')
    this.calls = metrics.counter('robustmq_grpc_calls_total', 'Calls from nodes and operators, including streams.')
    this.failures = metrics.counter('robustmq_grpc_call_failures_total', 'Failed calls from nodes and operators.')
    this.sockets = metrics.counter('robustmq_grpc_socket_streams_total', 'Streams from other nodes that used a dedicated socket.')
    this.#refused = new Map(
      REFUSAL_REASONS.map((reason) => [
        reason,
        metrics.counter('robustmq_grpc_refused_total', 'Refused incoming connections, by reason.', { reason }),
      ]),
    )
    metrics.gauge('robustmq_grpc_frame_streams', 'Open Raft streams from other nodes.', () => this.streams)
  }

  /** `lowest` returns 0 while no peer is connected. */
  declareProtocol(lowest: () => number): void {
    const help = 'Lowest protocol version negotiated with a peer; 0 without peers.'
    this.#metrics.gauge('robustmq_grpc_protocol', help, lowest)
  }

  refused(reason: RefusalReason | undefined): void {
    this.#refused.get(reason)?.add(1)
  }
}
