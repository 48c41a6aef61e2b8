// SPDX-License-Identifier: Apache-2.0
// Field tables, with RabbitMQ's type tags, which differ from the specification's. Values keep their wire type, so they re-encode exactly.
// A table is validated in place before anything is allocated for it.
import { ByteReader } from '#base/binary/byte-reader'
import { ByteWriter } from '#base/binary/byte-writer'
import { getUint32 } from '#base/binary/bytes'
import { AmqpError } from './amqp-error.ts'
import { readShortString, writeShortString } from './short-string.ts'

export type FieldValue =
  | { readonly type: 'boolean'; readonly value: boolean }
  | { readonly type: 'int8' | 'uint8' | 'int16' | 'uint16' | 'int32' | 'uint32' | 'float' | 'double'; readonly value: number }
  /** A timestamp is in seconds. */
  | { readonly type: 'int64' | 'timestamp'; readonly value: bigint }
  /** `value` divided by ten to the power of `scale`. */
  | { readonly type: 'decimal'; readonly value: number; readonly scale: number }
  /** Clients also put binary data in strings. */
  | { readonly type: 'string' | 'bytes'; readonly value: Buffer }
  | { readonly type: 'array'; readonly value: readonly FieldValue[] }
  | { readonly type: 'table'; readonly value: FieldTable }
  | { readonly type: 'void'; readonly value: null }

/** In wire order. Of duplicate keys, the first is kept. */
export type FieldTable = ReadonlyMap<string, FieldValue>

export const EMPTY_TABLE: ReadonlyMap<string, FieldValue> = new Map()

/** The maximum nesting of tables and arrays, including the outermost table. */
export const TABLE_DEPTH_MAX = 64

type FieldType = FieldValue['type']

/** The value starts with its length as a u32. */
const VARIABLE = -1

const FORMATS: Readonly<Record<FieldType, { readonly tag: string; readonly bytes: number }>> = {
  boolean: { tag: 't', bytes: 1 },
  int8: { tag: 'b', bytes: 1 },
  uint8: { tag: 'B', bytes: 1 },
  int16: { tag: 's', bytes: 2 },
  uint16: { tag: 'u', bytes: 2 },
  int32: { tag: 'I', bytes: 4 },
  uint32: { tag: 'i', bytes: 4 },
  int64: { tag: 'l', bytes: 8 },
  float: { tag: 'f', bytes: 4 },
  double: { tag: 'd', bytes: 8 },
  decimal: { tag: 'D', bytes: 5 },
  timestamp: { tag: 'T', bytes: 8 },
  string: { tag: 'S', bytes: VARIABLE },
  bytes: { tag: 'x', bytes: VARIABLE },
  array: { tag: 'A', bytes: VARIABLE },
  table: { tag: 'F', bytes: VARIABLE },
  void: { tag: 'V', bytes: 0 },
}

/** Indexed by tag byte. 'L' is the specification's tag for int64, which py-amqp sends. */
const TYPES = Array.from({ length: 256 }, (_, byte) => {
  const tag = String.fromCharCode(byte)
  return tag === 'L' ? 'int64' : (Object.keys(FORMATS) as FieldType[]).find((type) => FORMATS[type].tag === tag)
})
const SIZES = TYPES.map((type) => type && FORMATS[type].bytes)

const malformed = (reason: string): AmqpError => new AmqpError('FRAME_ERROR', `field table ${reason}`)

export const stringField = (text: string): FieldValue => ({ type: 'string', value: Buffer.from(text) })
export const integerField = (value: number | bigint): FieldValue => ({ type: 'int64', value: BigInt(value) })

/** Undefined unless the field is a string. */
export const stringOf = (field: FieldValue | undefined): string | undefined =>
  field?.type === 'string' ? field.value.toString() : undefined

/** Undefined unless the field has an integer type. Values beyond 2^53 are rounded. */
export const integerOf = (field: FieldValue | undefined): number | undefined =>
  field !== undefined && familyOf(field) === 'integer' ? Number(field.value) : undefined

/** Compares values regardless of the width of numbers and the order of keys, because clients differ in both. */
export function areEquivalent(a: FieldValue | undefined, b: FieldValue | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  if (familyOf(a) !== familyOf(b)) return false
  if (a.type === 'table' && b.type === 'table') return areTablesEquivalent(a.value, b.value)
  if (a.type === 'array' && b.type === 'array')
    return a.value.length === b.value.length && a.value.every((item, index) => areEquivalent(item, b.value[index]))
  if (a.type === 'decimal' && b.type === 'decimal' && a.scale !== b.scale) return false
  return Buffer.isBuffer(a.value) ? a.value.equals(b.value as Buffer) : String(a.value) === String(b.value)
}

export const areTablesEquivalent = (a: FieldTable, b: FieldTable): boolean =>
  a.size === b.size && [...a].every(([key, field]) => areEquivalent(field, b.get(key)))

const familyOf = ({ type }: FieldValue): string => (type.includes('int') ? 'integer' : type === 'float' ? 'double' : type)

/** An upper bound on the heap that a decoded value takes. An empty table, which is 5 bytes on the wire, is the largest. */
const VALUE_HEAP_BYTES = 320

/** An upper bound on the memory of a decoded table, besides the bytes that it was decoded from. */
export function heapBytesOf(table: FieldTable): number {
  let bytes = 0
  for (const [key, field] of table) bytes += 2 * key.length + heapBytesOfValue(field)
  return bytes
}

function heapBytesOfValue(field: FieldValue): number {
  if (field.type === 'array') return field.value.reduce((sum, item) => sum + heapBytesOfValue(item), VALUE_HEAP_BYTES)
  return VALUE_HEAP_BYTES + (field.type === 'table' ? heapBytesOf(field.value) : 0)
}

/** Checks the entries in `bytes[start, end)`, in linear time and without allocating. */
export const validateTable = (bytes: Buffer, start: number, end: number): void => validateItems(bytes, start, end, true, 1)

function validateItems(bytes: Buffer, start: number, end: number, hasKeys: boolean, depth: number): void {
  if (depth > TABLE_DEPTH_MAX) throw malformed(`is nested deeper than ${TABLE_DEPTH_MAX} levels`)
  for (let at = start; at < end; ) {
    const tagAt = hasKeys ? at + 1 + (bytes[at] as number) : at
    at = valueEnd(bytes, tagAt, end)
    const type = TYPES[bytes[tagAt] as number]
    if (type === 'table' || type === 'array') validateItems(bytes, tagAt + 5, at, type === 'table', depth + 1)
  }
}

function valueEnd(bytes: Buffer, tagAt: number, end: number): number {
  if (tagAt >= end) throw malformed('is truncated')
  const size = SIZES[bytes[tagAt] as number]
  if (size === undefined) throw malformed(`has a value of unknown type ${bytes[tagAt]}`)
  const next = tagAt + 1 + (size === VARIABLE ? 4 + getUint32(bytes, tagAt + 1) : size)
  if (next > end) throw malformed('is truncated')
  return next
}

/** Decodes only the value of the ASCII `key` from the validated entries in `bytes[start, end)`. Allocates nothing if the key is absent. */
export function findField(bytes: Buffer, start: number, end: number, key: string): FieldValue | undefined {
  for (let at = start; at < end; ) {
    const tagAt = at + 1 + (bytes[at] as number)
    let isMatch = bytes[at] === key.length
    for (let index = 0; isMatch && index < key.length; index++) isMatch = bytes[at + 1 + index] === key.charCodeAt(index)
    if (isMatch) return readValue(new ByteReader(bytes, malformed, tagAt))
    at = valueEnd(bytes, tagAt, end)
  }
  return undefined
}

/** Decodes a table's entries, without the length prefix. Strings are views of `bytes`. */
export function decodeTable(bytes: Buffer): FieldTable {
  if (bytes.length === 0) return EMPTY_TABLE
  validateTable(bytes, 0, bytes.length)
  return readEntries(new ByteReader(bytes, malformed), bytes.length)
}

function readEntries(reader: ByteReader, length: number): FieldTable {
  const table = new Map<string, FieldValue>()
  for (const end = reader.offset + length; reader.offset < end; ) {
    const key = readShortString(reader)
    const field = readValue(reader)
    if (!table.has(key)) table.set(key, field)
  }
  return table
}

function readValue(reader: ByteReader): FieldValue {
  const type = TYPES[reader.uint8()] as FieldType
  const { bytes } = FORMATS[type]
  switch (type) {
    case 'boolean':
      return { type, value: reader.uint8() !== 0 }
    case 'int8':
    case 'int16':
    case 'int32':
      return { type, value: reader.bytes(bytes).readIntBE(0, bytes) }
    case 'uint8':
    case 'uint16':
    case 'uint32':
      return { type, value: reader.bytes(bytes).readUIntBE(0, bytes) }
    case 'int64':
      return { type, value: reader.bytes(bytes).readBigInt64BE() }
    case 'timestamp':
      return { type, value: reader.bytes(bytes).readBigUInt64BE() }
    case 'float':
      return { type, value: reader.bytes(bytes).readFloatBE() }
    case 'double':
      return { type, value: reader.bytes(bytes).readDoubleBE() }
    case 'decimal':
      return { type, scale: reader.uint8(), value: reader.uint32() | 0 }
    case 'string':
    case 'bytes':
      return { type, value: reader.bytes(reader.uint32()) }
    case 'array': {
      const value: FieldValue[] = []
      for (const end = reader.uint32() + reader.offset; reader.offset < end; ) value.push(readValue(reader))
      return { type, value }
    }
    case 'table':
      return { type, value: readEntries(reader, reader.uint32()) }
    case 'void':
      return { type, value: null }
  }
}

/** Encodes a table's entries, without the length prefix. */
export function encodeTable(table: FieldTable): Buffer {
  const writer = new ByteWriter()
  writeEntries(writer, table)
  return writer.take()
}

function writeEntries(writer: ByteWriter, table: FieldTable): void {
  for (const [key, field] of table) {
    writeShortString(writer, key)
    writeValue(writer, field)
  }
}

/** Nested values are written in place, so their bytes are not copied once per level. */
function writeValue(writer: ByteWriter, field: FieldValue): void {
  const { tag, bytes } = FORMATS[field.type]
  const lengthAt = writer.uint8(tag.charCodeAt(0)).length
  if (bytes === VARIABLE) writer.uint32(0)
  if (field.type === 'table') writeEntries(writer, field.value)
  else if (field.type === 'array') for (const item of field.value) writeValue(writer, item)
  else if (field.type !== 'void') writer.bytes(encodeScalar(field))
  if (bytes === VARIABLE) writer.take().writeUInt32BE(writer.length - lengthAt - 4, lengthAt)
}

function encodeScalar(field: Exclude<FieldValue, { readonly type: 'table' | 'array' | 'void' }>): Buffer {
  const fixed = (write: (into: Buffer) => unknown): Buffer => {
    const into = Buffer.allocUnsafe(FORMATS[field.type].bytes)
    write(into)
    return into
  }
  switch (field.type) {
    case 'int8':
    case 'int16':
    case 'int32':
      return fixed((into) => into.writeIntBE(field.value, 0, into.length))
    case 'boolean':
    case 'uint8':
    case 'uint16':
    case 'uint32':
      return fixed((into) => into.writeUIntBE(Number(field.value), 0, into.length))
    case 'int64':
      return fixed((into) => into.writeBigInt64BE(field.value))
    case 'timestamp':
      return fixed((into) => into.writeBigUInt64BE(field.value))
    case 'float':
      return fixed((into) => into.writeFloatBE(field.value))
    case 'double':
      return fixed((into) => into.writeDoubleBE(field.value))
    case 'decimal':
      return fixed((into) => into.writeInt32BE(field.value, into.writeUInt8(field.scale)))
    case 'string':
    case 'bytes':
      return field.value
  }
}
