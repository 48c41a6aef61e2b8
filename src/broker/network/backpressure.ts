// SPDX-License-Identifier: Apache-2.0
// Stops reading from publishers for three reasons: too much of what was read is not stored yet, too much waits for the many subscribers of its topics, or a
// subscriber that keeps up otherwise needs a moment to take what was sent. Back-pressure before memory and before loss. Only those who feed a congested subscriber
// wait for it, and not for long: one that is slow holds nobody up.

import { RESTING_BYTES } from '#base/pace/write-budget'
import type { Clock } from '#base/port/clock'

export interface Pausable {
  /** Reads on. */
  resumeReading(): void
  /** Whether the connection itself has room again. */
  readonly relieved: boolean
  /** Session uid of whoever publishes here. */
  readonly publisher: number
}

export interface Congestible {
  /** Output is queued beyond what a client that keeps up has. */
  readonly congested: boolean
  /** Waiting did not help: it is not waited for again until its queue has been empty. */
  markSlow(): void
}

/** Deliveries that take more than one turn of the loop. */
export interface LateDeliveries {
  /** Too much of what this publisher has sent waits there. */
  holds(publisher: number): boolean
}

interface Congestion {
  readonly sinceMs: number
  readonly publishers: Set<number>
}

const CHECK_MS = 5
/** How long publishers wait for a congested subscriber. */
const PATIENCE_MS = 500

export class Backpressure {
  readonly #clock: Clock
  readonly #pendingBytes: () => number
  readonly #late: LateDeliveries
  #paused: Pausable[] = []
  readonly #congested = new Map<Congestible, Congestion>()
  #checking = false

  constructor(clock: Clock, pendingBytes: () => number, late: LateDeliveries) {
    this.#clock = clock
    this.#pendingBytes = pendingBytes
    this.#late = late
  }

  /** Whether a publisher must wait before more is read from it. */
  holds(publisher: number): boolean {
    return this.#owesRest(publisher) || this.#pendingBytes() > RESTING_BYTES
  }

  /** The connection has stopped reading; it is told to go on when it and the node have room. */
  wait(connection: Pausable): void {
    this.#paused.push(connection)
    this.#arm()
  }

  /** A message of `publisher` went to a congested subscriber: the publisher waits for it, for a while. */
  relieve(subscriber: Congestible, publisher: number): void {
    let congestion = this.#congested.get(subscriber)
    if (congestion === undefined) {
      congestion = { sinceMs: this.#clock.monotonic(), publishers: new Set() }
      this.#congested.set(subscriber, congestion)
      this.#arm()
    }
    congestion.publishers.add(publisher)
  }

  /** The subscriber is gone. */
  forget(subscriber: Congestible): void {
    this.#congested.delete(subscriber)
  }

  #owesRest(publisher: number): boolean {
    return (this.#congested.size > 0 && this.#feedsCongested(publisher)) || this.#late.holds(publisher)
  }

  #feedsCongested(publisher: number): boolean {
    for (const { publishers } of this.#congested.values()) if (publishers.has(publisher)) return true
    return false
  }

  #arm(): void {
    if (this.#checking) return
    this.#checking = true
    this.#clock.after(CHECK_MS, this.#check)
  }

  readonly #check = (): void => {
    this.#checking = false
    this.#reviewCongested()
    const nodeRelieved = this.#pendingBytes() < RESTING_BYTES / 2
    const waiting = this.#paused
    this.#paused = []
    for (const connection of waiting) {
      if (nodeRelieved && connection.relieved && !this.#owesRest(connection.publisher)) connection.resumeReading()
      else this.#paused.push(connection)
    }
    if (this.#paused.length > 0 || this.#congested.size > 0) this.#arm()
  }

  #reviewCongested(): void {
    const nowMs = this.#clock.monotonic()
    for (const [subscriber, { sinceMs }] of this.#congested) {
      if (subscriber.congested && nowMs - sinceMs <= PATIENCE_MS) continue
      this.#congested.delete(subscriber)
      if (subscriber.congested) subscriber.markSlow()
    }
  }
}
