// SPDX-License-Identifier: Apache-2.0
// Reads and writes users' JSON without changing a number.

import { isNumber, parse } from 'lossless-json'
import { messageOf } from '../error.ts'
import { decodeUtf8 } from '../text/utf8.ts'
import { JsonScan, parseNumber } from './json-scan.ts'
import { type ExactNumber, isExactNumber, isValueObject, type Value } from './value.ts'

/** Valid JSON text, which `stringifyValue` embeds verbatim. */
export class RawJson {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** lossless-json builds strings by the character, which takes some 30 bytes of heap for each. */
const LIBRARY_LENGTH_MAX = 64 * 1024
/** Short strings are joined in groups, so that the garbage collector does not have to move them all. */
const PIECES_MAX = 1024

/** Tolerates a byte order mark, padding and trailing NULs. Of duplicate keys the last one wins. */
export function parseValue(
  input: Buffer | string,
  stepsMax?: number,
): { readonly value: Value } | { readonly error: string; readonly isLimit?: true } {
  const decoded = typeof input === 'string' ? input : decodeUtf8(input)
  if (decoded === undefined) return { error: 'not valid UTF-8' }
  const text = trimJson(decoded)
  const scan = new JsonScan(text, stepsMax)
  if (scan.exceeded !== undefined) return { error: scan.exceeded, isLimit: true }
  try {
    if (scan.exactNumbers.length === 0) return { value: JSON.parse(text) as Value }
    if (text.length > LIBRARY_LENGTH_MAX) return { value: parseLarge(text, scan) }
    return { value: parse(text, null, { parseNumber, onDuplicateKey: ({ newValue }) => newValue }) as Value }
  } catch (error) {
    return { error: messageOf(error) }
  }
}

/** Undefined when the input is not JSON, for callers that need no reason. */
export function valueOrUndefined(input: Buffer | string, stepsMax?: number): Value | undefined {
  const parsed = parseValue(input, stepsMax)
  return 'value' in parsed ? parsed.value : undefined
}

/** The document without what `parseValue` tolerates around it. */
export function trimJson(text: string): string {
  let end = text.length
  while (end > 0 && isPadding(text.charCodeAt(end - 1))) end--
  let start = text.startsWith('\ufeff') ? 1 : 0
  while (start < end && isWhitespace(text.charCodeAt(start))) start++
  return text.slice(start, end)
}

/** As JSON.stringify, and also for ExactNumber, RawJson and bigint. */
export const stringifyValue = (value: unknown): string => exactTextOf(value) ?? nativeTextOf(value)

const nativeTextOf = (value: unknown): string => JSON.stringify(value) ?? 'null'

/** Undefined if JSON.stringify, which is several times faster, can write the whole value. Visits each nested value once. */
function exactTextOf(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return typeof value === 'bigint' ? String(value) : undefined
  if (isExactNumber(value) || value instanceof RawJson) return value.text
  const isArray = Array.isArray(value)
  if (!isArray && !isValueObject(value)) return undefined
  const members: readonly unknown[] = isArray ? value : Object.values(value)
  let exact: (string | undefined)[] | undefined
  for (let at = 0; at < members.length; at++) {
    const text = exactTextOf(members[at])
    if (text === undefined) continue
    exact ??= new Array(members.length)
    exact[at] = text
  }
  if (exact === undefined) return undefined
  const keys = isArray ? undefined : Object.keys(value)
  // Concatenation, since join() would copy a large string once per level of nesting.
  let text = ''
  for (let at = 0; at < members.length; at++) {
    if (keys !== undefined && members[at] === undefined) continue
    text += `${text === '' ? '' : ','}${keys === undefined ? '' : `${JSON.stringify(keys[at])}:`}${exact[at] ?? nativeTextOf(members[at])}`
  }
  return isArray ? `[${text}]` : `{${text}}`
}

const isWhitespace = (code: number): boolean => code === 0x20 || code === 0x09 || code === 0x0a || code === 0x0d
const isPadding = (code: number): boolean => code === 0 || isWhitespace(code)

/** Parses natively, with the n-th exact number replaced by n * 10^16. No other number is that large, or it would be an exact one. */
function parseLarge(text: string, { exactNumbers, offsets }: JsonScan): Value {
  let marked = ''
  let pieces: string[] = []
  let end = 0
  for (let index = 0; index < exactNumbers.length; index++) {
    const number = exactNumbers[index] as ExactNumber
    const offset = offsets[index] as number
    if (!isNumber(number.text)) throw new SyntaxError(`Invalid number at position ${offset}`)
    if (pieces.push(`${text.slice(end, offset)}${index + 1}e16`) === PIECES_MAX) {
      marked += pieces.join('')
      pieces = []
    }
    end = offset + number.text.length
  }
  const restore = (value: unknown): unknown => {
    if (typeof value === 'number' && value >= 1e16) return exactNumbers[Math.round(value / 1e16) - 1]
    if (Array.isArray(value)) return value.map(restore)
    if (isValueObject(value)) for (const key of Object.keys(value)) (value as Record<string, unknown>)[key] = restore(value[key])
    return value
  }
  return restore(JSON.parse(marked + pieces.join('') + text.slice(end))) as Value
}
