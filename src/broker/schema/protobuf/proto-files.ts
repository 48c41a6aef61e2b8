// SPDX-License-Identifier: Apache-2.0
// Reads a .proto file and those that it imports. A file is its text, or a FileDescriptorProto in base64, as the serializers for Kafka of most languages send it.
import type protobufjs from 'protobufjs'
import type { NamespaceBase, ReflectionObject, Root } from 'protobufjs'
import type { UsedSchema } from '../schema-language.ts'

/** What is needed of a file once its types are in the root. */
interface ProtoFile {
  readonly package: string | undefined
  readonly imports: readonly string[] | undefined
}

export interface ProtobufLibrary {
  readonly protobuf: typeof protobufjs
  /** Adds the types of a FileDescriptorProto to `root`, and resolves no names: they may be of files that follow. */
  addDescriptor(bytes: Buffer, root: Root): ProtoFile
}

interface FileDescriptor {
  readonly package: string
  readonly syntax: string
  readonly dependency: readonly string[]
  readonly messageType: readonly object[]
  readonly enumType: readonly object[]
}

/** What the extension for descriptors adds to the classes of the library. */
type Described = Readonly<Record<'Type' | 'Enum', { fromDescriptor(descriptor: object, edition: string): ReflectionObject }>>

/** It begins with the name of the file: the byte 0x0a. */
const DESCRIPTOR = /^C[g-v][A-Za-z0-9+/]+=*$/

export async function loadLibrary(): Promise<ProtobufLibrary> {
  const [{ default: protobuf }, { default: descriptors }] = await Promise.all([
    import('protobufjs'),
    import('protobufjs/ext/descriptor/index.js'),
  ])
  const { Type, Enum } = protobuf as unknown as Described
  return {
    protobuf,
    addDescriptor: (bytes, root) => {
      const file = descriptors.FileDescriptorProto.decode(bytes) as unknown as FileDescriptor
      const edition = file.syntax === 'editions' ? '2023' : file.syntax || 'proto2'
      const place = file.package === '' ? root : root.define(file.package)
      for (const message of file.messageType) place.add(Type.fromDescriptor(message, edition))
      for (const values of file.enumType) place.add(Enum.fromDescriptor(values, edition))
      return { package: file.package || undefined, imports: file.dependency }
    },
  }
}

/** What the file itself declares, in its order, with all names resolved. Throws when it is no such file. */
export function readProto(library: ProtobufLibrary, text: string, used: readonly UsedSchema[]): readonly ReflectionObject[] {
  const { protobuf } = library
  const root = new protobuf.Root()
  const read = (source: string): ProtoFile =>
    DESCRIPTOR.test(source) ? library.addDescriptor(Buffer.from(source, 'base64'), root) : protobuf.parse(source, root, { keepCase: true })
  const { package: path, imports } = read(text)
  const declared = [...(path === undefined ? root : (root.lookup(path) as NamespaceBase)).nestedArray]
  const files = new Set(imports)
  for (const file of files) {
    const source = used.find(({ name }) => name === file)?.text
    const known = protobuf.common.get(file)?.nested
    if (source !== undefined) for (const further of read(source).imports ?? []) files.add(further)
    else if (known !== undefined) root.addJSON(known)
    else throw new Error(`'${file}' can't be imported: put its messages into this schema, or name it as a reference`)
  }
  root.resolveAll()
  return declared
}
