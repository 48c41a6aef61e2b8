// SPDX-License-Identifier: Apache-2.0
// How records are bound to a statement, given the columns of its table. MySQL reports no parameter types, so a value outside a known column keeps its own type.
import type { SqlConnection, SqlValue } from '#base/port/backends'
import { numberText } from '#base/value/number'
import { isExactNumber } from '#base/value/value'
import { type ColumnRule, columnEncoder, fitsFloat } from '../column-value.ts'
import { RecordError } from '../record-error.ts'
import type { SinkRecord } from '../sink.ts'
import { findColumn } from '../statement-target.ts'
import { type Placeholder, placeholderName } from '../template.ts'
import type { Insert } from './insert.ts'
import { CODES, errorNumber } from './mysql-error.ts'

export interface Column {
  readonly name: string
  /** For example 'decimal(5,2) unsigned'. */
  readonly type: string
}

export interface Plan {
  /** Throws RecordError. */
  readonly encode: (record: SinkRecord) => readonly SqlValue[]
  /** False for engines such as MyISAM, which keep the first rows of a failed statement. */
  readonly canRollBack: boolean
  /** The server's `max_allowed_packet`. */
  readonly packetBytesMax: number
}

/** Invisible columns come last, because an insert without a column list skips them. Empty for a missing table. */
export async function readColumns(connection: SqlConnection, table: string): Promise<readonly Column[]> {
  const rows = await show(connection, `show columns from ${table}`)
  const rank = (row: (typeof rows)[number]): number => Number(/invisible/i.test(String(row['Extra'])))
  return rows.toSorted((a, b) => rank(a) - rank(b)).map((row) => ({ name: String(row['Field']), type: String(row['Type']) }))
}

/** Rejects with the server's error if the statement is invalid. */
export async function planInsert(connection: SqlConnection, insert: Insert, columns: readonly Column[]): Promise<Plan> {
  const { text, target, places } = insert
  await connection.describe(text)
  const [limits] = await connection.query('select @@max_allowed_packet as bytes')
  const [table] = target === undefined ? [] : await show(connection, `show create table ${target.table}`)
  const definition = String(table?.['Create Table'] ?? '')
  const encoders = places.map((placeholder, at) => {
    const column = findColumn(columns, target?.columns[at])
    if (column === undefined) return untypedEncoder(placeholder)
    // MariaDB's JSON is longtext with a check constraint.
    return typedEncoder(placeholder, definition.includes(`json_valid(\`${column.name}\`)`) ? 'json' : column.type)
  })
  return {
    encode: (record) => {
      const values = insert.values(record)
      return encoders.map((encode, at) => encode(values[at]))
    },
    canRollBack: !/^\) ENGINE=(MyISAM|MRG_MyISAM|Aria|MEMORY|CSV|ARCHIVE)\b/im.test(definition),
    packetBytesMax: Number(limits?.['bytes']),
  }
}

/** A user with column privileges only may not see the table's definition. */
const show = (connection: SqlConnection, statement: string): ReturnType<SqlConnection['query']> =>
  connection.query(statement).catch((error: unknown) => {
    if (errorNumber(error) === CODES.noSuchTable || errorNumber(error) === CODES.tableAccessDenied) return []
    throw error
  })

function typedEncoder(placeholder: Placeholder, type: string): (value: unknown) => SqlValue {
  const rule = ruleOf(type)
  const encode = columnEncoder(placeholder, { name: type, rule })
  const isNumeric = rule.kind === 'decimal' || rule.kind === 'float'
  const [isBits, isEnumeration, isYear] = [/^bit/, /^(enum|set)/, /^year/].map((pattern) => pattern.test(type))
  return (value) => {
    if ((isNumeric && typeof value === 'boolean') || (isBits && Buffer.isBuffer(value))) return value
    const text = encode(value)
    if (typeof text !== 'string') return text
    // The server would read these as character codes, as the position of a member, and as a two-digit year.
    if (
      (isBits && int64(text) === undefined) ||
      (isEnumeration && /^\d+$/.test(text) && !type.includes(`'${text}'`)) ||
      (isYear && text.length < 4)
    )
      throw new RecordError(`${placeholderName(placeholder)} is not a value of ${type}`)
    if (isBits) return BigInt(text)
    // The session is in UTC, and MariaDB rejects every zone suffix.
    return rule.kind === 'time' || rule.kind === 'date' ? text.replace(/(Z|\+00:?00)$/, '') : text
  }
}

/** Integers are bound as BIGINT, because the server prints a long DOUBLE with an exponent. */
function untypedEncoder(placeholder: Placeholder): (value: unknown) => SqlValue {
  const encode = columnEncoder(placeholder, { name: 'text', rule: { kind: 'text' } })
  return (value) => {
    if (typeof value === 'boolean' || Buffer.isBuffer(value)) return value
    if (typeof value !== 'number' && typeof value !== 'bigint' && !isExactNumber(value)) return encode(value)
    const text = numberText(value)
    return int64(text) ?? (/[.e]/i.test(text) && fitsFloat(text, 64) ? Number(text) : text)
  }
}

/** Signed or unsigned. */
function int64(text: string): bigint | undefined {
  const integer = /^-?\d{1,20}$/.test(text) ? BigInt(text) : undefined
  return integer !== undefined && integer >= -(2n ** 63n) && integer < 2n ** 64n ? integer : undefined
}

function ruleOf(type: string): ColumnRule {
  const [, name = '', size = '0', scale] = /^(\w+)(?:\((\d+)(?:,(\d+))?\))?/.exec(type) ?? []
  if (/^((tiny|small|medium|big)?int|decimal|bit|year)$/.test(name)) return { kind: 'decimal', scale: Number(scale ?? 0) }
  if (name === 'float' || name === 'double')
    return { kind: 'float', bits: name === 'float' ? 32 : 64, ...(scale !== undefined && { scale: Number(scale) }) }
  if (name === 'char' || name === 'varchar') return { kind: 'text', lengthMax: Number(size) }
  if (name === 'binary') return { kind: 'bytes', length: Number(size) }
  if (/blob|varbinary|vector|geom|point|linestring|polygon/.test(name)) return { kind: 'bytes' }
  // MySQL converts an offset and MariaDB rejects it. Neither drops it.
  if (name.includes('time')) return { kind: 'time', precision: Number(size), hasZone: true }
  if (name === 'date' || name === 'json') return { kind: name }
  return { kind: name.endsWith('text') ? 'text' : 'other' }
}
