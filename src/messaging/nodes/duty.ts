// SPDX-License-Identifier: Apache-2.0
// Which node of a cluster does what is due: the one that leads the data group, once it knows all that was done there. The others put it aside, for the case that they come to lead the group.
import { isPlatformError } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { StateWatch } from '#contract/client/cluster/state-watch'

/** Between two looks at who leads. */
const REVIEW_MS = 1_000
/** Items put aside for a group before those are dropped that are done. */
const ASIDE_MIN = 1_000

/** What the one who has the items says of them. */
export interface DutyOwner<Item> {
  /** It is still to be done. */
  isLive(item: Item): boolean
  /** This node leads the group now: these are due. */
  takeUp(items: readonly Item[]): void
}

export class Duty<Item> {
  readonly #watch: Pick<StateWatch<never, never>, 'leads' | 'upToDate'>
  readonly #clock: Clock
  readonly #owner: DutyOwner<Item>
  readonly #aside = new Map<number, { items: Item[]; dropAt: number }>()
  /** By group: the question that is under way whether this node knows everything. */
  readonly #checks = new Map<number, Promise<boolean>>()
  #timer: Timer | undefined
  #isStopped = false

  constructor(watch: Pick<StateWatch<never, never>, 'leads' | 'upToDate'>, clock: Clock, owner: DutyOwner<Item>) {
    this.#watch = watch
    this.#clock = clock
    this.#owner = owner
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  /** Whether this node is to do it now. If not, the owner is told when it is. */
  async isHere(group: number, item: Item): Promise<boolean> {
    if (this.#watch.leads(group) && (await this.#check(group))) return true
    this.#putAside(group, item)
    return false
  }

  /** One question for all that ask while it is under way. */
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
      return this.#watch.leads(group)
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
      if (!this.#watch.leads(group)) continue
      this.#aside.delete(group)
      this.#owner.takeUp(items)
    }
    if (this.#aside.size > 0 && !this.#isStopped) this.#timer = this.#clock.after(REVIEW_MS, this.#review)
  }
}
