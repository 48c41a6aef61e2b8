// SPDX-License-Identifier: Apache-2.0
// A previous connection's will message that was not stored when its client reconnected (D-2863). Until it is, the new connection must
// not publish on its topic, or a late "offline" would overwrite the device's "online".
import type { Clock, Timer } from '#base/port/clock'
import type { Will } from '#contract/record/session'

const RETRY_MS = 1_000

/** Whether subscribers could not tell the two apart, so that one can stand for both. */
export const isSameWill = (a: Will, b: Will): boolean =>
  a.topic === b.topic &&
  a.qos === b.qos &&
  a.retain === b.retain &&
  a.messageExpirySeconds === b.messageExpirySeconds &&
  a.payload.equals(b.payload) &&
  a.headers.equals(b.headers)

export class OverdueWill {
  readonly topic: string
  isStored = false
  /** Undefined once the first attempt has ended. Until then the topic may be merely slow. Never rejects. */
  firstAttempt: Promise<void> | undefined
  readonly #clock: Clock
  readonly #publish: () => Promise<void>
  #timer: Timer | undefined
  #isStopped = false

  /** Calls `publish` until it succeeds. */
  constructor(clock: Clock, topic: string, publish: () => Promise<void>) {
    this.topic = topic
    this.#clock = clock
    this.#publish = publish
    this.firstAttempt = this.#attempt()
  }

  /** The connection has ended, and the closed session takes over. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  async #attempt(): Promise<void> {
    const [{ status }] = await Promise.allSettled([this.#publish()])
    this.isStored = status === 'fulfilled'
    this.firstAttempt = undefined
    if (!this.isStored && !this.#isStopped) this.#timer = this.#clock.after(RETRY_MS, () => void this.#attempt())
  }
}
