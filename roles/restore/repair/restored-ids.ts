// SPDX-License-Identifier: Apache-2.0
// Collects what a restore needs to preserve the ids that connectors give to records (D-981).
import type { KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { storedEndOf } from '#engine'
import { extendIdHistory, ID_HISTORY_KEY, ID_PREFIX_KEY, nextRebuildCount, REBUILD_COUNT_KEY } from '#messaging'
import { RestoredItem } from '#meta'
import { GROUP } from '../../wiring/group-ids.ts'
import { PerTenant } from './per-tenant.ts'

export class RestoredIds {
  readonly #tenants = new PerTenant((tenant) => ({
    prefix: new RestoredItem(GROUP.metadata, ID_PREFIX_KEY, tenant),
    history: new RestoredItem(GROUP.metadata, ID_HISTORY_KEY, tenant),
    rebuilds: new RestoredItem(GROUP.metadata, REBUILD_COUNT_KEY, tenant),
  }))
  /** Only applied records count: the old cluster may have replaced an uncommitted one. */
  readonly appliedEnds = new Map<LogId, Position>()
  /** False if no connector has ever run, so that no record has an origin mark. */
  hasPrefix = false

  /** Called with every pair of the old cluster. */
  take(pair: KvPair): void {
    const { prefix, history, rebuilds } = this.#tenants.take(pair)
    rebuilds.take(pair)
    prefix.take(pair)
    history.take(pair)
    this.hasPrefix ||= (prefix.value ?? history.value) !== undefined
    const stored = storedEndOf(pair)
    if (stored !== undefined) this.appliedEnds.set(stored.log, stored.end)
  }

  /** What to store after all other pairs. Records before `ends` keep their ids. */
  pairs(ends: ReadonlyMap<LogId, Position>): readonly KvPair[] {
    return this.#tenants
      .split(ends)
      .filter(([, { prefix, history }]) => prefix.value !== undefined || history.value !== undefined)
      .map(([, { prefix, history }, own]) => history.pairWith(extendIdHistory(history.value, prefix.value, own)))
  }

  /** What to store as well if the logs may be from different times. */
  rebuildPairs(): readonly KvPair[] {
    return this.#tenants.split(this.appliedEnds).map(([, { rebuilds }]) => rebuilds.pairWith(nextRebuildCount(rebuilds.value)))
  }
}
