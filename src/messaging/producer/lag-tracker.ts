// SPDX-License-Identifier: Apache-2.0
// Tracks the logs in which a connected client is lagging. QoS 0 messages of their topics are routed through the same log, so that they
// cannot overtake the client's backlog.
import type { LogId } from '#contract/client/engine-client'

export class LagTracker {
  /** How many clients are behind, by log. */
  readonly #counts = new Map<LogId, number>()
  /** Other nodes have clients too, whose lag is unknown here. */
  readonly isClustered: boolean

  constructor(isClustered: boolean) {
    this.isClustered = isClustered
  }

  get any(): boolean {
    return this.#counts.size > 0
  }

  has(log: LogId): boolean {
    return this.#counts.has(log)
  }

  /**
   * Whether a message that passes through memory could reach a client before a batch that was appended to `log`. A split or a handover
   * may have sent a batch with outdated routes to another log, so the lag in every log counts for it.
   */
  mayBeOvertaken(log: LogId, hasOutdatedRoutes: boolean): boolean {
    return this.isClustered || (hasOutdatedRoutes ? this.any : this.has(log))
  }

  /** One more client is behind in `log`. */
  add(log: LogId): void {
    this.#counts.set(log, (this.#counts.get(log) ?? 0) + 1)
  }

  /** A client has caught up or disconnected. */
  remove(log: LogId): void {
    const left = (this.#counts.get(log) ?? 0) - 1
    if (left > 0) this.#counts.set(log, left)
    else this.#counts.delete(log)
  }
}
