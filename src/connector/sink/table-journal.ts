// SPDX-License-Identifier: Apache-2.0
// What the runtime gives a sink that writes a table: a durable record of its columns and of its open batch, and the schemas of records.
import type { Candidates, CompiledSchema, MemberType } from '#schema'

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
