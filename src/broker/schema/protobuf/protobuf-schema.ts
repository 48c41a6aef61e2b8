// SPDX-License-Identifier: Apache-2.0
// Payloads in Protobuf: the first message of a .proto file. The others are its parts.
import type { ReflectionObject, Type } from 'protobufjs'
import { PayloadReader } from '../payload-reader.ts'
import { type CompiledSchema, DEPTH_MAX, type Misfit, misfit, type SchemaLanguage } from '../schema-language.ts'
import { MessageReader } from './message-reader.ts'
import { type MessageShape, shapeOf } from './message-shape.ts'
import { loadLibrary, readProto } from './proto-files.ts'

/** A message, and those that are declared inside of it. */
interface Declared {
  readonly shape: MessageShape
  readonly inner: readonly Declared[]
}

class ProtobufSchema implements CompiledSchema {
  readonly #messages: readonly Declared[]
  readonly framed = { check: (bytes: Buffer, start: number, end: number): Misfit | undefined => this.#checkChosen(bytes, start, end) }

  constructor(messages: readonly Declared[]) {
    this.#messages = messages
  }

  check(bytes: Buffer, start: number, end: number): Misfit | undefined {
    return checkMessage(this.#messages[0], bytes, start, end)
  }

  obstacleFor(later: CompiledSchema): string | undefined {
    const [[before], [now]] = [this.#messages, (later as ProtobufSchema).#messages]
    if (before === undefined) return undefined
    return now === undefined ? 'it has no message' : obstacleBetween(before.shape, now.shape, new Set())
  }

  /** payload := count, index*, message. The numbers are zigzag varints, and lead to a message of the file; none stand for the first. */
  #checkChosen(bytes: Buffer, start: number, end: number): Misfit | undefined {
    const reader = new PayloadReader(bytes, start)
    const count = reader.varint(end) / 2
    // One JavaScript client writes no numbers at all.
    if (!(count <= DEPTH_MAX)) return this.check(bytes, start, end)
    let chosen = this.#messages[0]
    for (let level = 0; level < count; level++) chosen = (level === 0 ? this.#messages : chosen?.inner)?.[reader.varint(end) / 2]
    const found = checkMessage(chosen, bytes, reader.at, end)
    return found === undefined || count === 0 ? found : this.check(bytes, start, end)
  }
}

function checkMessage(declared: Declared | undefined, bytes: Buffer, start: number, end: number): Misfit | undefined {
  if (declared === undefined) return misfit('mismatch', 'the schema has no such message')
  const reader = new MessageReader(bytes, start)
  if (!reader.message(declared.shape, end)) return reader.misfit
  // A message has every field that it does not know, so that nearly any message could be taken for another one.
  return start === end || reader.isRecognized ? undefined : misfit('mismatch', `${declared.shape.name} has none of its fields`)
}

/** Numbers keep their types, and nothing is demanded that was not there. `seen`: messages may contain themselves. */
function obstacleBetween(earlier: MessageShape, later: MessageShape, seen: Set<MessageShape>): string | undefined {
  if (seen.has(earlier)) return undefined
  seen.add(earlier)
  for (const field of later.fields.values()) {
    const before = earlier.fields.get(field.id)
    const where = `${later.name}.${field.name}`
    if (field.isRequired && before?.isRequired !== true) return `${where} has become required`
    if (before === undefined) continue
    if (field.type !== before.type || field.wire !== before.wire)
      return `${where} is ${article(field.type)}, and its number ${field.id} was ${article(before.type)}`
    if (field.isRepeated !== before.isRepeated) return `${where} ${field.isRepeated ? 'has become' : 'is no longer'} repeated`
    const inner = field.message && before.message && obstacleBetween(before.message, field.message, seen)
    if (inner !== undefined) return inner
  }
  return undefined
}

const article = (type: string): string => `${/^[aeiou]/.test(type) ? 'an' : 'a'} ${type}`

export const PROTOBUF: SchemaLanguage = {
  load: async () => {
    const library = await loadLibrary()
    const { protobuf } = library
    const messagesOf = (declared: readonly ReflectionObject[], shapes: Map<Type, MessageShape>): readonly Declared[] =>
      declared
        .filter((entry): entry is Type => entry instanceof protobuf.Type)
        .map((type) => ({ shape: shapeOf(type, shapes), inner: messagesOf(type.nestedArray, shapes) }))
    return (text, used = []) => {
      const declared = readProto(library, text, used)
      const messages = messagesOf(declared, new Map())
      // A file of enums is of use to those that import it.
      if (messages.length === 0 && !declared.some((entry) => entry instanceof protobuf.Enum)) throw new Error('it has no message')
      return new ProtobufSchema(messages)
    }
  },
}
