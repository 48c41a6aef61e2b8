// SPDX-License-Identifier: Apache-2.0
// Due work runs on the node that has the duties of its data group, after a read barrier. Other nodes set the work aside in case the duties fail over to them.
import { isPlatformError } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { StateWatch } from '#contract/client/cluster/state-watch'

/** Interval at which the assignment is checked. */
const CHECK_INTERVAL_MS = 1_000
/** Deferred items per group before finished ones are pruned. */
const PRUNE_THRESHOLD = 1_000

/** The component whose work is scheduled. */
export interface DutyOwner<Item> {
  /** Whether the item is still pending. */
  isLive(item: Item): boolean
  /** Returns deferred items once this node has the group's duties. */
  resume(items: readonly Item[]): void
}

export class Duty<Item> {
  readonly #watch: Pick<StateWatch<never, never>, 'hasDuties' | 'upToDate'>
  readonly #clock: Clock
  readonly #owner: DutyOwner<Item>
  readonly #deferred = new Map<number, { items: Item[]; dropAt: number }>()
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
  async shouldRun(group: number, item: Item): Promise<boolean> {
    if (this.#watch.hasDuties(group) && (await this.#check(group))) return true
    this.#defer(group, item)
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

  #defer(group: number, item: Item): void {
    let deferred = this.#deferred.get(group)
    if (deferred === undefined) {
      deferred = { items: [], dropAt: PRUNE_THRESHOLD }
      this.#deferred.set(group, deferred)
    }
    if (deferred.items.length >= deferred.dropAt) {
      deferred.items = deferred.items.filter((one) => this.#owner.isLive(one))
      deferred.dropAt = PRUNE_THRESHOLD + 2 * deferred.items.length
    }
    deferred.items.push(item)
    if (!this.#isStopped) this.#timer ??= this.#clock.after(CHECK_INTERVAL_MS, this.#resumeDeferred)
  }

  readonly #resumeDeferred = (): void => {
    this.#timer = undefined
    for (const [group, { items }] of this.#deferred) {
      if (!this.#watch.hasDuties(group)) continue
      this.#deferred.delete(group)
      this.#owner.resume(items)
    }
    if (this.#deferred.size > 0 && !this.#isStopped) this.#timer = this.#clock.after(CHECK_INTERVAL_MS, this.#resumeDeferred)
  }
}
