// SPDX-License-Identifier: Apache-2.0
// Describes a linked .proto file independently of how it spells type names, and of the order of its imports, options, fields and enums.
// The order of messages counts, because payloads select a message by its index.
import type { NormalForm } from '../schema-language.ts'
import {
  type Annotated,
  type EnumDescriptor,
  type FieldDescriptor,
  type FileDescriptor,
  hasIndex,
  isMapEntry,
  isSerialized,
  MAP_ENTRY_OPTION,
  type MessageDescriptor,
  oneofOf,
} from './descriptor.ts'

export function normalFormOf(text: string, file: FileDescriptor): NormalForm {
  const annotationsOf = ({ annotations = [] }: Annotated): readonly string[] => annotations.filter((one) => one !== MAP_ENTRY_OPTION).sort()
  const imports = [file.dependency.toSorted(), file.publicDependency.map((at) => file.dependency[at]).sort()]
  return {
    isSerialized: isSerialized(file),
    // Decoding a descriptor drops its custom options, so only its bytes are complete.
    complete: isSerialized(file) ? text : JSON.stringify([imports, describe(file, annotationsOf)]),
    encoding: JSON.stringify(describe(file, () => [])),
  }
}

const byName = <T extends { readonly name: string }>(items: readonly T[]): readonly T[] =>
  items.toSorted((a, b) => (a.name < b.name ? -1 : 1))

/** A decoded descriptor has empty strings where a parsed one has nothing. */
function describe(file: FileDescriptor, annotationsOf: (declaration: Annotated) => readonly string[]): unknown {
  const ofField = (field: FieldDescriptor): unknown => [
    [field.name, field.number, field.label, field.type, Boolean(field.proto3Optional)],
    [field.typeName ?? '', field.extendee ?? '', field.defaultValue ?? '', annotationsOf(field)],
  ]
  const ofEnum = (type: EnumDescriptor): unknown => [
    type.name,
    annotationsOf(type),
    byName(type.value).map((value) => [value.name, value.number, annotationsOf(value)]),
  ]
  const ofOneofs = ({ field: fields, oneofDecl }: MessageDescriptor): unknown => {
    const oneofs = oneofDecl.map((oneof) => ({ name: oneof.name, annotations: annotationsOf(oneof), numbers: [] as number[] }))
    for (const field of byName(fields)) oneofs[oneofOf(field) ?? -1]?.numbers.push(field.number)
    return byName(oneofs.filter(({ numbers }) => numbers.length > 0))
  }
  const ofScope = (messages: readonly MessageDescriptor[], scope: FileDescriptor | MessageDescriptor): unknown => {
    const indexes = new Map(messages.filter((message) => hasIndex(message, file)).map((message, at) => [message, at]))
    const ofMessage = (message: MessageDescriptor): unknown => [
      [message.name, isMapEntry(message) ? 'map' : indexes.get(message), message.extensionRange.map(({ start, end }) => [start, end])],
      [byName(message.field).map(ofField), ofOneofs(message), ofScope(message.nestedType, message)],
    ]
    return [annotationsOf(scope), byName(messages).map(ofMessage), byName(scope.enumType).map(ofEnum), byName(scope.extension).map(ofField)]
  }
  return [file.syntax || 'proto2', file.package ?? '', ofScope(file.messageType, file)]
}
