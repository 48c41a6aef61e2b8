// SPDX-License-Identifier: Apache-2.0
// The name and content of a batch file. Both are deterministic, which makes retries idempotent.
//
//   name := day '/' id of the first record '_' position of the last one '_' checksum of all ids '.' ending
import { crc32c } from '#base/binary/crc32c'
import { formatRfc3339 } from '#base/text/rfc3339'
import { recordJsonText } from '../record-json.ts'
import type { SinkRecord } from '../sink.ts'
import { parquetOf } from './parquet.ts'

type Format = 'jsonl' | 'parquet'

/** Another batch may begin and end with the same records: the checksum tells them apart. The day is that of the first record, in UTC. */
export function fileName(records: readonly SinkRecord[], format: Format): string {
  const [first, last] = [records[0] as SinkRecord, records.at(-1) as SinkRecord]
  const checksum = crc32c(Buffer.from(records.map(({ id }) => id).join()))
    .toString(16)
    .padStart(8, '0')
  return `${formatRfc3339(first.timeMs).slice(0, 10)}/${first.id}_${last.id.slice(last.id.lastIndexOf('-') + 1)}_${checksum}.${format}`
}

/** Rejects with platformUnsupported when the package for the format is missing. */
export const fileContent = async (records: readonly SinkRecord[], format: Format): Promise<Buffer> =>
  format === 'parquet' ? await parquetOf(records) : Buffer.from(records.map((record) => `${recordJsonText(record)}\n`).join(''))
