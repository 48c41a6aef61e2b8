// SPDX-License-Identifier: Apache-2.0
// How records are bound to a statement, given the types that the server reports for its parameters and columns.
import type { SqlConnection, SqlValue } from '#base/port/backends'
import { columnEncoder } from '../column-value.ts'
import { RecordError } from '../record-error.ts'
import type { SinkRecord } from '../sink.ts'
import { findColumn } from '../statement-target.ts'
import { type Placeholder, placeholderName } from '../template.ts'
import { type Column, type ParameterType, readType } from './catalog.ts'
import type { Insert } from './insert.ts'
import { sqlState } from './postgresql-error.ts'
import { unnestText } from './statement-forms.ts'

export interface Plan {
  /** Throws RecordError. */
  readonly encode: (record: SinkRecord) => readonly SqlValue[]
  /** The statement that takes one array per parameter, if the server accepts that form. */
  readonly unnest: string | undefined
}

/** Rejects with the server's error if the statement is invalid. */
export async function planInsert(connection: SqlConnection, insert: Insert, columns: readonly Column[]): Promise<Plan> {
  const oids = await connection.describe(insert.text)
  const types: ParameterType[] = []
  for (const [at, oid] of oids.entries()) {
    const column = findColumn(columns, insert.target?.columns[at])
    const type = await readType(connection, oid, column?.oid === oid ? column.modifier : -1)
    // A cast or another expression asks for the server's own conversion.
    const isConverted = insert.target !== undefined && column === undefined && ['float', 'time', 'date', 'json'].includes(type.rule.kind)
    types.push(isConverted ? { ...type, rule: { kind: 'other' } } : type)
  }
  // A placeholder in a comment has no parameter. The server reports the mismatch when the statement runs.
  const encoders = insert.sql.places.map((placeholder, at) => parameterEncoder(placeholder, types[at] ?? UNUSED))
  return {
    encode: (record) => {
      const values = insert.values(record)
      return encoders.map((encode, at) => encode(values[at], record))
    },
    unnest: await acceptedUnnest(connection, insert, types),
  }
}

const UNUSED: ParameterType = { name: 'text', rule: { kind: 'text' }, isArray: false, batchType: undefined }

function parameterEncoder(placeholder: Placeholder, type: ParameterType): (value: unknown, record: SinkRecord) => SqlValue {
  const encode = columnEncoder(placeholder, type)
  const scalar = (value: unknown): SqlValue => {
    const encoded = encode(value)
    if (typeof encoded === 'string' && encoded.includes('\0'))
      throw new RecordError(`${placeholderName(placeholder)} contains a NUL character, which PostgreSQL stores only as bytea`)
    return encoded
  }
  if (!type.isArray) return scalar
  const element = (value: unknown): SqlValue => (Array.isArray(value) && type.rule.kind !== 'json' ? value.map(element) : scalar(value))
  const arrayLiteral = columnEncoder(placeholder, { name: type.name, rule: { kind: 'other' } })
  const isPayload = placeholder[0] === 'payload' && placeholder.length === 1
  return (value, record) => {
    const array = isPayload ? (record.parent ?? record).json : value
    return Array.isArray(array) ? array.map(element) : arrayLiteral(value)
  }
}

async function acceptedUnnest(connection: SqlConnection, { rows }: Insert, types: readonly ParameterType[]): Promise<string | undefined> {
  const arrays = types.flatMap(({ batchType }) => batchType ?? [])
  if (rows === undefined || arrays.length < types.length) return undefined
  const text = unnestText(rows, arrays)
  try {
    await connection.describe(text)
    return text
  } catch (error) {
    // For example `default` in the row.
    if (/^(42|0A)/.test(sqlState(error))) return undefined
    throw error
  }
}
