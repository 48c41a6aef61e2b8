// SPDX-License-Identifier: Apache-2.0
// One process's part of a cluster-wide rate: a token bucket that allows debt, and whose refill rate is a lease (D-2431).
//
// Both sides are running totals. A client remembers the total taken after its own input, its ticket, and may continue once as much has
// been granted. Waiting clients are thus served in order, and a new lease applies to those that already wait.
import type { Clock } from '#base/port/clock'

const SECOND_MS = 1_000
/** Shorter waits would wake a client for each message. */
const WAIT_MS_MIN = 10
/** A shorter interval says little about a rate. */
const SAMPLE_MS_MIN = 90
/** A process that keeps within its share asks for this multiple of its use. */
const HEADROOM = 1.1
/** The least part of the quota that a throttled process asks for. */
const RAMP_START = 0.02

export class SharedRate {
  /** Since the instance started, with or without a quota. */
  taken = 0
  /** Per second, as of the last sample. */
  used = 0
  demand = 0
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #burstSeconds: number
  #granted = Number.POSITIVE_INFINITY
  #limit = Number.POSITIVE_INFINITY
  #share = 0
  /** The quota divided by the number of processes. */
  #equalShare = 0
  #refilledMs = 0
  #sampledMs: number
  #sampledTaken = 0
  #wasShort = false

  constructor(clock: Pick<Clock, 'monotonic'>, burstSeconds = 1) {
    this.#clock = clock
    this.#burstSeconds = burstSeconds
    this.#sampledMs = clock.monotonic()
  }

  /** What can be taken without debt, at least. Reads no clock. */
  get credit(): number {
    return this.#granted - this.taken
  }

  /** Whether the process is throttled although other processes may have more than they need. */
  get isStarved(): boolean {
    return this.#wasShort && this.#share < this.#limit * (1 - RAMP_START) && this.demand <= this.#share
  }

  /** Returns whether the bucket is in debt. */
  take(count: number): boolean {
    this.#refill()
    this.taken += count
    if (this.taken <= this.#granted) return false
    this.#wasShort = true
    return true
  }

  /** Takes one, unless the bucket is empty. */
  tryTake(): boolean {
    this.#refill()
    const isAllowed = this.credit >= Math.min(1, this.#burst)
    if (isAllowed) this.taken++
    else this.#wasShort = true
    return isAllowed
  }

  /** How long the holder of a ticket must wait. A small share is about to grow, so the result may be too short, and is asked for again. */
  waitMs(ticket: number): number {
    if (ticket > this.#granted) this.#refill()
    if (ticket <= this.#granted) return 0
    return Math.max(WAIT_MS_MIN, Math.ceil(((ticket - this.#granted) * SECOND_MS) / Math.max(this.#share, this.#equalShare)))
  }

  /** Measures the use since the last call. Throttling hides the demand, so a throttled process doubles its request. */
  sample(): void {
    const nowMs = this.#clock.monotonic()
    if (nowMs - this.#sampledMs < SAMPLE_MS_MIN) return
    this.#refill()
    this.used = ((this.taken - this.#sampledTaken) * SECOND_MS) / (nowMs - this.#sampledMs)
    const more = Math.max(2 * this.#share, 2 * this.used, this.#limit * RAMP_START)
    this.demand = Math.min(this.#limit, this.#wasShort ? more : this.used * HEADROOM)
    this.#sampledMs = nowMs
    this.#sampledTaken = this.taken
    this.#wasShort = this.credit < 0
  }

  /** `others` are the demands of the other processes. While one of them is silent it may be using its share, so `mayGrow` is false. */
  lease(limit: number | undefined, others: readonly number[], mayGrow: boolean): void {
    this.#refill()
    if (limit === undefined) {
      this.#limit = this.#granted = Number.POSITIVE_INFINITY
      return
    }
    const isNew = this.#limit === Number.POSITIVE_INFINITY
    this.#equalShare = limit / (others.length + 1)
    const share = fairShare(limit, this.demand, others)
    const kept = isNew ? this.#equalShare : (this.#share * limit) / this.#limit
    this.#share = mayGrow ? share : Math.max(Math.min(kept, this.#equalShare), Math.min(kept, share))
    this.#limit = limit
    this.#refilledMs = this.#clock.monotonic()
    this.#granted = Math.min(this.#granted, this.taken + this.#burst)
  }

  get #burst(): number {
    return Math.min(this.#limit, Math.max(this.#share, this.#equalShare * this.#burstSeconds))
  }

  #refill(): void {
    if (this.#limit === Number.POSITIVE_INFINITY) return
    const nowMs = this.#clock.monotonic()
    this.#granted = Math.min(this.#granted + ((nowMs - this.#refilledMs) * this.#share) / SECOND_MS, this.taken + this.#burst)
    this.#refilledMs = nowMs
  }
}

/** Max-min fairness: small demands are met, large ones get equal parts of the rest, and what nobody asks for is divided equally. */
export function fairShare(limit: number, own: number, others: readonly number[]): number {
  const demands = [own, ...others].sort((a, b) => a - b)
  let left = limit
  for (const [at, demand] of demands.entries()) {
    const level = left / (demands.length - at)
    if (demand > level) return Math.min(own, level)
    left -= demand
  }
  return own + left / demands.length
}
