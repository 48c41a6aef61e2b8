// SPDX-License-Identifier: Apache-2.0
// What the `s3` and `directory` sinks have in common: the formats, and their settings.
import * as z from 'zod'
import { must } from '#base/assert'
import { MEMBER_TYPES } from '#schema'
import { timeDefects, timeSettings } from '../device-time.ts'
import { recordJson } from '../record-json.ts'
import type { Sink, SinkServices, SinkType } from '../sink.ts'
import type { FileStore } from './file-store.ts'
import { fileContent, fileName } from './record-file.ts'
import { COLUMNS_MAX } from './table/columns.ts'
import { previewRow, TableSink } from './table/table-sink.ts'

export const FORMAT_SCHEMA = z.object({
  format: z
    .enum(['jsonl', 'parquet', 'table'])
    .default('jsonl')
    .describe('File format: JSON Lines (one message per line), Parquet, or a table of typed columns in Parquet.'),
  columns: z
    .record(z.string().min(1).max(256), z.enum(MEMBER_TYPES))
    .refine((columns) => Object.keys(columns).length <= COLUMNS_MAX, `expected at most ${COLUMNS_MAX} columns`)
    .optional()
    .describe('Columns of a table besides those of the schema, for fields of `set` or payload members: { temp = "double" }.'),
  ...timeSettings('The time that partitions a table'),
})
export type FormatSettings = z.output<typeof FORMAT_SCHEMA>

/** Few large files are read faster than many small ones. A table's batch usually ends at the connector's buffer. */
const BATCH = Object.freeze({ records: 10_000, waitMs: 60_000 })
const TABLE_BATCH = Object.freeze({ ...BATCH, records: 100_000 })

export const FILE_SINK_PARTS = {
  writesTable: ({ format }) => format === 'table',
  batch: ({ format }) => (format === 'table' ? TABLE_BATCH : BATCH),
  preview: (settings, record, schemas) =>
    settings.format === 'table'
      ? previewRow(settings, record, schemas)
      : { name: fileName([record], settings.format), record: recordJson(record) },
} satisfies Partial<SinkType<FormatSettings>>

export function formatDefects(settings: FormatSettings): string[] {
  if (settings.format === 'table') return timeDefects(settings)
  return (['columns', 'time', 'time_unit'] as const).flatMap((key) => (settings[key] === undefined ? [] : `${key}: needs format = "table"`))
}

export function openFileSink(store: FileStore, settings: FormatSettings, { clock, table }: SinkServices): Sink {
  const { format } = settings
  if (format === 'table') return new TableSink(store, settings, clock, must(table, 'a table has a journal'))
  return {
    write: async (records) =>
      store.put({ name: fileName(records, format), content: await fileContent(records, format), keepsExisting: false }),
    close: () => store.close(),
  }
}
