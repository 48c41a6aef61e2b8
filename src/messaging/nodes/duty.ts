// SPDX-License-Identifier: Apache-2.0
// Due work runs on the node that has the duties of its data group, after a read barrier. Other nodes set the work aside in case the duties fail over to them.
import { isPlatformError } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { StateWatch } from '#contract/client/cluster/state-watch'

/** Interval at which the assignment is checked. */
const REVIEW_MS = 1_000
/** Deferred items per group before finished ones are pruned. */
const ASIDE_MIN = 1_000

/** The component whose work is scheduled. */
export interface DutyOwner<Item> {
  /** Whether the item is still pending. */
  isLive(item: Item): boolean
  /** Returns deferred items once this node has the group's duties. */
  takeUp(items: readonly Item[]): void
}

export class Duty<Item> {
  readonly #watch: Pick<StateWatch<never, never>, 'hasDuties' | 'upToDate'>
  readonly #clock: Clock
  readonly #owner: DutyOwner<Item>
  readonly #aside = new Map<number, { items: Item[]; dropAt: number }>()
  /** The read barrier in flight for each group. */
  readonly #checks = new Map<number, Promise<boolean>>()
  #timer: Timer | undefined
  #isStopped = false

  constructor(watch: Pick<StateWatch<never, never>, 'hasDuties' | 'upToDate'>, clock: Clock, owner: DutyOwner<Item>) {
    this.#watch = watch
    this.#clock = clock
    this.#owner = owner
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  /** Whether this node should process the item now. Otherwise the item is deferred until `resume`. */
  async isHere(group: number, item: Item): Promise<boolean> {
    if (this.#watch.hasDuties(group) && (await this.#check(group))) return true
    this.#putAside(group, item)
    return false
  }

  /** Concurrent callers share one read barrier. */
  #check(group: number): Promise<boolean> {
    let check = this.#checks.get(group)
    if (check === undefined) {
      check = this.#isUpToDate(group).finally(() => this.#checks.delete(group))
      this.#checks.set(group, check)
    }
    return check
  }

  async #isUpToDate(group: number): Promise<boolean> {
    try {
      await this.#watch.upToDate(group)
      return this.#watch.hasDuties(group)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return false
    }
  }

  #putAside(group: number, item: Item): void {
    let aside = this.#aside.get(group)
    if (aside === undefined) {
      aside = { items: [], dropAt: ASIDE_MIN }
      this.#aside.set(group, aside)
    }
    if (aside.items.length >= aside.dropAt) {
      aside.items = aside.items.filter((one) => this.#owner.isLive(one))
      aside.dropAt = ASIDE_MIN + 2 * aside.items.length
    }
    aside.items.push(item)
    if (!this.#isStopped) this.#timer ??= this.#clock.after(REVIEW_MS, this.#review)
  }

  readonly #review = (): void => {
    this.#timer = undefined
    for (const [group, { items }] of this.#aside) {
      if (!this.#watch.hasDuties(group)) continue
      this.#aside.delete(group)
      this.#owner.takeUp(items)
    }
    if (this.#aside.size > 0 && !this.#isStopped) this.#timer = this.#clock.after(REVIEW_MS, this.#review)
  }
}
