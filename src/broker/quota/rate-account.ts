// SPDX-License-Identifier: Apache-2.0
// What one connection owes to one of its tenant's rates. A request is charged after it has passed, so closing the connection must not
// cancel the debt: the next connections of the same owner inherit it, and wait for it before their first request (D-2891).
import { Debt } from './debt-ledger.ts'
import type { SharedRate } from './shared-rate.ts'

/** Many connections may be polling an inherited debt. */
const INHERITED_WAIT_MS_MIN = 100

export class RateAccount {
  /** The total that the connection has taken. */
  taken = 0
  readonly #rate: SharedRate
  readonly #owner: string
  #debt = new Debt()
  #inherits: boolean
  #isClosed = false

  /** `owner` is the protocol and user; undefined for a scope that has no connection. */
  constructor(rate: SharedRate, owner: string | undefined) {
    this.#rate = rate
    this.#owner = owner ?? ''
    this.#inherits = owner !== undefined
  }

  /** How long the connection's first request must wait. */
  get inheritedWaitMs(): number {
    const waitMs = this.#inherits ? this.#rate.unpaidWaitMs(this.#owner) : 0
    return waitMs === 0 ? 0 : Math.max(waitMs, INHERITED_WAIT_MS_MIN)
  }

  /** How long the connection must wait for what it had taken when its total was `taken`. Reads no clock while nobody is in debt. */
  waitMs(taken = this.taken): number {
    return this.#rate.credit >= 0 ? 0 : Math.max(this.#rate.waitMs(this.#debt, this.taken - taken), this.inheritedWaitMs)
  }

  /** Returns whether the connection must wait. */
  take(count: number): boolean {
    this.#inherits &&= this.inheritedWaitMs > 0
    if (this.#isClosed) this.#debt = this.#rate.unpaidDebtOf(this.#owner)
    this.taken += count
    this.#rate.take(this.#debt, count)
    return this.waitMs() > 0
  }

  /** Input that is still to be handled is charged to the owner too. */
  close(): void {
    if (!this.#isClosed && this.#debt.isOpen) this.#debt = this.#rate.leaveUnpaid(this.#debt, this.#owner)
    this.#isClosed = true
  }
}
