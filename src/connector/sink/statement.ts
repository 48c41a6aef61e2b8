// SPDX-License-Identifier: Apache-2.0
// SQL templates, such as 'insert into rooms values (${id}, ${payload.temp})'. Values are always bound as parameters.
import type { SqlValue } from '#base/port/backends'
import { stringifyValue } from '#base/value/json'
import { isExactNumber } from '#base/value/value'
import type { Encoded } from './record-error.ts'
import { placeholderName, TEMPLATE, type Template } from './template.ts'

/** Rejects quoted placeholders, whose parameter markers the server would read as literal text. */
export const STATEMENT = TEMPLATE.transform((template, check): Template => {
  let text = ''
  for (const [at, placeholder] of template.places.entries()) {
    text += template.texts[at]
    if (isInQuotes(text)) check.addIssue(`${placeholderName(placeholder)} stands between quotes; write it without them`)
  }
  return template
})

/** `mark` returns the marker of a 1-based parameter: '?' or '$1'. */
export const statementText = ({ texts }: Template, mark: (number: number) => string): string =>
  texts.map((text, at) => (at === 0 ? text : mark(at) + text)).join('')

/** Batch size for single-row statements. Each costs a round trip, and a lost connection repeats the whole transaction. */
export const SINGLES_MAX = 100

/** One connection per lane. */
export const CONNECTIONS_MAX = 4

/** The values of one record, ready to bind. */
export type EncodedRow = Encoded<readonly SqlValue[]>

/** A value as a dry run shows it: objects and arrays as JSON text, bytes in base64, null for a missing value. */
export function previewValue(value: unknown): unknown {
  if (Buffer.isBuffer(value)) return { base64: value.toString('base64') }
  return typeof value === 'object' && value !== null && !isExactNumber(value) ? stringifyValue(value) : (value ?? null)
}

/** An insert whose `row` can be repeated to form a multi-row statement. */
export interface RowInsert {
  readonly before: string
  readonly row: Template
  readonly after: string
}

/** Stands for a value while the statement is taken apart. */
const HOLE = '\0'

/** Undefined when the statement is no insert of one row, or has values outside of the row. */
export function rowInsert({ texts, places }: Template): RowInsert | undefined {
  const text = texts.join(HOLE)
  const start = /^\s*(?:insert|replace)\b.*?\bvalues\s*(?=\()/is.exec(text)?.[0].length
  if (start === undefined || places.length === 0) return undefined
  const end = closing(text, start)
  const [before, row, after] = [text.slice(0, start), text.slice(start, end), text.slice(end)]
  if (end === -1 || before.includes(HOLE) || after.includes(HOLE) || /^\s*,/.test(after)) return undefined
  return { before, row: { texts: row.split(HOLE), places }, after }
}

/** The index after the parenthesis that matches the one at `start`; -1 when there is none or a quote comes first. */
function closing(text: string, start: number): number {
  let depth = 0
  for (let at = start; at < text.length; at++) {
    if (text[at] === "'" || text[at] === '"') return -1
    if (text[at] === '(') depth++
    if (text[at] === ')' && --depth === 0) return at + 1
  }
  return -1
}

const isInQuotes = (text: string): boolean =>
  ["'", '"', '`'].some((quote) => text.replaceAll(/'[^']*'|"[^"]*"|`[^`]*`/g, '').includes(quote))
