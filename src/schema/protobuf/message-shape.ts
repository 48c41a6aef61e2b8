// SPDX-License-Identifier: Apache-2.0
// The parts of a message definition that validation and decoding need.

/** The Protobuf wire types. */
export const WIRE = Object.freeze({ varint: 0, fixed64: 1, length: 2, groupStart: 3, groupEnd: 4, fixed32: 5 } as const)

const WIRE_OF: ReadonlyMap<string, number> = new Map<string, number>([
  ...['int32', 'int64', 'uint32', 'uint64', 'sint32', 'sint64', 'bool', 'enum'].map((type) => [type, WIRE.varint] as const),
  ...['fixed64', 'sfixed64', 'double'].map((type) => [type, WIRE.fixed64] as const),
  ...['fixed32', 'sfixed32', 'float'].map((type) => [type, WIRE.fixed32] as const),
  ...['string', 'bytes', 'message'].map((type) => [type, WIRE.length] as const),
  ['group', WIRE.groupStart],
])

export const wireTypeOf = (type: string): number | undefined => WIRE_OF.get(type)

export interface FieldShape {
  readonly id: number
  readonly name: string
  /** For comparing: a scalar type such as 'int32', or 'enum', 'message' or 'map'. */
  readonly type: string
  readonly wire: number
  readonly isText: boolean
  readonly isRepeated: boolean
  readonly isRequired: boolean
  /** False if an absent value means the type's default, as for plain proto3 fields. */
  readonly hasPresence: boolean
  /** The index of the field's oneof. */
  readonly oneof: number | undefined
  /** Set for an enum field: the first name of each number. */
  readonly enumNames: ReadonlyMap<number, string> | undefined
  /** Set for message and map fields. */
  readonly message: MessageShape | undefined
}

export interface MessageShape {
  readonly name: string
  /** With a leading dot. */
  readonly fullName: string
  /** The full name without the package. */
  readonly localName: string
  readonly isMapEntry: boolean
  readonly fields: Map<number, FieldShape>
  readonly required: FieldShape[]
  /** The messages declared inside of it, in order. */
  readonly nested: MessageShape[]
}
