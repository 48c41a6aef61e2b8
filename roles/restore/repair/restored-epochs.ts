// SPDX-License-Identifier: Apache-2.0
// Begins a new Kafka leader epoch in a restored cluster, so that consumers notice which offsets are reused (D-1952).
import type { KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { type RestoredLogs, RestoredTable } from '#meta'
import { entriesOfRestore, entryOfEndedEpoch, LEADER_EPOCHS_TABLE, newestEpochOf } from '#protocol'
import { GROUP } from '../../wiring/group-ids.ts'
import { PerTenant } from './per-tenant.ts'

type RestoredEnds = Readonly<Record<'ends' | 'committedEnds', ReadonlyMap<LogId, Position>>>

export class RestoredEpochs {
  readonly #tables = new PerTenant((tenant) => new RestoredTable(GROUP.metadata, LEADER_EPOCHS_TABLE, tenant))

  /** Called with every pair of the old cluster. */
  take(pair: KvPair): void {
    this.#tables.take(pair).take(pair)
  }

  /** The old cluster's epoch in the tenant of a pair. */
  epochOf(pair: KvPair): number {
    return newestEpochOf(this.#tables.take(pair).names)
  }

  /** What to store after all other pairs. Records before `committedEnds` keep their epochs. */
  pairs(ends: RestoredEnds, nowMs: number): readonly KvPair[] {
    return this.#entries(ends, nowMs).map(({ table, name, entry }) => table.pairWith(name, entry))
  }

  /** What to store instead of `pairs` in metadata without logs. Memory partitions then wait for the epoch, which gives their offsets. */
  endedPairs(): readonly KvPair[] {
    return this.#tables.split(new Map()).map(([, table]) => table.pairWith(...entryOfEndedEpoch(table.names)))
  }

  /** The epoch entries that a restored engine writes into the running cluster. */
  entries(ends: RestoredEnds, nowMs: number): RestoredLogs['entries'] {
    return this.#entries(ends, nowMs).map(({ tenant, name, entry }) => ({ tenant, table: LEADER_EPOCHS_TABLE, name, entry }))
  }

  #entries({ committedEnds, ends }: RestoredEnds, nowMs: number) {
    const kept = new Map(this.#tables.split(ends).map(([tenant, , own]) => [tenant, own]))
    return this.#tables
      .split(committedEnds)
      .flatMap(([tenant, table, own]) =>
        Array.from(entriesOfRestore(table.names, own, nowMs, kept.get(tenant)), ([name, entry]) => ({ tenant, table, name, entry })),
      )
  }
}
