// SPDX-License-Identifier: Apache-2.0
// Validates Avro binary data without decoding it. A decoding library would trust the counts, and six bytes can claim two billion
// items.
//
//   long := groups of 7 bits, the lowest first, zigzag        bytes, string := long length, bytes
//   array := block* 0        block := long count, item*  |  long -count, long bytes, item*        map likewise, of string and value
//   union := long index, value        enum := long index        record := its fields
import { PayloadReader } from '../payload-reader.ts'
import { DEPTH_MAX } from '../schema-language.ts'
import type { AvroRecord, AvroType } from './avro-types.ts'

export class AvroReader extends PayloadReader {
  /** Whether a value of this type is next. Skips over it. */
  value(type: AvroType, depth = 0): boolean {
    // Some values take no bytes, so the payload's length does not bound their number.
    this.budget.spend(1)
    if (depth > DEPTH_MAX) return this.failTooDeep()
    switch (type.kind) {
      case 'null':
        return true
      case 'boolean':
        return this.forward(1, this.end) && ((this.bytes[this.at - 1] as number) <= 1 || this.fail('a boolean is neither 0 nor 1'))
      case 'int':
        return this.varint(this.end) < 2 ** 32 || this.fail('a number is too large')
      case 'long':
        return !Number.isNaN(this.varint(this.end))
      case 'float':
        return this.forward(4, this.end)
      case 'double':
        return this.forward(8, this.end)
      case 'fixed':
        return this.forward(type.size, this.end)
      case 'bytes':
      case 'string':
        return this.#bytes(type.kind === 'string')
      case 'enum': {
        const index = this.#long()
        return (index >= 0 && index < type.symbols.size) || this.fail('an enum has no symbol of this number')
      }
      case 'union': {
        const branch = type.branches[this.#long()]
        return branch === undefined ? this.fail('a union has no branch of this number') : this.value(branch, depth)
      }
      case 'array':
      case 'map':
        return this.#blocks(type.items, type.kind === 'map', depth + 1)
      case 'record':
        return this.#fields(type, depth + 1)
    }
  }

  /** A length, count or index; NaN if malformed. Rounded beyond 2^53, where none of them is valid. */
  #long(): number {
    const value = this.varint(this.end)
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2
  }

  #bytes(isText: boolean): boolean {
    const length = this.#long()
    const start = this.at
    if (!(length >= 0)) return this.fail('a length is negative')
    return this.forward(length, this.end) && (!isText || this.isTextFrom(start))
  }

  #blocks(items: AvroType, hasKeys: boolean, depth: number): boolean {
    for (let count = this.#long(); count !== 0; count = this.#long()) {
      if (Number.isNaN(count) || (count < 0 && Number.isNaN(this.#long()))) return false
      for (let left = Math.abs(count); left > 0; left--) if ((hasKeys && !this.#bytes(true)) || !this.value(items, depth)) return false
    }
    return true
  }

  #fields({ fields }: AvroRecord, depth: number): boolean {
    for (const { name, type } of fields.values()) {
      if (this.value(type, depth)) continue
      this.place.unshift(name)
      return false
    }
    return true
  }
}
