// SPDX-License-Identifier: Apache-2.0
// Checks that a reader's .proto file can read every message of a writer's. Messages are matched by name, and fields by number.
import type { ComparisonRules } from '../schema-language.ts'
import type { WorkBudget } from '../work-budget.ts'
import type { FileDescriptor } from './descriptor.ts'
import { type FieldShape, type MessageShape, WIRE } from './message-shape.ts'

export interface LinkedFile {
  readonly descriptor: FileDescriptor
  /** The top-level ones, in order. */
  readonly messages: readonly MessageShape[]
}

/** The types of one group are interchangeable. */
const TYPE_GROUPS: ReadonlyMap<string, string> = new Map(
  ['int32 int64 uint32 uint64 bool enum', 'sint32 sint64', 'fixed32 sfixed32', 'fixed64 sfixed64', 'string bytes', 'message map'].flatMap(
    (group) => group.split(' ').map((type) => [type, group] as const),
  ),
)

/** Returns the first incompatibility, if any. Throws LimitExceeded. */
export function findIncompatibility(
  writer: LinkedFile,
  reader: LinkedFile,
  budget: WorkBudget,
  rules: ComparisonRules,
): string | undefined {
  const [before, now] = [writer.descriptor.package ?? '', reader.descriptor.package ?? '']
  if (before !== now) return `the package '${before}' has become '${now}'`
  const readable = declaredMessages(reader)
  const pairs: Pair[] = []
  for (const [name, message] of declaredMessages(writer)) {
    const counterpart = readable.get(name)
    if (counterpart === undefined) return `the message ${name} is missing`
    pairs.push([message, counterpart])
  }
  const problem = compareReachable(pairs, budget)
  const [[first], [firstNow]] = [writer.messages, reader.messages]
  if (problem !== undefined || !rules.hasPlainPayloads || first === undefined || firstNow === undefined) return problem
  const ofFirst = compareReachable([[first, firstNow]], budget)
  return ofFirst && `topics are validated against the first message, and ${ofFirst}`
}

type Pair = readonly [writer: MessageShape, reader: MessageShape]

function declaredMessages({ messages }: LinkedFile): ReadonlyMap<string, MessageShape> {
  const all = new Map(messages.map((message) => [message.localName, message]))
  for (const { nested } of all.values()) for (const message of nested) if (!message.isMapEntry) all.set(message.localName, message)
  return all
}

/** Extends `pairs` with the types of their fields, which may be imported. */
function compareReachable(pairs: Pair[], budget: WorkBudget): string | undefined {
  const seen = new Map<MessageShape, Set<MessageShape>>()
  for (const [writer, reader] of pairs) {
    const readers = seen.get(writer) ?? new Set()
    if (readers.has(reader)) continue
    seen.set(writer, readers.add(reader))
    budget.spend(20 + 10 * (writer.fields.size + reader.fields.size))
    for (const field of reader.fields.values()) {
      const before = writer.fields.get(field.id)
      const problem = compareFields(before, field)
      if (problem !== undefined) return `${reader.name}.${field.name} ${problem}`
      if (before?.message !== undefined && field.message !== undefined) pairs.push([before.message, field.message])
    }
    const problem = findRemovedField(writer, reader) ?? findMergedFields(writer, reader)
    if (problem !== undefined) return problem
  }
  return undefined
}

function compareFields(before: FieldShape | undefined, now: FieldShape): string | undefined {
  if (now.isRequired && before?.isRequired !== true) return 'has become required'
  if (before === undefined) return undefined
  const isSameGroup = (TYPE_GROUPS.get(now.type) ?? now.type) === (TYPE_GROUPS.get(before.type) ?? before.type)
  if (!isSameGroup || now.wire !== before.wire || (now.message !== undefined && typeNameOf(now) !== typeNameOf(before)))
    return `is ${article(typeNameOf(now))}, and its number ${now.id} was ${article(typeNameOf(before))}`
  // Strings, bytes and messages are never packed, so their encoding does not depend on the label.
  if (now.wire === WIRE.length) return undefined
  if (now.isRepeated !== before.isRepeated) return `${now.isRepeated ? 'has become' : 'is no longer'} repeated`
  return now.isRequired === before.isRequired ? undefined : 'is no longer required'
}

function findRemovedField(writer: MessageShape, reader: MessageShape): string | undefined {
  for (const { id, name, isRequired, oneof } of writer.fields.values())
    if ((isRequired || oneof !== undefined) && !reader.fields.has(id))
      return `the ${isRequired ? 'required' : 'oneof'} field ${writer.name}.${name} is missing`
  return undefined
}

/** A reader keeps one field of a oneof, so no two of them may be fields that the writer can set together. */
function findMergedFields(writer: MessageShape, reader: MessageShape): string | undefined {
  const members = new Map<number, FieldShape>()
  for (const { id, oneof } of reader.fields.values()) {
    const before = writer.fields.get(id)
    if (oneof === undefined || before === undefined) continue
    const other = members.get(oneof)
    if (other !== undefined && (other.oneof === undefined || other.oneof !== before.oneof))
      return `${writer.name}.${other.name} and ${before.name} have moved into the same oneof`
    members.set(oneof, before)
  }
  return undefined
}

const typeNameOf = ({ type, message }: FieldShape): string => (message?.isMapEntry ? 'map' : (message?.localName ?? type))
const article = (type: string): string => `${/^[aeio]/i.test(type) ? 'an' : 'a'} ${type}`
