// SPDX-License-Identifier: Apache-2.0
// The current traffic rate of one connection, computed on demand from periodic snapshots of its totals. Adds no work per message.
import type { ClientTraffic, ConnectedClient } from '#contract/client/directory/client-directory'

const NO_TRAFFIC: ClientTraffic = Object.freeze({ messages: 0, bytes: 0 })
/** Keeps a new connection's first packets from showing as a huge rate. */
const WINDOW_MS_MIN = 1_000

export class TrafficRate {
  /** The last two snapshots. Rates are measured from the older one, so that the window is never short. */
  #beforeMs: number
  #sentBefore = NO_TRAFFIC
  #receivedBefore = NO_TRAFFIC
  #lastMs: number
  #sentLast = NO_TRAFFIC
  #receivedLast = NO_TRAFFIC

  /** `nowMs`: monotonic, whole milliseconds. Nothing has been sent or received yet. */
  constructor(nowMs: number) {
    this.#beforeMs = nowMs
    this.#lastMs = nowMs
  }

  snapshot(nowMs: number, sent: ClientTraffic, received: ClientTraffic): void {
    this.#beforeMs = this.#lastMs
    this.#sentBefore = this.#sentLast
    this.#receivedBefore = this.#receivedLast
    this.#lastMs = nowMs
    // An idle client's snapshots share one object.
    if (sent.bytes !== this.#sentLast.bytes) this.#sentLast = sent
    if (received.bytes !== this.#receivedLast.bytes) this.#receivedLast = received
  }

  ratesAt(nowMs: number, sent: ClientTraffic, received: ClientTraffic): ConnectedClient['rates'] {
    const seconds = Math.max(nowMs - this.#beforeMs, WINDOW_MS_MIN) / 1000
    return { sent: perSecond(this.#sentBefore, sent, seconds), received: perSecond(this.#receivedBefore, received, seconds) }
  }
}

const perSecond = (before: ClientTraffic, now: ClientTraffic, seconds: number): ClientTraffic => ({
  messages: (now.messages - before.messages) / seconds,
  bytes: (now.bytes - before.bytes) / seconds,
})
