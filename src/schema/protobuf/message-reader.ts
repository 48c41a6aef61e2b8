// SPDX-License-Identifier: Apache-2.0
// Validates a Protobuf message without decoding it. Unlike decoding libraries, it rejects a wire type that differs from the schema's.
//
//   message := (tag value)*        tag := varint, field number * 8 + wire type
//   value := varint | 8 bytes | varint length, bytes | group | 4 bytes
import { PayloadReader } from '../payload-reader.ts'
import { DEPTH_MAX } from '../schema-language.ts'
import { type FieldShape, type MessageShape, WIRE } from './message-shape.ts'

/** Field numbers have 29 bits. */
const TAG_MAX = 0xffff_ffff

export class MessageReader extends PayloadReader {
  #depth = 0
  /** Whether any top-level field is declared in the schema. */
  isRecognized = false

  /** Whether a message of this shape fills the bytes up to `end`, or up to the end of the group `group`. */
  message(shape: MessageShape, end: number, group = 0): boolean {
    if (++this.#depth > DEPTH_MAX) return this.failTooDeep()
    this.budget.spend(1 + 8 * shape.required.length)
    const missing = shape.required.length === 0 ? undefined : new Set(shape.required)
    for (;;) {
      if (this.at === end) {
        if (group !== 0) return this.fail('a group does not end')
        break
      }
      this.budget.spend(2)
      const tag = this.varint(end)
      if (Number.isNaN(tag)) return false
      const [id, wire] = [Math.floor(tag / 8), tag % 8]
      if (id === 0 || tag > TAG_MAX) return this.fail('a field has a number that there is not')
      if (wire === WIRE.groupEnd) {
        if (id !== group) return this.fail('a group ends that did not begin')
        break
      }
      const field = shape.fields.get(id)
      if (field === undefined) {
        if (!this.#skip(id, wire, end)) return false
        continue
      }
      if (this.#depth === 1) this.isRecognized = true
      missing?.delete(field)
      if (this.#field(field, wire, end)) continue
      this.place.unshift(field.name)
      return false
    }
    this.#depth--
    if (missing === undefined || missing.size === 0) return true
    return this.fail(`${[...missing].map(({ name }) => name).join(', ')} is missing`)
  }

  #field(field: FieldShape, wire: number, end: number): boolean {
    if (wire !== field.wire) {
      // Repeated numeric fields may be packed.
      const isPacked = wire === WIRE.length && field.isRepeated && field.wire !== WIRE.groupStart
      if (!isPacked) return this.fail(`it is no ${field.type}`)
      const packedEnd = this.#lengthEnd(end)
      while (this.at < packedEnd) if (!this.#skip(field.id, field.wire, packedEnd)) return false
      return !Number.isNaN(packedEnd)
    }
    if (wire === WIRE.groupStart) return this.message(field.message as MessageShape, end, field.id)
    if (wire !== WIRE.length) return this.#skip(field.id, wire, end)
    const valueEnd = this.#lengthEnd(end)
    if (Number.isNaN(valueEnd)) return false
    if (field.message !== undefined) return this.message(field.message, valueEnd)
    const start = this.at
    this.at = valueEnd
    return !field.isText || this.isTextFrom(start)
  }

  /** Passes over a value of which only the wire type is known. */
  #skip(id: number, wire: number, end: number): boolean {
    this.budget.spend(1)
    switch (wire) {
      case WIRE.varint:
        return !Number.isNaN(this.varint(end))
      case WIRE.fixed64:
        return this.forward(8, end)
      case WIRE.fixed32:
        return this.forward(4, end)
      case WIRE.length: {
        const valueEnd = this.#lengthEnd(end)
        if (Number.isNaN(valueEnd)) return false
        this.at = valueEnd
        return true
      }
      case WIRE.groupStart: {
        const isRecognized = this.isRecognized
        const isWhole = this.message(UNKNOWN, end, id)
        this.isRecognized = isRecognized
        return isWhole
      }
      default:
        return this.fail('a field has a wire type that there is not')
    }
  }

  /** Reads a length prefix and returns the value's end, or NaN if out of bounds. */
  #lengthEnd(end: number): number {
    const length = this.varint(end)
    if (length <= end - this.at) return this.at + length
    this.fail('it ends too early')
    return Number.NaN
  }
}

const UNKNOWN: MessageShape = Object.freeze({
  name: '',
  fullName: '',
  localName: '',
  isMapEntry: false,
  fields: new Map(),
  required: [],
  nested: [],
})
