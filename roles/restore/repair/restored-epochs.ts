// SPDX-License-Identifier: Apache-2.0
// Begins a new Kafka leader epoch in a restored cluster, so that consumers notice which offsets are reused (D-1952).
import type { KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { type RestoredLogs, RestoredTable } from '#meta'
import { entriesOfRestore, LEADER_EPOCHS_TABLE } from '#protocol'
import { GROUP } from '../../wiring/group-ids.ts'
import { PerTenant } from './per-tenant.ts'

export class RestoredEpochs {
  readonly #tables = new PerTenant((tenant) => new RestoredTable(GROUP.metadata, LEADER_EPOCHS_TABLE, tenant))

  /** Called with every pair of the old cluster. */
  take(pair: KvPair): void {
    this.#tables.take(pair).take(pair)
  }

  /** What to store after all other pairs. Records before `ends` keep their epochs. */
  pairs(ends: ReadonlyMap<LogId, Position>, nowMs: number): readonly KvPair[] {
    return this.#tables
      .split(ends)
      .flatMap(([, table, own]) => Array.from(entriesOfRestore(table.names, own, nowMs), ([name, entry]) => table.pairWith(name, entry)))
  }

  /** The epoch entries that a restored engine writes into the running cluster. */
  entries(ends: ReadonlyMap<LogId, Position>, nowMs: number): RestoredLogs['entries'] {
    return this.#tables
      .split(ends)
      .flatMap(([tenant, { names }, own]) =>
        Array.from(entriesOfRestore(names, own, nowMs), ([name, entry]) => ({ tenant, table: LEADER_EPOCHS_TABLE, name, entry })),
      )
  }
}
