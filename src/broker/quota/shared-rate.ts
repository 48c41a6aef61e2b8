// SPDX-License-Identifier: Apache-2.0
// One process's part of a cluster-wide rate: a token bucket that allows debt, and whose refill rate is a lease (D-2431).
//
// Both sides are running totals, and their difference is the sum of the clients' debts. A client waits only for its own debt (D-2431).

import type { Clock } from '#base/port/clock'
import { Debt, DebtLedger } from './debt-ledger.ts'

const SECOND_MS = 1_000
/** Shorter waits would wake a client for each message. */
const WAIT_MS_MIN = 10
/** A debt that ends this soon causes no wait. Beside a large debt, a client could otherwise send only one message per wait. */
const GRACE_MS = 100
/** The owners whose unpaid debts are kept apart. Those of further owners are merged, so changing the user evades nothing. */
const OWNERS_MAX = 16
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
  readonly #ledger = new DebtLedger()
  /** The debts of closed connections, by owner. */
  readonly #unpaid = new Map<string, Debt>()
  readonly #unpaidOfOthers = new Debt()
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

  /** Adds to `debt` what the bucket does not cover. */
  take(debt: Debt, count: number): void {
    this.#refill()
    this.taken += count
    if (this.credit >= 0 || count === 0) return
    this.#wasShort = true
    this.#ledger.add(debt, Math.min(count, -this.credit))
  }

  /** Takes one, unless the bucket is empty. */
  tryTake(): boolean {
    this.#refill()
    const isAllowed = this.credit >= Math.min(1, this.#burst)
    if (isAllowed) this.taken++
    else this.#wasShort = true
    return isAllowed
  }

  /** How long it takes until `debt` has fallen to `rest`. The share and the other debts may change, so the caller asks again. */
  waitMs(debt: Debt, rest = 0): number {
    if (!debt.isOpen) return 0
    this.#refill()
    const needed = Math.min((this.#ledger.amountOf(debt) - rest) * this.#ledger.size, -this.credit)
    const waitMs = (needed * SECOND_MS) / Math.max(this.#share, this.#equalShare) - GRACE_MS
    return waitMs <= 0 ? 0 : Math.max(WAIT_MS_MIN, Math.ceil(waitMs))
  }

  unpaidWaitMs(owner: string): number {
    const debt = this.#unpaid.get(owner)
    return Math.max(debt === undefined ? 0 : this.waitMs(debt), this.waitMs(this.#unpaidOfOthers))
  }

  /** Returns the owner's debt, which now includes that of its closed connection. */
  leaveUnpaid(debt: Debt, owner: string): Debt {
    const unpaid = this.unpaidDebtOf(owner)
    this.#ledger.transfer(debt, unpaid)
    return unpaid
  }

  unpaidDebtOf(owner: string): Debt {
    for (const [other, { isOpen }] of this.#unpaid) if (!isOpen && other !== owner) this.#unpaid.delete(other)
    if (!this.#unpaid.has(owner) && this.#unpaid.size < OWNERS_MAX) this.#unpaid.set(owner, new Debt())
    return this.#unpaid.get(owner) ?? this.#unpaidOfOthers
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
      this.#ledger.repay(Number.POSITIVE_INFINITY)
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
    const refill = ((nowMs - this.#refilledMs) * this.#share) / SECOND_MS
    this.#granted = Math.min(this.#granted + refill, this.taken + this.#burst)
    if (this.#ledger.size > 0) this.#ledger.repay(this.credit >= 0 ? Number.POSITIVE_INFINITY : refill)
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
