// SPDX-License-Identifier: Apache-2.0
// What a preview says about a connector's settings, whatever the messages are.
import type { RecordAuthor } from '#contract/record/record-author'
import type { Definition } from '../definition/definition.ts'
import { readsAuthor } from '../definition/expressions.ts'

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
