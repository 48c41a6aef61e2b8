// SPDX-License-Identifier: Apache-2.0
// Lists this node's shared subscriptions for the admin API, with their members and backlog.

import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { SharedGroup, SharedGroupDirectory, SharedGroupPage } from '#contract/client/directory/shared-group-directory'
import type { LogId } from '#contract/client/engine-client'
import { ScanBudget, type ShardStore, type ShareGroup, type ShareRegistry } from '#messaging'
import { countBacklogs } from './log-backlog.ts'

/** Backlog counting stops here per group and log, because a page has many groups. */
const COUNTED_MAX = 1_000

export class SharedGroupList implements SharedGroupDirectory {
  readonly #shares: Pick<ShareRegistry, 'size' | 'page' | 'owned' | 'recount'>
  readonly #store: Pick<ShardStore, 'confirm' | 'extent' | 'heldBack' | 'read'>
  readonly #clock: Clock

  constructor(
    shares: Pick<ShareRegistry, 'size' | 'page' | 'owned' | 'recount'>,
    store: Pick<ShardStore, 'confirm' | 'extent' | 'heldBack' | 'read'>,
    clock: Clock,
  ) {
    this.#clock = clock
    this.#shares = shares
    this.#store = store
  }

  async page(after: string | undefined, limit: number): Promise<SharedGroupPage> {
    const found = this.#shares.page(after, limit + 1)
    const shown = found.slice(0, limit)
    const groups = await this.#describeAll(shown)
    return { groups, next: found.length > limit ? shown.at(-1)?.shared.name : undefined, total: this.#shares.size }
  }

  /** Leaves out the groups that this node does not dispatch. */
  named(names: readonly string[]): Promise<readonly SharedGroup[]> {
    return this.#describeAll(names.flatMap((name) => this.#shares.owned(name) ?? []))
  }

  async #describeAll(shown: readonly ShareGroup[]): Promise<readonly SharedGroup[]> {
    // Without a metadata quorum, the last known counts are shown.
    await this.#shares.recount(shown).catch(ignoreFailure)
    const extents = await this.#store.confirm([...new Set(shown.flatMap((group) => group.progress().map(({ log }) => log)))])
    const isUnknown = (log: LogId): boolean => extents.get(log)?.kind === 'unknown'
    const groups: SharedGroup[] = []
    const budget = new ScanBudget(this.#clock)
    for (const group of shown) groups.push(await this.#describe(group, budget, isUnknown))
    return groups
  }

  /** An unknown log makes the backlog a lower bound. */
  async #describe(group: ShareGroup, budget: ScanBudget, isUnknown: (log: LogId) => boolean): Promise<SharedGroup> {
    const { shared, connectedCount, offlineCount } = group
    const progress = group.progress()
    const ranges = progress.map(({ log, next }) => ({ log, from: next, filters: [shared.filter] }))
    const unknown = ranges.flatMap(({ log }) => (isUnknown(log) ? { log, messages: 0, isMore: true } : []))
    const known = ranges.filter(({ log }) => !isUnknown(log))
    const counts = await countBacklogs(this.#store, known, budget, COUNTED_MAX)
    return {
      ...shared,
      connected: connectedCount,
      away: offlineCount,
      inFlight: progress.reduce((sum, { open }) => sum + open.length, 0),
      backlog: [...counts, ...unknown],
    }
  }
}
