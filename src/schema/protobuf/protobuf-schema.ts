// SPDX-License-Identifier: Apache-2.0
// Protobuf payloads: by default the first message of a .proto file.
import type { Value } from '#base/value/value'
import type { Members } from '../members.ts'
import { type Payload, type PayloadError, payloadError } from '../payload.ts'
import { PayloadReader } from '../payload-reader.ts'
import {
  type ComparisonRules,
  type Compilation,
  type CompiledSchema,
  DEPTH_MAX,
  type NormalForm,
  type ParsedSchema,
  type PayloadSchema,
  type SchemaLanguage,
  type UsedSchema,
} from '../schema-language.ts'
import type { WorkBudget } from '../work-budget.ts'
import { findIncompatibility, type LinkedFile } from './compatibility.ts'
import { isDescriptor } from './descriptor.ts'
import { printDescriptor } from './descriptor-printer.ts'
import { Linker } from './linker.ts'
import { MessageDecoder } from './message-decoder.ts'
import { messageMembers } from './message-members.ts'
import { MessageReader } from './message-reader.ts'
import type { MessageShape } from './message-shape.ts'
import { normalFormOf } from './normal-form.ts'
import { ProtoFiles } from './proto-files.ts'
import { plainTokens } from './proto-tokens.ts'

/** Message names that an error lists. */
const NAMES_SHOWN = 10

class ProtobufSchema implements CompiledSchema {
  readonly #messages: readonly MessageShape[]
  /** The only message that payloads may hold. */
  readonly #named: MessageShape | undefined
  #byName: ReadonlyMap<string, MessageShape> | undefined
  readonly framed: PayloadSchema = {
    check: (payload) => this.#choose(payload).error,
    decode: (payload) => {
      const { shape, body } = this.#choose(payload)
      return new MessageDecoder(body).message(shape as MessageShape)
    },
  }

  constructor(messages: readonly MessageShape[], named?: MessageShape) {
    this.#messages = messages
    this.#named = named
  }

  get #plain(): MessageShape | undefined {
    return this.#named ?? this.#messages[0]
  }

  check(payload: Payload): PayloadError | undefined {
    return checkMessage(this.#plain, payload)
  }

  decode(payload: Payload): Value {
    return new MessageDecoder(payload).message(this.#plain as MessageShape)
  }

  members(): Members {
    return messageMembers(this.#plain)
  }

  /** Takes the name with or without the package. */
  message(name: string): CompiledSchema | string {
    this.#byName ??= indexByName(this.#messages)
    const named = this.#byName.get(name) ?? this.#byName.get(`.${name}`)
    if (named !== undefined) return new ProtobufSchema(this.#messages, named)
    const names = this.#messages.slice(0, NAMES_SHOWN).map(({ localName }) => localName)
    return `the schema has no message '${name}'; it declares ${names.join(', ') || 'none'}`
  }

  /** payload := count, index*, message. The numbers are zigzag varints, and lead to a message of the file; none stand for the first. */
  #choose(payload: Payload): Attempt {
    const reader = new PayloadReader(payload)
    const count = reader.varint(payload.end) / 2
    // One JavaScript client writes no numbers at all.
    if (!(count <= DEPTH_MAX)) return attempt(this.#plain, payload)
    let chosen = this.#messages[0]
    for (let level = 0; level < count; level++) chosen = (level === 0 ? this.#messages : chosen?.nested)?.[reader.varint(payload.end) / 2]
    const found = attempt(chosen, payload.from(reader.at))
    if (found.error !== undefined) return count === 0 ? found : attempt(this.#plain, payload)
    if (this.#named === undefined || chosen === this.#named) return found
    return { ...found, error: payloadError('mismatch', `its header names the message ${chosen?.localName}, not ${this.#named.localName}`) }
  }
}

function indexByName(messages: readonly MessageShape[]): ReadonlyMap<string, MessageShape> {
  const [byName, pending] = [new Map<string, MessageShape>(), [...messages]]
  for (const shape of pending) {
    byName.set(shape.localName, shape).set(shape.fullName, shape)
    for (const nested of shape.nested) pending.push(nested)
  }
  return byName
}

/** One reading of a framed payload. */
interface Attempt {
  readonly shape: MessageShape | undefined
  readonly body: Payload
  readonly error: PayloadError | undefined
}

const attempt = (shape: MessageShape | undefined, body: Payload): Attempt => ({ shape, body, error: checkMessage(shape, body) })

function checkMessage(shape: MessageShape | undefined, payload: Payload): PayloadError | undefined {
  if (shape === undefined) return payloadError('mismatch', 'the schema has no such message')
  const reader = new MessageReader(payload)
  if (!reader.message(shape, payload.end)) return reader.misfit
  // Unknown fields are legal, so almost any message would pass unless one known field is required.
  return payload.start === payload.end || reader.isRecognized ? undefined : payloadError('mismatch', `${shape.name} has none of its fields`)
}

class ParsedProtobuf implements ParsedSchema {
  readonly #files: ProtoFiles
  readonly #text: string
  readonly #file: LinkedFile

  constructor(files: ProtoFiles, text: string, file: LinkedFile) {
    this.#files = files
    this.#text = text
    this.#file = file
  }

  obstacleFor(later: ParsedSchema, budget: WorkBudget, rules: ComparisonRules): string | undefined {
    return findIncompatibility(this.#file, (later as ParsedProtobuf).#file, budget, rules)
  }

  serialize(): Compilation<string> {
    return this.#files.serialize(this.#text, this.#file.descriptor)
  }

  *print(): Compilation<string | undefined> {
    return isDescriptor(this.#text) ? yield* printDescriptor(this.#file.descriptor) : this.#text
  }

  normalForm(): Compilation<NormalForm> {
    return normalFormOf(this.#text, this.#file.descriptor)
  }
}

function* link(files: ProtoFiles, text: string, used: readonly UsedSchema[]): Compilation<LinkedFile> {
  const [descriptor, ...imported] = yield* files.read(text, used)
  const linker = new Linker()
  const messages = yield* linker.add(descriptor)
  for (const file of imported) yield* linker.add(file)
  yield* linker.link()
  return { descriptor, messages }
}

export const PROTOBUF: SchemaLanguage = {
  load: async () => {
    const files = await ProtoFiles.load()
    return function* (text, used) {
      const { descriptor, messages } = yield* link(files, text, used)
      // A file of enums is of use to those that import it.
      if (messages.length === 0 && descriptor.enumType.length === 0) throw new Error('it has no message')
      return new ProtobufSchema(messages)
    }
  },
  loadParser: async () => {
    const files = await ProtoFiles.load()
    return function* (text, used) {
      return new ParsedProtobuf(files, text, yield* link(files, text, used))
    }
  },
  canonicalForm: (text) => (isDescriptor(text) ? text : plainTokens(text)),
}
