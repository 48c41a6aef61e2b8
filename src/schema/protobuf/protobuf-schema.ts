// SPDX-License-Identifier: Apache-2.0
// Protobuf payloads: by default the first message of a .proto file.
import type { Value } from '#base/value/value'
import { type Payload, type PayloadError, payloadError } from '../payload.ts'
import { PayloadReader } from '../payload-reader.ts'
import {
  type Compilation,
  type CompiledSchema,
  DEPTH_MAX,
  type PayloadSchema,
  type SchemaLanguage,
  type UsedSchema,
} from '../schema-language.ts'
import { demandComparableDepth, type WorkBudget } from '../work-budget.ts'
import { Linker } from './linker.ts'
import { MessageDecoder } from './message-decoder.ts'
import { MessageReader } from './message-reader.ts'
import type { MessageShape } from './message-shape.ts'
import { ProtoFiles } from './proto-files.ts'

class ProtobufSchema implements CompiledSchema {
  readonly #messages: readonly MessageShape[]
  readonly framed: PayloadSchema = {
    check: (payload) => this.#choose(payload).error,
    decode: (payload) => {
      const { shape, body } = this.#choose(payload)
      return new MessageDecoder(body).message(shape as MessageShape)
    },
  }
  readonly serialize: () => string

  constructor(messages: readonly MessageShape[], serialize: () => string) {
    this.#messages = messages
    this.serialize = serialize
  }

  check(payload: Payload): PayloadError | undefined {
    return checkMessage(this.#messages[0], payload)
  }

  decode(payload: Payload): Value {
    return new MessageDecoder(payload).message(this.#messages[0] as MessageShape)
  }

  obstacleFor(later: CompiledSchema, budget: WorkBudget): string | undefined {
    const [[before], [now]] = [this.#messages, (later as ProtobufSchema).#messages]
    if (before === undefined) return undefined
    return now === undefined ? 'it has no message' : findIncompatibility(before, now, new Set(), budget, 0)
  }

  /** payload := count, index*, message. The numbers are zigzag varints, and lead to a message of the file; none stand for the first. */
  #choose(payload: Payload): Attempt {
    const reader = new PayloadReader(payload)
    const count = reader.varint(payload.end) / 2
    // One JavaScript client writes no numbers at all.
    if (!(count <= DEPTH_MAX)) return attempt(this.#messages[0], payload)
    let chosen = this.#messages[0]
    for (let level = 0; level < count; level++) chosen = (level === 0 ? this.#messages : chosen?.nested)?.[reader.varint(payload.end) / 2]
    const found = attempt(chosen, payload.from(reader.at))
    return found.error === undefined || count === 0 ? found : attempt(this.#messages[0], payload)
  }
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

/** Field numbers must keep their types, and no required field may be added. `seen` ends recursion. */
function findIncompatibility(
  earlier: MessageShape,
  later: MessageShape,
  seen: Set<MessageShape>,
  budget: WorkBudget,
  depth: number,
): string | undefined {
  if (seen.has(earlier)) return undefined
  seen.add(earlier)
  demandComparableDepth(depth)
  budget.spend(5 * later.fields.size)
  for (const field of later.fields.values()) {
    const before = earlier.fields.get(field.id)
    const where = `${later.name}.${field.name}`
    if (field.isRequired && before?.isRequired !== true) return `${where} has become required`
    if (before === undefined) continue
    if (field.type !== before.type || field.wire !== before.wire)
      return `${where} is ${article(field.type)}, and its number ${field.id} was ${article(before.type)}`
    if (field.isRepeated !== before.isRepeated) return `${where} ${field.isRepeated ? 'has become' : 'is no longer'} repeated`
    const inner = field.message && before.message && findIncompatibility(before.message, field.message, seen, budget, depth + 1)
    if (inner !== undefined) return inner
  }
  return undefined
}

const article = (type: string): string => `${/^[aeiou]/.test(type) ? 'an' : 'a'} ${type}`

function* compile(files: ProtoFiles, text: string, used: readonly UsedSchema[]): Compilation<CompiledSchema> {
  const [main, ...imported] = yield* files.read(text, used)
  const linker = new Linker()
  const messages = yield* linker.add(main)
  for (const file of imported) yield* linker.add(file)
  yield* linker.link()
  // A file of enums is of use to those that import it.
  if (messages.length === 0 && main.enumType.length === 0) throw new Error('it has no message')
  return new ProtobufSchema(messages, () => files.serialize(text, main))
}

export const PROTOBUF: SchemaLanguage = {
  load: async () => {
    const files = await ProtoFiles.load()
    return (text, used) => compile(files, text, used)
  },
}
