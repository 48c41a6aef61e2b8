// SPDX-License-Identifier: Apache-2.0
// The rows of one partition as a Parquet file.
import type { LoopShare } from '#base/async/loop-share'
import { loadOptional } from '#base/optional-package'
import type { MemberType } from '#schema'
import type { TableColumn } from '../../table-journal.ts'
import type { Row } from './rows.ts'

/** The event loop waits while a row group is encoded. */
const ROW_GROUP_ROWS = 4096

const TEXT = { type: 'BYTE_ARRAY', converted_type: 'UTF8' } as const

const ELEMENTS = {
  boolean: { type: 'BOOLEAN' },
  long: { type: 'INT64' },
  double: { type: 'DOUBLE' },
  string: TEXT,
  timestamp: {
    type: 'INT64',
    converted_type: 'TIMESTAMP_MICROS',
    logical_type: { type: 'TIMESTAMP', isAdjustedToUTC: true, unit: 'MICROS' },
  },
  // The library's JSON type would quote the text again.
  json: TEXT,
  bytes: { type: 'BYTE_ARRAY' },
} as const satisfies Record<MemberType | 'bytes', object>

export interface FileColumn {
  readonly name: string
  readonly type: keyof typeof ELEMENTS
  readonly read: (row: Row) => unknown
}

/** `indexes` selects among the typed columns. */
export const fileColumns = (all: readonly TableColumn[], indexes: ReadonlySet<number>): readonly FileColumn[] => [
  { name: 'event_time', type: 'timestamp', read: ({ eventTime }) => BigInt(eventTime) },
  ...all.flatMap(({ name, type }, index) => (indexes.has(index) ? { name, type, read: ({ cells }: Row) => cells[index] ?? null } : [])),
  { name: 'mqtt_id', type: 'string', read: ({ record }) => record.id },
  { name: 'mqtt_topic', type: 'string', read: ({ record }) => record.topic },
  { name: 'mqtt_time', type: 'timestamp', read: ({ record }) => BigInt(Math.floor(record.timeMs) * 1000) },
  { name: 'mqtt_rest', type: 'json', read: ({ rest }) => rest },
  { name: 'mqtt_payload', type: 'bytes', read: ({ payload }) => payload },
  { name: 'mqtt_error', type: 'string', read: ({ error }) => error },
]

/** Rejects with platformUnsupported when the package is missing. */
export async function tableFile(columns: readonly FileColumn[], rows: readonly Row[], share: LoopShare): Promise<Buffer> {
  const { ByteWriter, ParquetWriter } = await loadOptional('hyparquet-writer', () => import('hyparquet-writer'))
  const elements = columns.map(({ name, type }) => ({ name, repetition_type: 'OPTIONAL', ...ELEMENTS[type] }))
  const writer = new ByteWriter()
  const parquet = new ParquetWriter({ writer, schema: [{ name: 'root', num_children: columns.length }, ...elements] })
  for (let start = 0; start < rows.length; start += ROW_GROUP_ROWS) {
    await share.enter()
    const group = rows.slice(start, start + ROW_GROUP_ROWS)
    parquet.write({ columnData: columns.map(({ name, read }) => ({ name, data: group.map(read) })), rowGroupSize: ROW_GROUP_ROWS })
  }
  parquet.finish()
  return Buffer.from(writer.getBuffer())
}
