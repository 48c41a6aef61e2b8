// SPDX-License-Identifier: Apache-2.0
// Pauses publishers rather than buffering or dropping messages. There are three triggers: too much input is not yet stored, a
// publisher's fan-out backlog is too large, or a normally fast subscriber is congested.
//
// Only the publishers that feed a congested subscriber wait for it, and only briefly, so a slow subscriber cannot block them.

import { BACKPRESSURE_BYTES } from '#base/async/write-budget'
import type { Clock } from '#base/port/clock'

export interface Pausable {
  resumeReading(): void
  /** Whether the connection is back under its own limits. */
  readonly relieved: boolean
  /** The publisher's session uid. */
  readonly publisher: number
}

export interface Congestible {
  /** Whether more output is queued than is normal for a client that keeps up. */
  readonly congested: boolean
  /** The grace period has passed: publishers do not wait for this subscriber again until its queue has drained. */
  markSlow(): void
}

/** Deliveries that span several event-loop turns. */
export interface FanOutBacklog {
  /** Whether this publisher's backlog is over the limit. */
  isPaused(publisher: number): boolean
}

interface Congestion {
  readonly sinceMs: number
  readonly publishers: Set<number>
}

const CHECK_MS = 5
/** How long publishers wait for a congested subscriber. */
const GRACE_MS = 500

export class Backpressure {
  readonly #clock: Clock
  readonly #pendingBytes: () => number
  readonly #backlog: FanOutBacklog
  #paused = new Set<Pausable>()
  readonly #congested = new Map<Congestible, Congestion>()
  #checking = false

  constructor(clock: Clock, pendingBytes: () => number, backlog: FanOutBacklog) {
    this.#clock = clock
    this.#pendingBytes = pendingBytes
    this.#backlog = backlog
  }

  /** Whether a publisher must wait before more is read from it. */
  holds(publisher: number): boolean {
    return this.#isBlockedBySubscribers(publisher) || this.#pendingBytes() > BACKPRESSURE_BYTES
  }

  /** Registers a paused connection, which resumes when both it and the node have capacity. Returns a function that removes it. */
  wait(connection: Pausable): () => void {
    this.#paused.add(connection)
    this.#arm()
    return () => this.#paused.delete(connection)
  }

  /** Makes `publisher` wait, for at most the grace period, for a congested subscriber that received its message. */
  relieve(subscriber: Congestible, publisher: number): void {
    let congestion = this.#congested.get(subscriber)
    if (congestion === undefined) {
      congestion = { sinceMs: this.#clock.monotonic(), publishers: new Set() }
      this.#congested.set(subscriber, congestion)
      this.#arm()
    }
    congestion.publishers.add(publisher)
  }

  forget(subscriber: Congestible): void {
    this.#congested.delete(subscriber)
  }

  #isBlockedBySubscribers(publisher: number): boolean {
    return (this.#congested.size > 0 && this.#feedsCongested(publisher)) || this.#backlog.isPaused(publisher)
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
    const nodeRelieved = this.#pendingBytes() < BACKPRESSURE_BYTES / 2
    const waiting = this.#paused
    this.#paused = new Set()
    for (const connection of waiting) {
      if (nodeRelieved && connection.relieved && !this.#isBlockedBySubscribers(connection.publisher)) connection.resumeReading()
      else this.#paused.add(connection)
    }
    if (this.#paused.size > 0 || this.#congested.size > 0) this.#arm()
  }

  #reviewCongested(): void {
    const nowMs = this.#clock.monotonic()
    for (const [subscriber, { sinceMs }] of this.#congested) {
      if (subscriber.congested && nowMs - sinceMs <= GRACE_MS) continue
      this.#congested.delete(subscriber)
      if (subscriber.congested) subscriber.markSlow()
    }
  }
}
