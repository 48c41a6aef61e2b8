// SPDX-License-Identifier: Apache-2.0
// Measures an encoded message without building it. Two bytes on the wire can decode to several objects, so input from clients is
// scanned first, and decoded only if it is within its limits.
import protobuf, { type Field, type Reader, type Type } from 'protobufjs/light.js'

/** Fields are named 'Message.field'. */
export interface ScanLimits {
  /** All fields at every depth, including unknown ones and the elements of packed ones. Bounds the work. */
  readonly fieldsMax: number
  /** How often a field may occur in one message. A field that is not listed may occur `OCCURRENCES_MAX` times. */
  readonly countsMax: ReadonlyMap<string, number>
  /** The bytes of a string. */
  readonly lengthsMax: ReadonlyMap<string, number>
}

export type ScanResult =
  /** `heapBytes` is an upper bound of the memory that the decoded message takes besides its input. */
  | { readonly kind: 'within'; readonly heapBytes: number }
  /** `field` is undefined if `fieldsMax` was exceeded. */
  | { readonly kind: 'exceeded'; readonly field: string | undefined }

/** Protobuf lets a singular field repeat, but no encoder does that. */
const OCCURRENCES_MAX = 16

const LENGTH_DELIMITED = 2
const START_GROUP = 3
/** Sizes in V8, rounded up. */
const BYTES = Object.freeze({ object: 64, slot: 16, string: 24, character: 2, view: 128 })

interface FieldPlan {
  readonly name: string
  readonly index: number
  readonly wireType: number
  readonly isPackable: boolean
  readonly countMax: number
  readonly lengthMax: number
  readonly type: string
  readonly nested: MessagePlan | undefined
}

interface MessagePlan {
  readonly fields: ReadonlyMap<number, FieldPlan>
  /** The decoded size of a message without fields. Absent nested messages are filled in when decoding. */
  readonly emptyBytes: number
  /** Occurrences by field index, reused between scans. No type contains itself. */
  readonly counts: Uint32Array
}

/** Returns a function that scans messages of `type`, and throws if one is malformed. */
export function createScanner(type: Type, limits: ScanLimits): (bytes: Buffer) => ScanResult {
  const plan = planOf(type, limits)
  return (bytes) => {
    const scan = new Scan(new protobuf.BufferReader(bytes), limits.fieldsMax)
    return scan.message(plan) ? { kind: 'within', heapBytes: scan.heapBytes } : { kind: 'exceeded', field: scan.exceeded }
  }
}

function planOf(type: Type, limits: ScanLimits): MessagePlan {
  const fields = new Map<number, FieldPlan>()
  let emptyBytes = BYTES.object
  for (const [index, field] of type.fieldsArray.entries()) {
    const plan = fieldPlanOf(`${type.name}.${field.name}`, index, field.resolve() as Field, limits)
    fields.set(field.id, plan)
    const isFilledIn = !field.repeated && !field.getOption('has_presence')
    emptyBytes += BYTES.slot + (field.repeated ? BYTES.object : 0) + (isFilledIn ? (plan.nested?.emptyBytes ?? 0) : 0)
  }
  return { fields, emptyBytes, counts: new Uint32Array(fields.size) }
}

function fieldPlanOf(name: string, index: number, { type, repeated, resolvedType }: Field, limits: ScanLimits): FieldPlan {
  const wireType = (protobuf.types.basic as Readonly<Record<string, number>>)[type] ?? LENGTH_DELIMITED
  return {
    name,
    index,
    wireType,
    type,
    isPackable: repeated && wireType !== LENGTH_DELIMITED,
    countMax: limits.countsMax.get(name) ?? OCCURRENCES_MAX,
    lengthMax: limits.lengthsMax.get(name) ?? Number.POSITIVE_INFINITY,
    nested: resolvedType === null ? undefined : planOf(resolvedType as Type, limits),
  }
}

/** Reads with the decoder's own methods, so that both see the same fields. Each method returns false when a limit is exceeded. */
class Scan {
  heapBytes = 0
  exceeded: string | undefined
  readonly #reader: Reader
  #fieldsLeft: number

  constructor(reader: Reader, fieldsMax: number) {
    this.#reader = reader
    this.#fieldsLeft = fieldsMax
  }

  message(plan: MessagePlan): boolean {
    const reader = this.#reader
    this.heapBytes += plan.emptyBytes
    plan.counts.fill(0)
    while (reader.pos < reader.len) {
      if (--this.#fieldsLeft < 0) return false
      const tag = reader.uint32()
      const field = plan.fields.get(tag >>> 3)
      const wireType = tag & 7
      if (field === undefined && wireType !== START_GROUP) reader.skipType(wireType)
      else if (field?.wireType === wireType) {
        if (!this.#value(field, plan.counts)) return false
      } else if (field?.isPackable === true && wireType === LENGTH_DELIMITED) {
        if (!this.#packed(field, plan.counts)) return false
      }
      // The decoder ignores the wire type of a known field, and skips a group without limit.
      else throw new RangeError(`field ${tag >>> 3} has wire type ${wireType}`)
    }
    return true
  }

  #value(field: FieldPlan, counts: Uint32Array): boolean {
    const reader = this.#reader
    const count = (counts[field.index] as number) + 1
    counts[field.index] = count
    if (count > field.countMax) return this.#exceed(field)
    this.heapBytes += BYTES.slot
    if (field.nested !== undefined) {
      const outerEnd = this.#enter()
      const isWithin = this.message(field.nested)
      reader.len = outerEnd
      return isWithin
    }
    if (field.wireType !== LENGTH_DELIMITED) {
      reader[field.type as 'int32']()
      return true
    }
    const length = reader.uint32()
    reader.skip(length)
    this.heapBytes += field.type === 'string' ? BYTES.string + BYTES.character * length : BYTES.view
    return length <= field.lengthMax || this.#exceed(field)
  }

  #packed(field: FieldPlan, counts: Uint32Array): boolean {
    const reader = this.#reader
    const outerEnd = this.#enter()
    while (reader.pos < reader.len) if (--this.#fieldsLeft < 0 || !this.#value(field, counts)) return false
    reader.len = outerEnd
    return true
  }

  /** Confines the reader to a length-delimited field. Returns its previous end. */
  #enter(): number {
    const reader = this.#reader
    const outerEnd = reader.len
    const end = reader.uint32() + reader.pos
    if (end > outerEnd) throw new RangeError('a field is longer than its message')
    reader.len = end
    return outerEnd
  }

  #exceed({ name }: FieldPlan): false {
    this.exceeded = name
    return false
  }
}
