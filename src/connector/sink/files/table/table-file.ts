// SPDX-License-Identifier: Apache-2.0
// The rows of one partition as a Parquet file.
import type { ParquetWriter } from 'hyparquet-writer'
import type { LoopShare } from '#base/async/loop-share'
import { slicesOf } from '#base/collection/slices'
import { loadOptional } from '#base/optional-package'
import type { MemberType } from '#schema'
import type { TableColumn } from '../../table-journal.ts'
import type { Row } from './rows.ts'

const ROW_GROUP_ROWS = 16_384
/** What is encoded between two checks of the event loop's budget. A column has a cost even without rows. */
const STEP = { cells: 16_384, columns: 64 } as const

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
  /** The values hardly repeat, so no dictionary is tried. */
  readonly isDistinct?: true
}

/** `indexes` selects among the typed columns. */
export const fileColumns = (all: readonly TableColumn[], indexes: ReadonlySet<number>): readonly FileColumn[] => [
  { name: 'event_time', type: 'timestamp', read: ({ eventTime }) => eventTime },
  ...all.flatMap(({ name, type }, index) => (indexes.has(index) ? { name, type, read: ({ cells }: Row) => cells[index] ?? null } : [])),
  // The library would allocate an ArrayBuffer for each string.
  { name: 'mqtt_id', type: 'string', read: ({ record }) => Buffer.from(record.id), isDistinct: true },
  { name: 'mqtt_topic', type: 'string', read: ({ record }) => record.topic },
  { name: 'mqtt_time', type: 'timestamp', read: ({ record }) => Math.floor(record.timeMs) * 1000 },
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
  for (let start = 0; start < rows.length; start += ROW_GROUP_ROWS)
    await writeRowGroup(parquet, columns, rows.slice(start, start + ROW_GROUP_ROWS), share)
  parquet.finish()
  return Buffer.from(writer.getBuffer())
}

/**
 * The library encodes a row group in one call, which would stall the event loop for a wide table. Each slice of the columns is
 * therefore written as a group of its own, and their metadata is joined. The bytes of the file are the same.
 */
async function writeRowGroup(
  parquet: ParquetWriter,
  columns: readonly FileColumn[],
  rows: readonly Row[],
  share: LoopShare,
): Promise<void> {
  const [groupsBefore, rowsBefore] = [parquet.row_groups.length, parquet.num_rows]
  for (const slice of slicesOf(columns, Math.min(STEP.columns, Math.ceil(STEP.cells / rows.length)))) {
    await share.enter()
    await parquet.write({ columnData: slice.map((column) => sourceOf(column, rows)), rowGroupSize: rows.length })
  }
  const parts = parquet.row_groups.splice(groupsBefore)
  parquet.row_groups.push({
    columns: parts.flatMap((part) => part.columns),
    num_rows: BigInt(rows.length),
    total_byte_size: parts.reduce((sum, part) => sum + part.total_byte_size, 0n),
    total_compressed_size: parts.reduce((sum, part) => sum + part.total_compressed_size, 0n),
  })
  parquet.num_rows = rowsBefore + BigInt(rows.length)
}

function sourceOf({ name, type, read, isDistinct }: FileColumn, rows: readonly Row[]) {
  const data = rows.map(read)
  // The library's dictionary takes 0 and -0 for one value.
  const isPlain = isDistinct === true || (type === 'double' && data.some((value) => Object.is(value, -0)))
  return { name, data, ...(isPlain && { encoding: 'PLAIN' as const }) }
}
