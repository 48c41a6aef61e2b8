// SPDX-License-Identifier: Apache-2.0
// Reads the types of parameters and columns from PostgreSQL's catalog.
import type { SqlConnection } from '#base/port/backends'
import type { ColumnRule, ColumnType } from '../column-value.ts'

export interface Column {
  readonly name: string
  readonly oid: number
  /** The type modifier: length, precision or scale. -1 for none. */
  readonly modifier: number
}

export interface ParameterType extends ColumnType {
  /** `rule` then applies to the elements. */
  readonly isArray: boolean
  /** The array type that carries one value per record. Undefined if `unnest` would not return the values unchanged. */
  readonly batchType: string | undefined
}

interface TypeRow {
  readonly name: string
  readonly typname: string
  readonly typcategory: string
  readonly typelem: number
  readonly typbasetype: number
  readonly typtypmod: number
  readonly batch_type: string | null
}

/** Length modifiers and those of `numeric` include the four bytes of a varlena header. */
const HEADER_BYTES = 4
const MICROSECOND_DIGITS = 6
const NAME_LENGTH_MAX = 63

const COLUMNS = `select attname as name, atttypid as oid, atttypmod as modifier from pg_catalog.pg_attribute
  where attrelid = to_regclass($1) and attnum > 0 and not attisdropped order by attnum`
// With the modifier -1, format_type writes `bpchar` and `"bit"`. A cast to `character` or `bit` would cut values to length 1.
const TYPE = `select format_type(oid, $2) as name, typname, typcategory, typelem, typbasetype, typtypmod,
  case when typarray <> 0 and typdelim = ',' and typcategory not in ('A', 'C', 'P') then format_type(typarray, -1) end as batch_type
  from pg_catalog.pg_type where oid = $1`

/** Empty for a missing table. */
export const readColumns = async (connection: SqlConnection, table: string): Promise<readonly Column[]> =>
  (await connection.query(COLUMNS, [table])) as unknown as readonly Column[]

/** Follows domains and arrays to their base type. */
export async function readType(connection: SqlConnection, oid: number, modifier: number): Promise<ParameterType> {
  const [row] = (await connection.query(TYPE, [oid, modifier])) as unknown as readonly [TypeRow]
  const own = { name: row.name, batchType: row.batch_type ?? undefined }
  if (row.typbasetype !== 0) return { ...(await readType(connection, row.typbasetype, row.typtypmod)), ...own }
  if (row.typcategory === 'A') return { ...(await readType(connection, row.typelem, modifier)), ...own, isArray: true }
  return { ...own, rule: ruleOf(row, modifier), isArray: false }
}

function ruleOf({ typname, typcategory }: TypeRow, modifier: number): ColumnRule {
  switch (typname) {
    case 'int2':
    case 'int4':
    case 'int8':
      return { kind: 'decimal', scale: 0 }
    case 'numeric':
      // The scale is the low 11 bits, signed.
      return modifier < 0 ? { kind: 'other' } : { kind: 'decimal', scale: ((modifier - HEADER_BYTES) << 21) >> 21 }
    case 'money':
      return { kind: 'decimal', scale: 2 }
    case 'float4':
      return { kind: 'float', bits: 32 }
    case 'float8':
      return { kind: 'float', bits: 64 }
    case 'varchar':
    case 'bpchar':
      return modifier < 0 ? { kind: 'text' } : { kind: 'text', lengthMax: modifier - HEADER_BYTES }
    case 'char':
      return { kind: 'text', lengthMax: 1 }
    case 'name':
      return { kind: 'text', lengthMax: NAME_LENGTH_MAX }
    case 'bytea':
      return { kind: 'bytes' }
    case 'json':
    case 'jsonb':
      return { kind: 'json' }
    case 'date':
      return { kind: 'date' }
    case 'time':
    case 'timetz':
    case 'timestamp':
    case 'timestamptz':
      return { kind: 'time', precision: modifier < 0 ? MICROSECOND_DIGITS : modifier, hasZone: typname.endsWith('tz') }
    default:
      return { kind: typcategory === 'S' ? 'text' : 'other' }
  }
}
