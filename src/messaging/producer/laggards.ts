// SPDX-License-Identifier: Apache-2.0
// Logs in which a connected client is behind: it has no room for more, or has just come back. What is published to these topics at QoS 0 must not
// overtake what such a client has yet to read, so it takes the same way through the log.
import type { LogId } from '#contract/client/engine-client'

export class Laggards {
  /** How many clients are behind, by log. */
  readonly #counts = new Map<LogId, number>()
  /** There are clients on other nodes, of which nobody knows here how far they are. */
  readonly hasOthers: boolean

  constructor(hasOthers = false) {
    this.hasOthers = hasOthers
  }

  get any(): boolean {
    return this.#counts.size > 0
  }

  has(log: LogId): boolean {
    return this.#counts.has(log)
  }

  /** Whether a message that passes through memory could reach a client before what is stored in `log`. */
  mayBeOvertaken(log: LogId): boolean {
    return this.hasOthers || this.has(log)
  }

  /** One more client is behind in `log`. */
  add(log: LogId): void {
    this.#counts.set(log, (this.#counts.get(log) ?? 0) + 1)
  }

  /** One of them has caught up, or is gone. */
  remove(log: LogId): void {
    const left = (this.#counts.get(log) ?? 0) - 1
    if (left > 0) this.#counts.set(log, left)
    else this.#counts.delete(log)
  }
}
