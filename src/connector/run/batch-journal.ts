// SPDX-License-Identifier: Apache-2.0
// Keeps a table's columns and its open batch in the connector's progress record. A batch is saved before any of it is written, and
// reaches from the saved offsets to `ends`. An owner that finds one reads exactly those inputs again, under the same settings (D-4700).

import type { Random } from '#base/port/random'
import type { ConnectorTable } from '../definition/definition.ts'
import type { Offsets } from '../link/cursor.ts'
import { sinkTypeOf } from '../sink/sink-types.ts'
import { type BatchFiles, ROW_KEYS, rowSettingsOf, type TableColumn, type TableJournal } from '../sink/table-journal.ts'

export interface OpenBatch extends BatchFiles {
  readonly name: string
  /** For each log with inputs in the batch, the offset after it. */
  readonly ends: Offsets
  /** The ROW_KEYS of the connector when the batch began. */
  readonly settings: ConnectorTable
}

export interface TableProgress {
  readonly columns: readonly TableColumn[]
  readonly batch?: OpenBatch | undefined
}

export interface JournalHost {
  readonly saved: TableProgress | undefined
  /** The definition that the run has. */
  readonly table: ConnectorTable
  /** Saves the connector's progress now. Resolves with false if this node no longer owns the connector. */
  readonly checkpoint: () => Promise<boolean>
}

/** The definition under which an open batch is repeated: its own rows, to today's destination. Undefined if that takes no table. */
export function tableForRepeat(table: ConnectorTable, batch: OpenBatch | undefined): ConnectorTable | undefined {
  if (batch === undefined || sinkTypeOf(String(table['type']))?.writesTable === undefined) return undefined
  const destination = Object.entries(table).filter(([key]) => !ROW_KEYS.includes(key) && key !== 'key')
  return { ...Object.fromEntries(destination), ...batch.settings }
}

export class BatchJournal implements TableJournal {
  columns: readonly TableColumn[]
  batch: OpenBatch | undefined
  readonly #host: JournalHost
  readonly #random: Pick<Random, 'range'>
  readonly #ends: () => Offsets

  /** `ends` returns the end offsets of the batch in flight. */
  constructor(host: JournalHost, random: Pick<Random, 'range'>, ends: () => Offsets) {
    this.columns = host.saved?.columns ?? []
    this.batch = host.saved?.batch
    this.#host = host
    this.#random = random
    this.#ends = ends
  }

  get progress(): TableProgress {
    return { columns: this.columns, batch: this.batch }
  }

  async save(columns: readonly TableColumn[], files: BatchFiles, firstId: string): Promise<string | undefined> {
    const batch = { ...(this.batch ?? this.#open(firstId)), ...files }
    this.columns = columns
    this.batch = batch
    return (await this.#host.checkpoint()) ? batch.name : undefined
  }

  /** Must be called in the turn in which the offsets pass the batch. */
  close(): void {
    this.batch = undefined
  }

  /** The name is random, because another connector, or this one after a restore, may begin a different batch with the same record. */
  #open(firstId: string): Omit<OpenBatch, keyof BatchFiles> {
    const suffix = this.#random.range(0, 2 ** 31).toString(16)
    return { name: `${firstId}_${suffix}`, ends: this.#ends(), settings: rowSettingsOf(this.#host.table) }
  }
}
