// SPDX-License-Identifier: Apache-2.0
// Reads and writes users' JSON without changing a number.
import { parse } from 'lossless-json'
import { messageOf } from '../error.ts'
import { ExactNumber, isExactNumber, isValueObject, type Value } from './value.ts'

/** Valid JSON text, which `stringifyValue` embeds verbatim. */
export class RawJson {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

const DEPTH_MAX = 256
const NUMBER = /[-+.\deE]+/y
/** Common numbers that a double certainly writes back unchanged: at most 15 digits, no trailing zero in the fraction, no exponent. */
const PLAIN_NUMBER = /(?:0|-?[1-9]\d{0,14}|-?\d{1,9}\.\d{0,5}[1-9])(?![-+.\deE])/y

/** Tolerates a byte order mark, padding and trailing NULs. Of duplicate keys the last one wins. */
export function parseValue(input: Buffer | string): { readonly value: Value } | { readonly error: string; readonly isLimit?: true } {
  const decoded = input.toString()
  if (typeof input !== 'string' && decoded.includes('\ufffd') && !input.equals(Buffer.from(decoded))) return { error: 'not valid UTF-8' }
  const text = trimJson(decoded)
  const kind = scan(text)
  if (kind === 'deep') return { error: `nested more than ${DEPTH_MAX} levels deep`, isLimit: true }
  try {
    const value: unknown =
      kind === 'plain' ? JSON.parse(text) : parse(text, null, { parseNumber, onDuplicateKey: ({ newValue }) => newValue })
    return { value: value as Value }
  } catch (error) {
    return { error: messageOf(error) }
  }
}

/** Undefined when the input is not JSON, for callers that need no reason. */
export function valueOrUndefined(input: Buffer | string): Value | undefined {
  const parsed = parseValue(input)
  return 'value' in parsed ? parsed.value : undefined
}

/** The document without what `parseValue` tolerates around it. */
export function trimJson(text: string): string {
  let end = text.length
  while (end > 0 && '\0 \t\r\n'.includes(text.charAt(end - 1))) end--
  return text.slice(0, end).replace(/^\ufeff?[ \t\r\n]*/, '')
}

/** As JSON.stringify, and also for ExactNumber, RawJson and bigint. */
export function stringifyValue(value: unknown): string {
  if (isExactNumber(value) || value instanceof RawJson) return value.text
  if (typeof value === 'bigint') return String(value)
  if (Array.isArray(value)) return `[${value.map(stringifyValue).join()}]`
  if (!isValueObject(value)) return JSON.stringify(value) ?? 'null'
  const members = Object.entries(value).filter(([, member]) => member !== undefined)
  return `{${members.map(([key, member]) => `${JSON.stringify(key)}:${stringifyValue(member)}`).join()}}`
}

function parseNumber(text: string): number | ExactNumber {
  const number = Number(text)
  return Math.abs(number) <= Number.MAX_SAFE_INTEGER && String(number) === text ? number : new ExactNumber(text)
}

/** 'plain' when the much faster JSON.parse would lose nothing. Does not validate. */
function scan(text: string): 'plain' | 'exact' | 'deep' {
  let depth = 0
  let isPlain = true
  for (let at = 0; at < text.length; ) {
    const start = at++
    const character = text[start]
    if (character === '"') at = endOfString(text, at)
    else if (character === '[' || character === '{') depth++
    else if (character === ']' || character === '}') depth--
    else if (isPlain && (character === '-' || isDigit(text, start))) {
      PLAIN_NUMBER.lastIndex = NUMBER.lastIndex = start
      if (PLAIN_NUMBER.test(text)) at = PLAIN_NUMBER.lastIndex
      else if (NUMBER.test(text)) {
        at = NUMBER.lastIndex
        isPlain = typeof parseNumber(text.slice(start, at)) === 'number'
      }
    }
    if (depth > DEPTH_MAX) return 'deep'
  }
  return isPlain ? 'plain' : 'exact'
}

const isDigit = (text: string, at: number): boolean => text.charCodeAt(at) >= 0x30 && text.charCodeAt(at) <= 0x39

function endOfString(text: string, from: number): number {
  let at = from
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1
  return at + 1
}
