// SPDX-License-Identifier: Apache-2.0
// The fields of a Protobuf message, typed as `MessageDecoder` returns them.
import type { Members, MemberType } from '../members.ts'
import type { FieldShape, MessageShape } from './message-shape.ts'

const WRAPPER = /^\.google\.protobuf\.(?:Bool|Bytes|Double|Float|String|U?Int\d+)Value$/

export const messageMembers = (shape: MessageShape | undefined): Members =>
  new Map(Array.from(shape?.fields.values() ?? [], (field) => [field.name, memberTypeOf(field)]))

function memberTypeOf({ type, isRepeated, message }: FieldShape): MemberType {
  if (isRepeated) return 'json'
  if (message !== undefined) return wellKnownTypeOf(message) ?? 'json'
  if (type === 'bool') return 'boolean'
  if (type === 'float' || type === 'double') return 'double'
  return type === 'string' || type === 'bytes' || type === 'enum' ? 'string' : 'long'
}

function wellKnownTypeOf({ fullName, fields }: MessageShape): MemberType | undefined {
  if (fullName === '.google.protobuf.Timestamp') return 'timestamp'
  if (fullName === '.google.protobuf.Duration') return 'string'
  const wrapped = WRAPPER.test(fullName) ? fields.get(1) : undefined
  return wrapped === undefined || wrapped.message !== undefined ? undefined : memberTypeOf(wrapped)
}
