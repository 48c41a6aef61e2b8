// SPDX-License-Identifier: Apache-2.0
// Counts messages by QoS, and their payload bytes, in one direction. Costs two additions per message.
import type { Metrics } from '#base/port/metrics'

export class MessageTally {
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
