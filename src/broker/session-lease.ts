// SPDX-License-Identifier: Apache-2.0
// Keeps a broker that has hung from acting on the input that arrived meanwhile. Another broker takes a session over without consent only
// after `TAKEOVER_WAIT_MS`, so a process whose event loop has turned more recently than that has had the chance to answer. After a
// longer stall, connections hold their input until the metadata has told which sessions have moved (D-4191).
import { poll } from '#base/async/poller'
import { sleep } from '#base/async/sleep'
import { errorOf, ignoreFailure } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { AppendRights } from '#contract/client/cluster/cluster-liveness'
import { TAKEOVER_WAIT_MS } from '#messaging'

/** The Raft tick, so the two share a timer. */
const TICK_MS = 100
const LEASE_MS = TAKEOVER_WAIT_MS - 50
/** A node that stalls during every check must still serve its clients. The logs refuse stale messages regardless. */
const CHECKS_MAX = 3

export class SessionLease {
  /** Each running broker adds a function that closes its connections whose sessions have moved before the call. */
  readonly closers = new Set<() => Promise<void>>()
  readonly #ports: Pick<Ports, 'clock' | 'crash'>
  readonly #rights: AppendRights
  readonly #whenRenewed: () => Promise<void> | undefined
  /** On the monotonic clock. */
  #validUntilMs = Number.POSITIVE_INFINITY
  #hasStalled = false
  #confirming: Promise<void> | undefined
  #isRenewingRight = false
  #timer: Timer | undefined

  /** `whenRenewed` is set while the broker replaces a fenced incarnation, and so disconnects all its clients. */
  constructor(ports: Pick<Ports, 'clock' | 'crash'>, rights: AppendRights, whenRenewed: () => Promise<void> | undefined) {
    this.#ports = ports
    this.#rights = rights
    this.#whenRenewed = whenRenewed
  }

  start(): void {
    this.#tick()
    this.#rights.watch(() => this.#renewIfRevoked())
    this.#renewIfRevoked()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#validUntilMs = Number.POSITIVE_INFINITY
  }

  /** Undefined if sessions may act now. Otherwise resolves once the connections of those that have moved are closed. Never rejects. */
  lapse(nowMs: number): Promise<void> | undefined {
    if (nowMs > this.#validUntilMs) {
      this.#validUntilMs = nowMs + LEASE_MS
      this.#hasStalled = true
      this.#confirming ??= this.#confirm().catch((error: unknown) => this.#ports.crash(errorOf(error)))
    }
    return this.#confirming
  }

  readonly #tick = (): void => {
    const nowMs = this.#ports.clock.monotonic()
    void this.lapse(nowMs)
    this.#validUntilMs = nowMs + LEASE_MS
    this.#timer = poll(this.#ports.clock, TICK_MS, this.#tick)
  }

  /** Without the metadata, clients are served until the controller disconnects them. */
  async #confirm(): Promise<void> {
    for (let left = CHECKS_MAX; left > 0 && this.#hasStalled; left--) {
      this.#hasStalled = false
      await this.#closeMoved()
      void this.lapse(this.#ports.clock.monotonic())
    }
    this.#confirming = undefined
  }

  async #closeMoved(): Promise<void> {
    await this.#rights.renew(async () => void (await Promise.all([...this.closers].map((close) => close())))).catch(ignoreFailure)
    await this.#whenRenewed()
  }

  #renewIfRevoked(): void {
    if (this.#isRenewingRight || !this.#rights.isRevoked) return
    this.#renewRight().catch((error: unknown) => this.#ports.crash(errorOf(error)))
  }

  async #renewRight(): Promise<void> {
    this.#isRenewingRight = true
    while (this.#rights.isRevoked && this.#timer !== undefined) {
      await this.#closeMoved()
      if (this.#rights.isRevoked) await sleep(this.#ports.clock, TICK_MS)
    }
    this.#isRenewingRight = false
  }
}
