// SPDX-License-Identifier: Apache-2.0
// Schema combinators for Kafka messages. One schema reads and writes every version of a message and yields its type:
//
//   struct({ name: string, topicId: uuid.since(10, NO_UUID), partitions: list({ index: int32 }) })
//
// A field with a fallback takes that value in versions that lack the field, and is optional when writing.
import type { Sliced } from '#base/async/slicer'
import { unpinned } from '#base/binary/unpinned'
import { malformed, WireReader } from './wire-reader.ts'
import { WireWriter } from './wire-writer.ts'

export const NO_UUID = '0'.repeat(32)

/** Array elements that are written between two pauses. Each may have arrays of its own. */
const SLICE_ELEMENTS = 64

type SlicedWrite<Written> = (writer: WireWriter, value: Written) => Sliced<void>

type Versions = readonly [first: number, last: number]
const ALL_VERSIONS: Versions = [0, Number.POSITIVE_INFINITY]

/** `Read` is what is read, `Written` what may be written. */
export class Field<Read, Written = Read> {
  readonly read: (reader: WireReader) => Read
  readonly write: (writer: WireWriter, value: Written) => void
  /** A `write` that yields to the event loop. Set for arrays and fields that may contain them. */
  readonly writeSliced: SlicedWrite<Written> | undefined
  /** The versions that have the field. */
  readonly versions: Versions

  constructor(
    read: (reader: WireReader) => Read,
    write: (writer: WireWriter, value: Written) => void,
    writeSliced?: SlicedWrite<Written>,
    versions = ALL_VERSIONS,
  ) {
    this.versions = versions
    this.read = read
    this.write = write
    this.writeSliced = writeSliced
  }

  /** Adds a fallback to a field that exists in all versions. */
  or(fallback: Read & Written): Field<Read, Written | undefined> {
    return this.between(0, Number.POSITIVE_INFINITY, fallback)
  }

  since(first: number, fallback: Read & Written): Field<Read, Written | undefined> {
    return this.between(first, Number.POSITIVE_INFINITY, fallback)
  }

  until(last: number, fallback: Read & Written): Field<Read, Written | undefined> {
    return this.between(0, last, fallback)
  }

  between(first: number, last: number, fallback: Read & Written): Field<Read, Written | undefined> {
    const { writeSliced } = this
    return new Field<Read, Written | undefined>(
      (reader) => (reader.version >= first && reader.version <= last ? this.read(reader) : fallback),
      (writer, value) => {
        if (writer.version >= first && writer.version <= last) this.write(writer, value === undefined ? fallback : value)
      },
      writeSliced &&
        function* (writer, value) {
          if (writer.version >= first && writer.version <= last) yield* writeSliced(writer, value === undefined ? fallback : value)
        },
      [first, last],
    )
  }
}

interface AnyField {
  readonly read: (reader: WireReader) => unknown
  readonly write: (writer: WireWriter, value: never) => void
  readonly writeSliced: SlicedWrite<never> | undefined
  readonly versions: Versions
}

/** Fields in the order in which they are on the wire. */
export type Shape = Readonly<Record<string, AnyField>>
type WrittenBy<F extends AnyField> = Parameters<F['write']>[1]

export type ReadShape<S extends Shape> = { readonly [Name in keyof S]: ReturnType<S[Name]['read']> }
export type WrittenShape<S extends Shape> = {
  readonly [Name in keyof S as undefined extends WrittenBy<S[Name]> ? never : Name]: WrittenBy<S[Name]>
} & { readonly [Name in keyof S as undefined extends WrittenBy<S[Name]> ? Name : never]?: WrittenBy<S[Name]> }

export const int8 = new Field<number>(
  (reader) => reader.int8(),
  (writer, value) => writer.int8(value),
)

export const int16 = new Field<number>(
  (reader) => reader.int16(),
  (writer, value) => writer.int16(value),
)

export const int32 = new Field<number>(
  (reader) => reader.int32(),
  (writer, value) => writer.int32(value),
)

export const int64 = new Field<number>(
  (reader) => reader.int64(),
  (writer, value) => writer.int64(value),
)

export const float64 = new Field<number>(
  (reader) => reader.float64(),
  (writer, value) => writer.float64(value),
)

export const bool = new Field<boolean>(
  (reader) => reader.int8() !== 0,
  (writer, value) => writer.int8(Number(value)),
)

/** As 32 hexadecimal digits. */
export const uuid = new Field<string>(
  (reader) => reader.uuid(),
  (writer, value) => writer.uuid(value),
)

export const nullableString = new Field<string | null>(
  (reader) => reader.string(),
  (writer, value) => writer.string(value),
)

export const string = required(nullableString)

/** Reads return a view of the request buffer. Written buffers must not be modified afterwards. */
export const nullableBytes = new Field<Buffer | null, Buffer | readonly Buffer[] | null>(
  (reader) => reader.bytes(),
  (writer, value) => {
    const pieces = value === null ? [] : Buffer.isBuffer(value) ? [value] : value
    writer.length(value === null ? -1 : pieces.reduce((sum, { length }) => sum + length, 0))
    for (const piece of pieces) writer.raw(piece)
  },
)

export const bytes = required(nullableBytes)

export function nullableArray<Read, Written>(element: Field<Read, Written>): Field<readonly Read[] | null, readonly Written[] | null> {
  return new Field<readonly Read[] | null, readonly Written[] | null>(
    (reader) => {
      const count = reader.count()
      if (count < 0) return null
      const elements = new Array<Read>(count)
      for (let at = 0; at < count; at++) elements[at] = element.read(reader)
      return elements
    },
    (writer, elements) => {
      writer.length(elements === null ? -1 : elements.length)
      if (elements !== null) for (let at = 0; at < elements.length; at++) element.write(writer, elements[at] as Written)
    },
    function* (writer, elements) {
      writer.length(elements === null ? -1 : elements.length)
      let count = 0
      for (const value of elements ?? []) {
        if (element.writeSliced === undefined) element.write(writer, value)
        else yield* element.writeSliced(writer, value)
        if (++count % SLICE_ELEMENTS === 0) yield
      }
    },
  )
}

/** Reads null as empty, because some clients send null for non-nullable arrays. */
export function array<Read, Written>(element: Field<Read, Written>): Field<readonly Read[], readonly Written[]> {
  const { read, write, writeSliced } = nullableArray(element)
  return new Field<readonly Read[], readonly Written[]>((reader) => read(reader) ?? [], write, writeSliced)
}

export function struct<S extends Shape>(shape: S): Field<ReadShape<S>, WrittenShape<S>> {
  const fields = Object.entries(shape).map(([name, { read, write, writeSliced, versions }]) => ({
    name,
    read,
    write,
    writeSliced,
    versions,
  }))
  const byVersion: (typeof fields)[] = []
  const fieldsIn = (version: number): typeof fields =>
    (byVersion[version] ??= fields.filter(({ versions: [first, last] }) => version >= first && version <= last))
  return new Field<ReadShape<S>, WrittenShape<S>>(
    (reader) => {
      const value: Record<string, unknown> = {}
      for (const { name, read } of fields) value[name] = read(reader)
      reader.skipTags()
      return value as ReadShape<S>
    },
    (writer, value) => {
      for (const { name, write } of fieldsIn(writer.version)) write(writer, (value as Readonly<Record<string, never>>)[name] as never)
      writer.noTags()
    },
    function* (writer, value) {
      for (const { name, write, writeSliced } of fieldsIn(writer.version)) {
        const member = (value as Readonly<Record<string, never>>)[name] as never
        if (writeSliced === undefined) write(writer, member)
        else yield* writeSliced(writer, member)
      }
      writer.noTags()
    },
  )
}

/** A small structure that ends with the fields of `tagged`, whose tags count from 0. Missing ones are read as in `absent`. */
export function taggedStruct<S extends Shape, T extends Shape>(
  shape: S,
  tagged: T,
  absent: ReadShape<T>,
): Field<ReadShape<S & T>, WrittenShape<S & T>> {
  const [fields, tags] = [Object.entries(shape), Object.entries(tagged)]
  const write = (writer: WireWriter, value: unknown): void => {
    const members = value as Readonly<Record<string, never>>
    for (const [name, field] of fields) field.write(writer, members[name] as never)
    const encoded = tags.map(([name, field]) => {
      const nested = Object.assign(new WireWriter(), { version: writer.version, isFlexible: true })
      field.write(nested, members[name] as never)
      return Buffer.concat(nested.finish())
    })
    writer.tags(encoded)
  }
  const read = (reader: WireReader): ReadShape<S & T> => {
    const value = Object.fromEntries(fields.map(([name, field]) => [name, field.read(reader)]))
    reader.skipTags((tag, bytes) => {
      const [name, field] = tags[tag] ?? []
      if (name !== undefined) value[name] = field?.read(Object.assign(new WireReader(bytes), { version: reader.version, isFlexible: true }))
    })
    return { ...absent, ...value } as ReadShape<S & T>
  }
  return new Field(read, write, function* (writer, value) {
    write(writer, value)
    yield
  })
}

/** A byte before the structure says whether there is one. */
export function nullableStruct<S extends Shape>(shape: S): Field<ReadShape<S> | null, WrittenShape<S> | null> {
  const present = struct(shape)
  return new Field<ReadShape<S> | null, WrittenShape<S> | null>(
    (reader) => (reader.int8() < 0 ? null : present.read(reader)),
    (writer, value) => {
      writer.int8(value === null ? -1 : 1)
      if (value !== null) present.write(writer, value)
    },
  )
}

/** Encodes a frozen value once per version, and keeps the bytes while the value lives. Nothing that such a value refers to may change. */
export function memoized<Read, Written extends object>({ read, write, writeSliced }: Field<Read, Written>): Field<Read, Written> {
  const encoded = new WeakMap<Written, Buffer[]>()
  const writeOnce = (writer: WireWriter, value: Written): void => {
    if (!Object.isFrozen(value)) {
      write(writer, value)
      return
    }
    const { version, isFlexible } = writer
    const byVersion = encoded.get(value) ?? []
    if (byVersion[version] === undefined) {
      const nested = Object.assign(new WireWriter(), { version, isFlexible })
      write(nested, value)
      byVersion[version] = unpinned(Buffer.concat(nested.finish()))
      encoded.set(value, byVersion)
    }
    writer.raw(byVersion[version])
  }
  return new Field(read, writeOnce, function* (writer, value) {
    if (writeSliced === undefined || Object.isFrozen(value)) writeOnce(writer, value)
    else yield* writeSliced(writer, value)
  })
}

/** An array of structures. */
export const list = <S extends Shape>(shape: S): Field<readonly ReadShape<S>[], readonly WrittenShape<S>[]> => array(struct(shape))

export const nullableList = <S extends Shape>(shape: S): Field<readonly ReadShape<S>[] | null, readonly WrittenShape<S>[] | null> =>
  nullableArray(struct(shape))

function required<Read, Written>({ read, write }: Field<Read | null, Written | null>): Field<Read, Written> {
  return new Field<Read, Written>((reader) => {
    const value = read(reader)
    if (value === null) throw malformed('a value is null that has to be there')
    return value
  }, write)
}
