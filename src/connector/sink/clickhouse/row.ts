// SPDX-License-Identifier: Apache-2.0
// Maps a record to the columns of a table.
import * as z from 'zod'
import { formatRfc3339 } from '#base/text/rfc3339'
import { parseValue, stringifyValue } from '#base/value/json'
import { isValueObject } from '#base/value/value'
import { payloadOf } from '#contract/record/payload'
import { RecordError } from '../record-error.ts'
import type { SinkRecord } from '../sink.ts'
import { excerptOf } from '../web-sink.ts'
import { type Convert, converterFor } from './column-value.ts'

type Row = Readonly<Record<string, unknown>>

interface Column {
  readonly type: string
  readonly hasDefault: boolean
  readonly convert: Convert
}

/** The columns that an insert can fill, by name. */
export type Columns = ReadonlyMap<string, Column>

const DESCRIPTION = z.object({ value: z.object({ name: z.string(), type: z.string(), default_type: z.string().default('') }) })

/** Reads the output of DESCRIBE TABLE in JSONEachRow. Undefined when the text is something else. */
export function parseColumns(text: string): Columns | undefined {
  const columns = new Map<string, Column>()
  for (const line of text.trim().split('\n')) {
    const column = DESCRIPTION.safeParse(parseValue(line)).data?.value
    if (column === undefined) return undefined
    const { name, type, default_type: kind } = column
    if (kind !== 'MATERIALIZED' && kind !== 'ALIAS') columns.set(name, { type, hasDefault: kind !== '', convert: converterFor(type) })
  }
  return columns
}

/**
 * Members of the payload take precedence over metadata of the same name, such as `id` and `time`, unless the table has a `payload` column. Such a table keeps those
 * members in that column, and deduplicates by the record's id. Throws a RecordError when the row would not hold the record's values.
 */
export function rowOf(record: SinkRecord, columns: Columns): Row {
  const metadata = metadataOf(record)
  const members = membersOf(record)
  const keepsPayload = columns.has('payload')
  const row: [string, unknown][] = []
  let hasValue = keepsPayload
  for (const [name, column] of columns) {
    const isReserved = Object.hasOwn(metadata, name) && (keepsPayload || name.startsWith('mqtt_'))
    const own = memberOf(record.fields, name)
    const value = own !== undefined || isReserved ? own : memberOf(members, name)
    if (value !== undefined) row.push([name, fitted(value, name, column)])
    else if (Object.hasOwn(metadata, name)) row.push([name, metadataFor(metadata[name], column)])
    hasValue ||= value !== undefined
  }
  if (keepsPayload && metadata['payload_base64'] !== '' && !columns.has('payload_base64'))
    throw new RecordError('the payload is not UTF-8, and the table has no column payload_base64')
  if (!hasValue && [...columns].some(([name, { hasDefault }]) => !hasDefault && !Object.hasOwn(metadata, name)))
    throw new RecordError(
      isValueObject(record.json) ? 'no member of the payload matches a column' : 'the payload is not a valid JSON object',
    )
  return Object.fromEntries(row)
}

/** Everything that a table with a `payload` column can take from a record. */
export const previewRow = (record: SinkRecord): Row => ({ ...membersOf(record), ...metadataOf(record), ...record.fields })

const membersOf = ({ json }: SinkRecord): Row => (isValueObject(json) ? json : {})

/** The columns of a Nested structure are named 'parent.child'. */
function memberOf(object: Row, name: string): unknown {
  if (Object.hasOwn(object, name)) return object[name]
  const dot = name.indexOf('.')
  const parent = dot === -1 ? undefined : memberOf(object, name.slice(0, dot))
  return isValueObject(parent) ? memberOf(parent, name.slice(dot + 1)) : undefined
}

function metadataOf(record: SinkRecord): Row {
  const { id, topic, qos, retain } = record
  const time = formatRfc3339(record.timeMs)
  const content = payloadOf(record)
  const [payload, base64] = typeof content === 'string' ? [content, ''] : ['', content.toString('base64')]
  return { id, topic, time, qos, retain, payload, payload_base64: base64, mqtt_id: id, mqtt_topic: topic, mqtt_time: time }
}

/** The server parses metadata itself, so the time of storage may go to a column of whole seconds. Older servers read no booleans. */
const metadataFor = (value: unknown, { convert }: Column): unknown => (typeof value === 'boolean' ? (convert(value) ?? value) : value)

function fitted(value: unknown, name: string, { type, hasDefault, convert }: Column): unknown {
  const converted = value === null && hasDefault ? null : convert(value)
  if (converted === undefined) throw new RecordError(`${excerptOf(stringifyValue(value))} does not fit the column ${name} of type ${type}`)
  return converted
}
