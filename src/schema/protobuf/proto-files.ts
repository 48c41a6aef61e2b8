// SPDX-License-Identifier: Apache-2.0
// Reads a .proto file and those that it imports. A file is its text, or a FileDescriptorProto in base64, as the serializers for Kafka of most languages send it.
import type { Type } from 'protobufjs'
import { type Compilation, type UsedSchema, WEIGHT } from '../schema-language.ts'
import { type FileDescriptor, isDescriptor } from './descriptor.ts'
import { encodeDescriptor } from './descriptor-encoder.ts'
import { parseProto } from './proto-parser.ts'

/** The name that Confluent's registry gives to a file that was registered as text. */
const FILE_NAME = 'default'

export class ProtoFiles {
  /** FileDescriptorProto. */
  readonly #codec: Type
  readonly #standardFile: (name: string) => string | undefined

  private constructor(codec: Type, standardFile: (name: string) => string | undefined) {
    this.#standardFile = standardFile
    this.#codec = codec
  }

  static async load(): Promise<ProtoFiles> {
    const { default: descriptors } = await import('protobufjs/ext/descriptor/index.js')
    const { standardFile } = await import('./standard-files.ts')
    const codec = descriptors.FileDescriptorProto
    return new ProtoFiles(codec, (name) => standardFile(name, codec))
  }

  /** The file, followed by all that it imports directly or indirectly. */
  *read(text: string, used: readonly UsedSchema[]): Compilation<readonly [FileDescriptor, ...FileDescriptor[]]> {
    const main = yield* this.#parse(text)
    const imported: FileDescriptor[] = []
    const names = new Set(main.dependency)
    for (const name of names) {
      const source = used.find((other) => other.name === name)?.text ?? this.#standardFile(name)
      if (source === undefined) throw new Error(`'${name}' can't be imported: put its messages into this schema, or name it as a reference`)
      const file = yield* this.#parse(source)
      imported.push(file)
      for (const further of file.dependency) names.add(further)
    }
    return [main, ...imported]
  }

  /** The descriptor in base64. `file` was read from `text`, and has been linked. */
  *serialize(text: string, file: FileDescriptor): Compilation<string> {
    if (isDescriptor(text)) return text
    return Buffer.from(yield* encodeDescriptor(this.#codec, { ...file, name: FILE_NAME })).toString('base64')
  }

  *#parse(text: string): Compilation<FileDescriptor> {
    if (!isDescriptor(text)) return yield* parseProto(text)
    const file = this.#codec.decode(Buffer.from(text, 'base64')) as unknown as FileDescriptor
    yield WEIGHT.character * text.length
    return file
  }
}
