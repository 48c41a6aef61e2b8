// SPDX-License-Identifier: Apache-2.0
// How much goes over one connection now. Its totals are noted from time to time, and compared with those of the moment when somebody asks: nothing is
// counted for it.
import type { ClientTraffic, ConnectedClient } from '#contract/client/directory/client-directory'

const NOTHING: ClientTraffic = Object.freeze({ messages: 0, bytes: 0 })
/** What comes within the first moments is no flood. */
const WINDOW_MS_MIN = 1_000

export class TrafficRate {
  /** The last two notes. Whoever asks gets the time since the earlier one, so that it is never short. */
  #beforeMs: number
  #sentBefore = NOTHING
  #receivedBefore = NOTHING
  #lastMs: number
  #sentLast = NOTHING
  #receivedLast = NOTHING

  /** `nowMs`: monotonic, whole milliseconds. Nothing has been sent or received yet. */
  constructor(nowMs: number) {
    this.#beforeMs = nowMs
    this.#lastMs = nowMs
  }

  note(nowMs: number, sent: ClientTraffic, received: ClientTraffic): void {
    this.#beforeMs = this.#lastMs
    this.#sentBefore = this.#sentLast
    this.#receivedBefore = this.#receivedLast
    this.#lastMs = nowMs
    // An idle client holds one value, not two.
    if (sent.bytes !== this.#sentLast.bytes) this.#sentLast = sent
    if (received.bytes !== this.#receivedLast.bytes) this.#receivedLast = received
  }

  until(nowMs: number, sent: ClientTraffic, received: ClientTraffic): ConnectedClient['rates'] {
    const seconds = Math.max(nowMs - this.#beforeMs, WINDOW_MS_MIN) / 1000
    return { sent: perSecond(this.#sentBefore, sent, seconds), received: perSecond(this.#receivedBefore, received, seconds) }
  }
}

const perSecond = (before: ClientTraffic, now: ClientTraffic, seconds: number): ClientTraffic => ({
  messages: (now.messages - before.messages) / seconds,
  bytes: (now.bytes - before.bytes) / seconds,
})
