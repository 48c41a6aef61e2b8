// SPDX-License-Identifier: Apache-2.0
// Describes a linked .proto file independently of how it spells type names, and of the order of its imports, options, fields and enums.
// The order of messages counts, because payloads select a message by its index.
import { type Compilation, type NormalForm, WEIGHT } from '../schema-language.ts'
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

export function* normalFormOf(text: string, file: FileDescriptor): Compilation<NormalForm> {
  const annotationsOf = ({ annotations = [] }: Annotated): readonly string[] => annotations.filter((one) => one !== MAP_ENTRY_OPTION).sort()
  const imports = [file.dependency.toSorted(), file.publicDependency.map((at) => file.dependency[at]).sort()]
  return {
    isSerialized: isSerialized(file),
    // Decoding a descriptor drops its custom options, so only its bytes are complete.
    complete: isSerialized(file) ? text : JSON.stringify(imports) + (yield* describe(file, annotationsOf)),
    encoding: yield* describe(file, () => []),
  }
}

const byName = <T extends { readonly name: string }>(items: readonly T[]): readonly T[] =>
  items.toSorted((a, b) => (a.name < b.name ? -1 : 1))

type AnnotationsOf = (declaration: Annotated) => readonly string[]

function* describe(file: FileDescriptor, annotationsOf: AnnotationsOf): Compilation<string> {
  const lines: string[] = []
  for (const declaration of declarationsOf(file, annotationsOf)) {
    lines.push(JSON.stringify(declaration))
    yield WEIGHT.element
  }
  return lines.join()
}

/** Depth first. A decoded descriptor has empty strings where a parsed one has nothing. */
function* declarationsOf(file: FileDescriptor, annotationsOf: AnnotationsOf): Generator<unknown> {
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
  function* ofScope(messages: readonly MessageDescriptor[], scope: FileDescriptor | MessageDescriptor): Generator<unknown> {
    const indexes = new Map(messages.filter((message) => hasIndex(message, file)).map((message, at) => [message, at]))
    for (const type of byName(scope.enumType)) yield ['enum', ofEnum(type)]
    for (const field of byName(scope.extension)) yield ['extension', ofField(field)]
    for (const message of byName(messages)) {
      const ranges = message.extensionRange.map(({ start, end }) => [start, end])
      yield ['message', message.name, isMapEntry(message) ? 'map' : indexes.get(message), ranges, ofOneofs(message)]
      for (const field of byName(message.field)) yield ['field', ofField(field)]
      yield* ofScope(message.nestedType, message)
    }
    yield ['end', annotationsOf(scope)]
  }
  yield [file.syntax || 'proto2', file.package ?? '']
  yield* ofScope(file.messageType, file)
}
