// SPDX-License-Identifier: Apache-2.0
// Builds the value of a Protobuf message that `MessageReader` has validated. Fields keep their names from the .proto file, and unknown
// fields are left out.
import type { Value } from '#base/value/value'
import { PayloadReader } from '../payload-reader.ts'
import { doubleValue, floatValue, integerValue, setMember, VALUE_STEPS } from '../scalars.ts'
import { type FieldShape, type MessageShape, WIRE } from './message-shape.ts'
import { wellKnownValue } from './well-known.ts'

/** The occurrences of each field. A message stays in this form until its end, because a later occurrence merges into it. */
type Fields = Map<FieldShape, (Value | Fields)[]>

export class MessageDecoder extends PayloadReader {
  message(shape: MessageShape): Value {
    return this.#valueOf(shape, this.#read(shape, new Map(), this.end))
  }

  /** Reads up to `end`, or to the end of the current group. */
  #read(shape: MessageShape | undefined, fields: Fields, end: number): Fields {
    while (this.at < end) {
      const tag = this.varint(end)
      const wire = tag % 8
      if (wire === WIRE.groupEnd) break
      const field = shape?.fields.get(Math.floor(tag / 8))
      if (field === undefined) this.#skip(wire, end)
      else this.#readField(field, wire, fields, end)
    }
    return fields
  }

  #skip(wire: number, end: number): void {
    if (wire === WIRE.varint) this.varint(end)
    else if (wire === WIRE.groupStart) this.#read(undefined, new Map(), end)
    else this.take(wire === WIRE.length ? this.varint(end) : wire === WIRE.fixed64 ? 8 : 4)
  }

  #readField(field: FieldShape, wire: number, fields: Fields, end: number): void {
    this.budget.spend(VALUE_STEPS + (field.oneof === undefined ? 0 : fields.size))
    if (field.oneof !== undefined)
      for (const other of fields.keys()) if (other !== field && other.oneof === field.oneof) fields.delete(other)
    const values = fields.get(field) ?? []
    const at = field.isRepeated ? values.length : 0
    fields.set(field, values)
    if (field.message !== undefined) {
      const innerEnd = wire === WIRE.groupStart ? end : this.varint(end) + this.at
      values[at] = this.#read(field.message, (values[at] as Fields | undefined) ?? new Map(), innerEnd)
    } else if (wire === field.wire) values[at] = this.#scalar(field)
    else for (const packedEnd = this.varint(end) + this.at; this.at < packedEnd; ) values.push(this.#scalar(field))
  }

  #scalar({ type, enumNames }: FieldShape): Value {
    const { bytes } = this
    this.budget.spend(VALUE_STEPS)
    switch (type) {
      case 'string':
      case 'bytes':
        return bytes.toString(type === 'string' ? 'utf8' : 'base64', this.take(this.varint(this.end)), this.at)
      case 'double':
        return doubleValue(bytes.readDoubleLE(this.take(8)))
      case 'float':
        return floatValue(bytes.readFloatLE(this.take(4)))
      case 'fixed32':
        return bytes.readUInt32LE(this.take(4))
      case 'sfixed32':
        return bytes.readInt32LE(this.take(4))
      case 'fixed64':
        return integerValue(bytes.readBigUInt64LE(this.take(8)))
      case 'sfixed64':
        return integerValue(bytes.readBigInt64LE(this.take(8)))
      case 'bool':
        return this.varint(this.end) !== 0
      default: {
        const integer = this.#integer(type)
        return enumNames?.get(integer as number) ?? integer
      }
    }
  }

  #integer(type: string): Value {
    const start = this.at
    const small = this.varint(this.end)
    const isZigzag = type.startsWith('sint')
    if (small < 2 ** 31) return isZigzag ? (small >>> 1) ^ -(small & 1) : small
    this.at = start
    const bits = type.endsWith('64') ? 64 : 32
    const unsigned = BigInt.asUintN(bits, this.exactVarint())
    if (isZigzag) return integerValue((unsigned >> 1n) ^ -(unsigned & 1n))
    return integerValue(type.startsWith('uint') ? unsigned : BigInt.asIntN(bits, unsigned))
  }

  #valueOf(shape: MessageShape, fields: Fields): Value {
    const members: Record<string, Value> = {}
    this.budget.spend(VALUE_STEPS * (1 + shape.fields.size))
    for (const field of shape.fields.values()) {
      const values = fields.get(field) ?? []
      if (field.type === 'map') setMember(members, field.name, this.#mapOf(field.message as MessageShape, values as Fields[]))
      else if (field.isRepeated)
        setMember(
          members,
          field.name,
          Array.from(values, (value) => this.#itemOf(field, value)),
        )
      else if (values.length > 0 || !field.hasPresence) setMember(members, field.name, this.#itemOf(field, values[0]))
    }
    return wellKnownValue(shape, members)
  }

  /** An absent value is the type's default. */
  #itemOf({ message, type, enumNames }: FieldShape, value: Value | Fields | undefined): Value {
    if (message !== undefined) return this.#valueOf(message, (value as Fields | undefined) ?? new Map())
    if (value !== undefined) return value as Value
    return enumNames?.get(0) ?? (type === 'string' || type === 'bytes' ? '' : type === 'bool' ? false : 0)
  }

  #mapOf({ fields }: MessageShape, entries: readonly Fields[]): Value {
    const [key, value] = [fields.get(1), fields.get(2)]
    const members: Record<string, Value> = {}
    // A serialized descriptor can declare a map entry without them.
    if (key === undefined || value === undefined) return members
    for (const entry of entries)
      setMember(members, String(this.#itemOf(key, entry.get(key)?.[0])), this.#itemOf(value, entry.get(value)?.[0]))
    return members
  }
}
