// SPDX-License-Identifier: Apache-2.0
// What the runtime gives a sink that writes a table: a durable record of its columns and of its open batch, and the schemas of records.
import type { Candidates, CompiledSchema, MemberType } from '#schema'

/**
 * The journal is part of one metadata value of at most 256 KiB. These are its shares as JSON. The rest is for the offsets, and for a
 * batch's days, of which there can be 10,000 in 60 KiB.
 */
export const JOURNAL_BYTES_MAX = Object.freeze({ columns: 96 * 1024, settings: 32 * 1024 })

/** The settings that decide which rows an input becomes, and their partitions. */
export const ROW_KEYS = ['filter', 'payload_type', 'decode', 'each', 'where', 'set', 'time_zone', 'format', 'columns', 'time', 'time_unit']

type Settings = Readonly<Record<string, unknown>>

export const rowSettingsOf = (table: Settings): Settings =>
  Object.fromEntries(Object.entries(table).filter(([key]) => ROW_KEYS.includes(key)))

export const journalBytesOf = (value: Settings | TableColumn): number => Buffer.byteLength(JSON.stringify(value))

export function journalDefects(table: Settings): string[] {
  const { settings } = JOURNAL_BYTES_MAX
  if (journalBytesOf(rowSettingsOf(table)) <= settings) return []
  return [`format: the filters, expressions and columns of a table may have ${settings / 1024} KiB together`]
}

export interface TableColumn {
  readonly name: string
  /** The payload member or field of `set` that it holds. */
  readonly member: string
  readonly type: MemberType
}

/** The files that may exist of a batch. */
export interface BatchFiles {
  /** Since 1970. */
  readonly days: readonly number[]
  /** In all files together. */
  readonly rows: number
}

export interface TableJournal {
  readonly columns: readonly TableColumn[]
  /** Set if the batch that is being written was saved before, here or by an earlier owner. */
  readonly batch: BatchFiles | undefined
  /**
   * Saves the batch that is being written, which begins with the record `firstId`, and resolves with its name. Until it is written, any owner of the
   * connector gets the same records as one batch. Undefined if this node no longer owns the connector.
   */
  save(columns: readonly TableColumn[], files: BatchFiles, firstId: string): Promise<string | undefined>
}

export interface RecordSchemas {
  /** Equal for equal schemas. */
  readonly key: string
  readonly schemas: Candidates<CompiledSchema> | undefined
}
