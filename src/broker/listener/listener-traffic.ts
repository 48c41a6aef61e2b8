// SPDX-License-Identifier: Apache-2.0
// Counts the traffic of one listener, and enforces the inbound rate limits that its connections share.
import type { Clock } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import { RateLimit } from '#base/rate-limit'

export interface TrafficRates {
  /** Per second; 0 means unlimited. */
  readonly maxMessageRate: number
  readonly maxByteRate: number
}

export interface TrafficMeters {
  readonly messages: Counter
  readonly bytes: Counter
  readonly bytesSent: Counter
  /** How often a connection was throttled. */
  readonly limited: Counter
}

export class ListenerTraffic {
  readonly #rates: TrafficRates
  readonly #meters: TrafficMeters
  readonly #messages: RateLimit
  readonly #bytes: RateLimit

  constructor(clock: Clock, rates: TrafficRates, meters: TrafficMeters) {
    this.#rates = rates
    this.#meters = meters
    this.#messages = new RateLimit(clock)
    this.#bytes = new RateLimit(clock)
  }

  sent(bytes: number): void {
    this.#meters.bytesSent.add(bytes)
  }

  /** Accounts for input. Returns how long the connection must pause reading, in ms. */
  take(messages: number, bytes: number): number {
    const { maxMessageRate, maxByteRate } = this.#rates
    this.#meters.messages.add(messages)
    this.#meters.bytes.add(bytes)
    const messagesMs = messages === 0 ? 0 : this.#messages.take(messages, maxMessageRate)
    const waitMs = Math.max(messagesMs, this.#bytes.take(bytes, maxByteRate))
    if (waitMs > 0) this.#meters.limited.add(1)
    return waitMs
  }
}
