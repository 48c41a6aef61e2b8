// SPDX-License-Identifier: Apache-2.0
// Reads a .proto file and those that it imports. A file is its text, or a FileDescriptorProto in base64, as the serializers for Kafka of most languages send it.
import type protobufjs from 'protobufjs'
import type { Namespace, NamespaceBase, Root } from 'protobufjs'
import type { UsedSchema } from '../schema-language.ts'

export interface ProtobufLibrary {
  readonly protobuf: typeof protobufjs
  /** A file that is described by these bytes. */
  decode(descriptor: Buffer): { readonly root: Root; readonly package: string | undefined; readonly imports: readonly string[] }
}

/** It begins with the name of the file: the byte 0x0a. */
const DESCRIPTOR = /^C[g-v][A-Za-z0-9+/]+=*$/

export async function loadLibrary(): Promise<ProtobufLibrary> {
  const [{ default: protobuf }, { default: descriptors }] = await Promise.all([
    import('protobufjs'),
    import('protobufjs/ext/descriptor/index.js'),
  ])
  const described = protobuf.Root as unknown as { fromDescriptor(set: object): Root }
  return {
    protobuf,
    decode: (bytes) => {
      const file = descriptors.FileDescriptorProto.decode(bytes) as unknown as { readonly package: string; readonly dependency: string[] }
      return { root: described.fromDescriptor({ file: [file] }), package: file.package || undefined, imports: file.dependency }
    },
  }
}

/** What the file itself declares, in its order, with all names resolved. Throws when it is no such file. */
export function readProto(library: ProtobufLibrary, text: string, used: readonly UsedSchema[]): Namespace['nestedArray'] {
  const { protobuf } = library
  const root = new protobuf.Root()
  const read = (source: string): { readonly package: string | undefined; readonly imports: readonly string[] | undefined } => {
    if (!DESCRIPTOR.test(source)) return protobuf.parse(source, root, { keepCase: true })
    const file = library.decode(Buffer.from(source, 'base64'))
    root.addJSON(file.root.toJSON().nested ?? {})
    return file
  }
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
