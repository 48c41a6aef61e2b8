// SPDX-License-Identifier: Apache-2.0
// Typed protobufjs codecs for the messages in this folder's .proto files. `npm run proto` generates their descriptors and types.
// The bundles load protobufjs on first use (scripts/package/bundle.ts), so this module must not access it at import time.
import protobuf, { type Field, type IField, type Reader, type Root, type Type } from 'protobufjs/light.js'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { createScanner, type ScanLimits, type ScanResult } from './message-scan.ts'

/** A message to encode. Any field may be omitted, and then decodes as its default. */
export type MessageInit<T> = T extends Buffer | string | number | boolean
  ? T
  : { readonly [Key in keyof T]?: MessageInit<T[Key]> | undefined }

export interface MessageCodec<T> {
  encode(message: MessageInit<T>): Buffer
  /** Skips unknown fields and returns `bytes` fields as views into the input. Throws `invalid` on malformed input. */
  decode(bytes: Buffer): T
  /** Checks untrusted input before it is decoded. Throws if it is malformed. */
  scan(bytes: Buffer, limits: ScanLimits): ScanResult
}

const EMPTY = Buffer.alloc(0)

/** The messages of one .proto file, compiled on first use. */
export class ProtoFile {
  readonly #messages: Record<string, { fields: Record<string, IField> }> = {}
  #root: Root | undefined

  define<T>(name: string, fields: Record<string, IField>): MessageCodec<T> {
    this.#messages[name] = { fields }
    let codec: MessageCodec<T> | undefined
    const compiled = (): MessageCodec<T> => {
      this.#root ??= protobuf.Root.fromJSON({ nested: this.#messages })
      codec ??= compile(this.#root.lookupType(name))
      return codec
    }
    return {
      encode: (message) => compiled().encode(message),
      decode: (bytes) => compiled().decode(bytes),
      scan: (bytes, limits) => compiled().scan(bytes, limits),
    }
  }
}

export const malformed = (reason: string): PlatformError =>
  new PlatformError(ERROR_CODES.invalid, `malformed message from another node: ${reason}`)

/** The error for an enumeration value that this release does not define. */
export const unknownValue = (what: string, value: number): PlatformError =>
  malformed(`unknown ${what} ${value}; check that the nodes run compatible versions`)

function compile<T>(type: Type): MessageCodec<T> {
  const scanners = new WeakMap<ScanLimits, (bytes: Buffer) => ScanResult>()
  return {
    scan(bytes, limits) {
      const scanner = scanners.get(limits) ?? createScanner(type, limits)
      scanners.set(limits, scanner)
      return scanner(bytes)
    },
    encode: (message) => type.encode(message as object).finish() as Buffer,
    decode(bytes) {
      const reader = new protobuf.BufferReader(bytes)
      reader.string = readString
      try {
        return toPlainObject(type, type.decode(reader)) as T
      } catch (error) {
        throw malformed(`${type.name}: ${(error as Error).message}`)
      }
    },
  }
}

/** Bounds-checked, unlike the library's method, which silently shortens a string that runs past the end of the message. */
function readString(this: Reader): string {
  return this.bytes().toString()
}

/** Unlike `Type.toObject`, fills in absent nested messages and rejects integers that a number cannot hold exactly. */
function toPlainObject(type: Type, message: object): object {
  const plain: Record<string, unknown> = {}
  for (const field of type.fieldsArray) {
    const value: unknown = Reflect.get(message, field.name)
    if (field.repeated) plain[field.name] = (value as unknown[]).map((element) => toPlainValue(field, element))
    else if (field.getOption('has_presence') && !Object.hasOwn(message, field.name)) plain[field.name] = undefined
    else plain[field.name] = toPlainValue(field, value)
  }
  return plain
}

function toPlainValue(field: Field, value: unknown): unknown {
  if (field.bytes) return Buffer.isBuffer(value) ? value : EMPTY
  const nested = field.resolvedType as Type | null
  if (nested !== null) return toPlainObject(nested, value ?? nested.create())
  if (!field.long) return value
  const number = (value as { toNumber(): number }).toNumber()
  if (!Number.isSafeInteger(number)) throw new PlatformError(ERROR_CODES.invalid, `${field.name} exceeds 2^53 - 1`)
  return number
}
