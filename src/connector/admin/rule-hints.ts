// SPDX-License-Identifier: Apache-2.0
// What a preview says about a connector's settings, whatever the messages are.
import { isJsonObject } from '#base/text/json'
import type { RecordAuthor } from '#contract/record/record-author'
import type { Definition } from '../definition/definition.ts'
import { readsAuthor } from '../definition/expressions.ts'

export const HINTS_MAX = 5

/** Names the consumers that one would expect to get a local topic, and that do not. */
export type PublishAdvice = (topic: string) => readonly string[]

export const guessHint = (subject: string): string =>
  `${subject} depends on a guessed type, by which the text 4412 is a number: set payload_type to json, text or bytes`

export function definitionHints(definition: Definition, { clientId, userName }: RecordAuthor): readonly string[] {
  const { compiled = [], payloadType, decode } = definition
  const hints: string[] = []
  const key = [...compiled].find(([, { readsWholePayload }]) => readsWholePayload)?.[0]
  if (key !== undefined && payloadType === undefined && decode === undefined) hints.push(guessHint(`${key}: the result`))
  if (readsAuthor(definition)) hints.push(`this preview assumes the client id '${clientId}' and the user '${userName}'`)
  return hints
}

/** Advice on local topics. `outputs` include the connector's table, whose constant `topic` counts even if there is no output. */
export function topicHints(definition: Definition, outputs: readonly unknown[], adviceOf: PublishAdvice): readonly string[] {
  if (definition.source === undefined && definition.sink?.isLocal !== true) return []
  const topics = outputs.filter(isJsonObject).flatMap(({ topic }) => (typeof topic === 'string' ? topic : []))
  const notices = definition.source?.notices?.(definition.settings, definition.filters, adviceOf) ?? []
  return [...new Set([...notices, ...[...new Set(topics)].flatMap(adviceOf)])].slice(0, HINTS_MAX)
}
