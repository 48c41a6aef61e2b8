// SPDX-License-Identifier: Apache-2.0
// Builds the value of Avro data that `AvroReader` has validated, so counts, lengths and indexes can be trusted.
import { parseNumber } from '#base/value/json-scan'
import type { Value } from '#base/value/value'
import { PayloadReader } from '../payload-reader.ts'
import { decimalText, doubleValue, floatValue, integerValue, setMember, timeText, VALUE_STEPS } from '../scalars.ts'
import type { AvroType, LogicalType } from './avro-types.ts'

const DAY_SECONDS = 86_400n
/** Formatting a time takes about as long as 50 steps. */
const TIME_STEPS = 50

export class AvroDecoder extends PayloadReader {
  value(type: AvroType): Value {
    this.budget.spend(VALUE_STEPS)
    switch (type.kind) {
      case 'null':
        return null
      case 'boolean':
        return this.bytes[this.at++] === 1
      case 'int':
      case 'long':
        return this.#integer(type.logical)
      case 'float':
        return floatValue(this.bytes.readFloatLE(this.take(4)))
      case 'double':
        return doubleValue(this.bytes.readDoubleLE(this.take(8)))
      case 'fixed':
        return this.#bytes(type.size, type.logical)
      case 'bytes':
        return this.#bytes(this.#count(), type.logical)
      case 'string':
        return this.#string()
      case 'enum':
        return type.names[this.#count()] as Value
      case 'union':
        return this.value(type.branches[this.#count()] as AvroType)
      case 'array': {
        const items: Value[] = []
        this.#blocks(() => items.push(this.value(type.items)))
        return items
      }
      case 'map': {
        const members: Record<string, Value> = {}
        this.#blocks(() => setMember(members, this.#string(), this.value(type.items)))
        return members
      }
      case 'record': {
        const members: Record<string, Value> = {}
        for (const field of type.fields.values()) setMember(members, field.name, this.value(field.type))
        return members
      }
    }
  }

  #count(): number {
    const value = this.varint(this.end)
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2
  }

  /** A time outside the years 1 to 9999 stays a number. */
  #integer(logical: LogicalType | undefined): Value {
    const start = this.at
    const rounded = this.#count()
    if (logical === undefined && Math.abs(rounded) < 2 ** 51) return rounded
    this.at = start
    const zigzag = this.exactVarint()
    const integer = (zigzag >> 1n) ^ -(zigzag & 1n)
    this.budget.spend(TIME_STEPS)
    if (logical?.kind === 'date') return timeText(integer * DAY_SECONDS, 0)?.slice(0, 10) ?? integerValue(integer)
    const time = logical && timeText(integer, logical.scale)
    return (logical?.kind === 'local-timestamp' ? time?.slice(0, -1) : time) ?? integerValue(integer)
  }

  #string(): string {
    const length = this.#count()
    return this.bytes.toString('utf8', this.take(length), this.at)
  }

  #bytes(length: number, logical: LogicalType | undefined): Value {
    const start = this.take(length)
    if (logical === undefined) return this.bytes.toString('base64', start, this.at)
    // Converting a long number to decimal digits takes quadratic time.
    this.budget.spend(TIME_STEPS + logical.scale + length ** 2 / 16)
    const units = BigInt.asIntN(8 * length, BigInt(`0x0${this.bytes.toString('hex', start, this.at)}`))
    return parseNumber(decimalText(units, logical.scale))
  }

  #blocks(readItem: () => unknown): void {
    for (let count = this.#count(); count !== 0; count = this.#count()) {
      // A negative count is followed by the block's size.
      if (count < 0) this.#count()
      for (let left = Math.abs(count); left > 0; left--) readItem()
    }
  }
}
