// SPDX-License-Identifier: Apache-2.0
// Records as a table in a Parquet file, compressed with Snappy.
import { loadOptional } from '#base/optional-package'
import { stringifyValue } from '#base/value/json'
import { payloadOf } from '#contract/record/payload'
import type { SinkRecord } from '../sink.ts'

/** A payload is in `payload` when it is text, else in `payload_bytes`. */
export async function parquetOf(records: readonly SinkRecord[]): Promise<Buffer> {
  const { parquetWriteBuffer } = await loadOptional('hyparquet-writer', () => import('hyparquet-writer'))
  const payloads = records.map(payloadOf)
  const columnData = [
    { name: 'id', type: 'STRING', data: records.map(({ id }) => id), nullable: false },
    { name: 'topic', type: 'STRING', data: records.map(({ topic }) => topic), nullable: false },
    { name: 'time', type: 'TIMESTAMP', data: records.map(({ timeMs }) => BigInt(timeMs)), nullable: false },
    { name: 'qos', type: 'INT32', data: records.map(({ qos }) => qos), nullable: false },
    { name: 'retain', type: 'BOOLEAN', data: records.map(({ retain }) => retain), nullable: false },
    { name: 'payload', type: 'STRING', data: payloads.map((payload) => (typeof payload === 'string' ? payload : null)) },
    { name: 'payload_bytes', type: 'BYTE_ARRAY', data: payloads.map((payload) => (typeof payload === 'string' ? null : payload)) },
    {
      name: 'fields',
      type: 'STRING',
      data: records.map(({ fields }) => (Object.keys(fields).length === 0 ? null : stringifyValue(fields))),
    },
    { name: 'properties', type: 'STRING', data: records.map(propertiesOf) },
  ]
  return Buffer.from(parquetWriteBuffer({ columnData }))
}

/** A JSON array of [name, value] pairs, as in JSON Lines: names may repeat, and their order matters. */
const propertiesOf = ({ properties: { userProperties } }: SinkRecord): string | null =>
  userProperties === undefined ? null : JSON.stringify(userProperties)
