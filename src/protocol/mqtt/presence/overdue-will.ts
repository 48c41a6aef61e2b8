// SPDX-License-Identifier: Apache-2.0
// The will messages of earlier connections that were not stored when their client reconnected. Until they are, the new
// connection must not publish on their topics, or a late "offline" would overwrite the device's "online".
import type { Clock, Timer } from '#base/port/clock'

const RETRY_MS = 1_000

export class OverdueWill {
  readonly topics: readonly string[]
  isStored = false
  /** Undefined once the first attempt has ended. Until then the topic may be merely slow. Never rejects. */
  firstAttempt: Promise<void> | undefined
  readonly #clock: Clock
  readonly #publish: () => Promise<void>
  #timer: Timer | undefined
  #isStopped = false

  /** Calls `publish` until it succeeds. */
  constructor(clock: Clock, topics: readonly string[], publish: () => Promise<void>) {
    this.topics = topics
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
