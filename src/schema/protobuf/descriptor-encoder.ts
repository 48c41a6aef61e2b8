// SPDX-License-Identifier: Apache-2.0
// Encodes a file descriptor in steps. Protobuf merges concatenated parts of a message, and parts in the order of their field numbers give
// the same bytes as encoding it at once.
import type { Type, Writer } from 'protobufjs'
import { type Compilation, WEIGHT } from '../schema-language.ts'
import type { FileDescriptor, MessageDescriptor } from './descriptor.ts'
import { WIRE } from './message-shape.ts'

const TAG = Object.freeze({ messageType: (4 << 3) | WIRE.length, nestedType: (3 << 3) | WIRE.length })

/** `fileCodec` is FileDescriptorProto. */
export function* encodeDescriptor(fileCodec: Type, file: FileDescriptor): Compilation<Uint8Array> {
  const messageCodec = fileCodec.lookupType('DescriptorProto')
  // Only editions have enum values by name, which need the slow conversion.
  const write = (codec: Type, part: object, writer?: Writer): Writer =>
    codec.encode(file.edition === undefined ? part : codec.fromObject(part), writer)

  function* encodeMessage({ name, field: fields, nestedType, ...rest }: MessageDescriptor): Compilation<Uint8Array> {
    const writer = write(messageCodec, { name })
    for (const field of fields) {
      write(messageCodec, { field: [field] }, writer)
      yield WEIGHT.element
    }
    for (const nested of nestedType) writer.uint32(TAG.nestedType).bytes(yield* encodeMessage(nested))
    yield WEIGHT.element
    return write(messageCodec, rest, writer).finish()
  }

  const { name, package: packageName, dependency, messageType, ...rest } = file
  const writer = write(fileCodec, { name, package: packageName, dependency })
  for (const message of messageType) writer.uint32(TAG.messageType).bytes(yield* encodeMessage(message))
  return write(fileCodec, rest, writer).finish()
}
