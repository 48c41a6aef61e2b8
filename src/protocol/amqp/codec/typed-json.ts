// SPDX-License-Identifier: Apache-2.0
// Field tables as JSON that keeps their wire types, for exported messages and for arguments. A value is plain where `tableFromJson` would give it its type
// anyway, and otherwise an object such as {"@type": "int32", "value": 7}.
import { isJsonObject } from '#base/text/json'
import { decodeUtf8 } from '#base/text/utf8'
import { isExactNumber } from '#base/value/value'
import { isBase64 } from '#contract/http/payload-input'
import { AmqpError } from './amqp-error.ts'
import { scalarFromJson } from './field-json.ts'
import { type FieldTable, type FieldValue, TABLE_DEPTH_MAX } from './field-table.ts'

const TYPE = '@type'
/** A string that is not UTF-8. */
const BINARY_STRING = 'binary-string'

const INTEGER_BITS = { int8: 8, uint8: 8, int16: 16, uint16: 16, int32: 32, uint32: 32, int64: 64, timestamp: 64 } as const

const typed = (type: string, value: unknown): object => ({ [TYPE]: type, value })

export const tableToTypedJson = (table: FieldTable): Record<string, unknown> =>
  Object.fromEntries(Array.from(table, ([key, field]) => [key, fieldToJson(field)]))

/**
 * Keeps only what decides whether two declarations are equivalent: the order of keys and the width of numbers do not. Has no null, which
 * TOML lacks.
 */
export const argumentsToJson = (table: FieldTable): Record<string, unknown> => normalTable(table, 'bytes')

/** Bindings also match strings with byte arrays. */
export const bindingArgumentsToJson = (table: FieldTable): Record<string, unknown> => normalTable(table, 'string')

const normalTable = (table: FieldTable, bytesAs: 'bytes' | 'string'): Record<string, unknown> =>
  Object.fromEntries([...table].sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, field]) => [key, normalField(field, bytesAs)]))

function normalField(field: FieldValue, bytesAs: 'bytes' | 'string'): unknown {
  switch (field.type) {
    case 'void':
      return { [TYPE]: 'void' }
    case 'bytes':
      return fieldToJson({ ...field, type: bytesAs })
    case 'float':
      return fieldToJson({ ...field, type: 'double' })
    case 'array':
      return field.value.map((item) => normalField(item, bytesAs))
    case 'table':
      return field.value.has(TYPE) ? typed('table', normalTable(field.value, bytesAs)) : normalTable(field.value, bytesAs)
    default:
      return field.type !== 'int64' && field.type.includes('int') ? field.value : fieldToJson(field)
  }
}

function fieldToJson(field: FieldValue): unknown {
  switch (field.type) {
    case 'boolean':
    case 'void':
      return field.value
    case 'string':
      return decodeUtf8(field.value) ?? typed(BINARY_STRING, field.value.toString('base64'))
    case 'bytes':
      return typed('bytes', field.value.toString('base64'))
    case 'int64':
    case 'timestamp':
      if (!Number.isSafeInteger(Number(field.value))) return typed(field.type, String(field.value))
      return field.type === 'int64' ? Number(field.value) : typed(field.type, Number(field.value))
    case 'float':
    case 'double': {
      const isFraction = Number.isFinite(field.value) && !Number.isInteger(field.value)
      if (isFraction) return field.type === 'double' ? field.value : typed(field.type, field.value)
      return typed(field.type, Object.is(field.value, -0) ? '-0' : String(field.value))
    }
    case 'decimal':
      return { ...typed('decimal', field.value), scale: field.scale }
    case 'array':
      return field.value.map(fieldToJson)
    case 'table':
      return field.value.has(TYPE) ? typed('table', tableToTypedJson(field.value)) : tableToTypedJson(field.value)
    default:
      return typed(field.type, field.value)
  }
}

/** Throws PRECONDITION_FAILED for a value that its type cannot hold. */
export function tableFromTypedJson(json: Readonly<Record<string, unknown>>, depth = 1): FieldTable {
  requireDepth(depth)
  return new Map(Object.entries(json).map(([key, value]) => [key, fieldFromJson(value, depth)]))
}

function fieldFromJson(json: unknown, depth: number): FieldValue {
  if (Array.isArray(json)) {
    requireDepth(depth + 1)
    return { type: 'array', value: json.map((item) => fieldFromJson(item, depth + 1)) }
  }
  if (!isJsonObject(json) || isExactNumber(json)) return scalarFromJson(json)
  if (!(TYPE in json)) return { type: 'table', value: tableFromTypedJson(json, depth + 1) }
  const field = typedField(json, depth)
  if (field === undefined) throw new AmqpError('PRECONDITION_FAILED', `expected a value of the type ${JSON.stringify(json[TYPE])}`)
  return field
}

function typedField({ [TYPE]: type, value, scale }: Readonly<Record<string, unknown>>, depth: number): FieldValue | undefined {
  switch (type) {
    case 'void':
      return { type, value: null }
    case 'table':
      return isJsonObject(value) ? { type, value: tableFromTypedJson(value, depth + 1) } : undefined
    case 'bytes':
    case BINARY_STRING:
      if (typeof value !== 'string' || !isBase64(value)) return undefined
      return { type: type === 'bytes' ? type : 'string', value: Buffer.from(value, 'base64') }
    case 'float':
    case 'double': {
      const isNumber = typeof value === 'number' || (typeof value === 'string' && (value === '-0' || String(Number(value)) === value))
      return isNumber ? { type, value: Number(value) } : undefined
    }
    case 'decimal':
      if (integerOf('int32', value) === undefined || integerOf('uint8', scale) === undefined) return undefined
      return { type, value: Number(value), scale: Number(scale) }
    default: {
      if (typeof type !== 'string' || !Object.hasOwn(INTEGER_BITS, type)) return undefined
      const name = type as keyof typeof INTEGER_BITS
      const integer = integerOf(name, value)
      if (integer === undefined) return undefined
      return name === 'int64' || name === 'timestamp' ? { type: name, value: integer } : { type: name, value: Number(integer) }
    }
  }
}

/** Undefined unless `json` is a number or a string of digits within the type's range. */
export function integerOf(type: keyof typeof INTEGER_BITS, json: unknown): bigint | undefined {
  if ((typeof json !== 'number' && typeof json !== 'string') || !/^-?\d{1,20}$/.test(String(json))) return undefined
  const integer = BigInt(json)
  const truncate = type.startsWith('int') ? BigInt.asIntN : BigInt.asUintN
  return truncate(INTEGER_BITS[type], integer) === integer ? integer : undefined
}

function requireDepth(depth: number): void {
  if (depth > TABLE_DEPTH_MAX) throw new AmqpError('PRECONDITION_FAILED', `field table is nested deeper than ${TABLE_DEPTH_MAX} levels`)
}
