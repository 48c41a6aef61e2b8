// SPDX-License-Identifier: Apache-2.0
// Reads a .proto file and those that it imports. A file is its text, or a FileDescriptorProto in base64, as the serializers for Kafka of most languages send it.
import type { Type } from 'protobufjs'
import { type Compilation, type UsedSchema, WEIGHT } from '../schema-language.ts'
import type { FileDescriptor } from './descriptor.ts'
import { parseProto } from './proto-parser.ts'

/** Valid text always has a character that base64 lacks. A descriptor begins with the tag of its name, package, import, message or enum. */
const DESCRIPTOR = /^[CEGIK][g-v][A-Za-z0-9+/]+=*$/
/** The name that Confluent's registry gives to a file that was registered as text. */
const FILE_NAME = 'default'

const WRAPPED = ['Double', 'Float', 'Int64', 'UInt64', 'Int32', 'UInt32', 'Bool', 'String', 'Bytes']
/** Files that can be imported without a reference. */
const WELL_KNOWN: ReadonlyMap<string, string> = new Map(
  Object.entries({
    any: 'message Any { string type_url = 1; bytes value = 2; }',
    duration: 'message Duration { int64 seconds = 1; int32 nanos = 2; }',
    empty: 'message Empty {}',
    field_mask: 'message FieldMask { repeated string paths = 1; }',
    struct: `message Struct { map<string, Value> fields = 1; } message ListValue { repeated Value values = 1; } enum NullValue { NULL_VALUE = 0; }
      message Value { oneof kind { NullValue null_value = 1; double number_value = 2; string string_value = 3; bool bool_value = 4;
        Struct struct_value = 5; ListValue list_value = 6; } }`,
    timestamp: 'message Timestamp { int64 seconds = 1; int32 nanos = 2; }',
    wrappers: WRAPPED.map((type) => `message ${type}Value { ${type.toLowerCase()} value = 1; }`).join(' '),
  }).map(([name, body]) => [`google/protobuf/${name}.proto`, `syntax = "proto3"; package google.protobuf; ${body}`]),
)

export class ProtoFiles {
  /** FileDescriptorProto. */
  readonly #codec: Type

  private constructor(codec: Type) {
    this.#codec = codec
  }

  static async load(): Promise<ProtoFiles> {
    const { default: descriptors } = await import('protobufjs/ext/descriptor/index.js')
    return new ProtoFiles(descriptors.FileDescriptorProto)
  }

  /** The file, followed by all that it imports directly or indirectly. */
  *read(text: string, used: readonly UsedSchema[]): Compilation<readonly [FileDescriptor, ...FileDescriptor[]]> {
    const main = yield* this.#parse(text)
    const imported: FileDescriptor[] = []
    const names = new Set(main.dependency)
    for (const name of names) {
      const source = used.find((other) => other.name === name)?.text ?? WELL_KNOWN.get(name)
      if (source === undefined) throw new Error(`'${name}' can't be imported: put its messages into this schema, or name it as a reference`)
      const file = yield* this.#parse(source)
      imported.push(file)
      for (const further of file.dependency) names.add(further)
    }
    return [main, ...imported]
  }

  /** The descriptor in base64. `file` was read from `text`, and has been linked. */
  serialize(text: string, file: FileDescriptor): string {
    if (DESCRIPTOR.test(text)) return text
    const named = { ...file, name: FILE_NAME }
    // Only editions have enum values by name, which need the slow conversion.
    const message = file.edition === undefined ? named : this.#codec.fromObject(named)
    return Buffer.from(this.#codec.encode(message).finish()).toString('base64')
  }

  *#parse(text: string): Compilation<FileDescriptor> {
    const file = DESCRIPTOR.test(text) ? (this.#codec.decode(Buffer.from(text, 'base64')) as unknown as FileDescriptor) : parseProto(text)
    yield WEIGHT.character * text.length
    return file
  }
}
