// SPDX-License-Identifier: Apache-2.0
// Limits the share of the event loop that one listener's TLS handshakes take, and refuses the excess before any cryptography.
// The limit is on time and not on concurrency, so a slow client holds nothing.
import { Ring } from '#base/collection/ring'
import type { Clock } from '#base/port/clock'
import { HANDSHAKES_MAX } from '../socket/socket.ts'

export interface Handshake {
  readonly hasLeft: boolean
  /** Answers the ClientHello before the end of the job. */
  start(): void
  refuse(): void
}

interface Waiter {
  readonly handshake: Handshake
  readonly sinceMs: number
}

/** The share behind a backlog of logins is not zero, because that backlog may be one tenant's. */
const SHARE = Object.freeze({ normal: 0.5, backlogged: 0.1 })
const CREDIT_MS_MAX = 20
/** The newest handshake goes first once the oldest has waited this long. */
const OVERLOAD_MS = 1_000
/** Leaves time for the login within the ten seconds after which many clients give up. */
const WAIT_MS_MAX = 5_000
const RECHECK_MS = 5

export class HandshakeQueue {
  readonly #clock: Clock
  readonly #hasLoginBacklog: () => boolean
  readonly #waiters = new Ring<Waiter>()
  #creditMs = CREDIT_MS_MAX
  #creditedAtMs = 0
  #isServing = false

  constructor(clock: Clock, hasLoginBacklog: () => boolean = () => false) {
    this.#clock = clock
    this.#hasLoginBacklog = hasLoginBacklog
  }

  /** Lets the loop poll once more first, which reveals a client that gave up while it was in the listen queue. */
  add(handshake: Handshake): void {
    this.#clock.endOfTurn(() => this.#clock.endOfTurn(() => this.#enqueue(handshake)))
  }

  #enqueue(handshake: Handshake): void {
    this.#waiters.push({ handshake, sinceMs: this.#clock.monotonic() })
    if (!this.#isServing) this.#serve()
  }

  readonly #serve = (): void => {
    const nowMs = this.#clock.monotonic()
    const share = this.#hasLoginBacklog() ? SHARE.backlogged : SHARE.normal
    // The debt is limited too, because a pause of the whole process looks like a slow handshake.
    this.#creditMs = Math.max(-CREDIT_MS_MAX, Math.min(this.#creditMs + (nowMs - this.#creditedAtMs) * share, CREDIT_MS_MAX))
    this.#creditedAtMs = nowMs
    while (this.#waiters.size > HANDSHAKES_MAX || this.#longestWaitMs(nowMs) >= WAIT_MS_MAX) {
      const { handshake } = this.#waiters.shift() as Waiter
      if (!handshake.hasLeft) handshake.refuse()
    }
    this.#isServing = this.#waiters.size > 0
    if (!this.#isServing) return
    if (this.#creditMs > 0) this.#startNext(nowMs)
    else this.#clock.after(RECHECK_MS, this.#serve)
  }

  #startNext(nowMs: number): void {
    const { handshake } = (this.#longestWaitMs(nowMs) < OVERLOAD_MS ? this.#waiters.shift() : this.#waiters.pop()) as Waiter
    if (!handshake.hasLeft) handshake.start()
    this.#clock.endOfJob(() => {
      this.#creditMs -= this.#clock.monotonic() - nowMs
      this.#serve()
    })
  }

  #longestWaitMs(nowMs: number): number {
    return nowMs - (this.#waiters.at(0)?.sinceMs ?? nowMs)
  }
}
