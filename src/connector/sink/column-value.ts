// SPDX-License-Identifier: Apache-2.0
// Converts a value for a SQL column, and refuses what the server would silently round, truncate or reinterpret. What the server rejects by itself is left to it.

import { stringifyValue } from '#base/value/json'
import { payloadOf } from '#contract/record/payload'
import { RecordError } from './record-error.ts'
import { type Placeholder, placeholderName } from './template.ts'

export type ColumnRule =
  | { readonly kind: 'text'; readonly lengthMax?: number }
  /** `length`: shorter values are padded. */
  | { readonly kind: 'bytes'; readonly length?: number }
  /** Integers have the scale 0. */
  | { readonly kind: 'decimal'; readonly scale: number }
  | { readonly kind: 'float'; readonly bits: 32 | 64; readonly scale?: number }
  /** `precision`: digits of fractional seconds. */
  | { readonly kind: 'time'; readonly precision: number; readonly hasZone: boolean }
  | { readonly kind: 'date' | 'json' | 'other' }

export interface ColumnType {
  /** As the server writes it, for messages. */
  readonly name: string
  readonly rule: ColumnRule
}

/** `digits` × 10^`exponent`, without leading or trailing zeros. Zero has no digits. */
interface Decimal {
  readonly digits: string
  readonly exponent: number
}

const DECIMAL = /^[+-]?(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i
const TIME_OF_DAY = /(\d\d?:\d\d(?::\d\d)?)(?:\.(\d+))? ?([+-][\d:]+)?/
/** More than any integer column or MySQL decimal holds, and the most that `toExponential` writes. */
const DIGITS_MAX = 100
const SHOWN_MAX = 60

export type ColumnEncoder = (value: unknown) => string | Buffer | null

/** The encoder returns null for a missing value, and throws RecordError for one that would not be stored exactly. */
export function columnEncoder(placeholder: Placeholder, { name, rule }: ColumnType): ColumnEncoder {
  const isPayload = placeholder[0] === 'payload' && placeholder.length === 1
  const isMember = placeholder[0] === 'item' || (placeholder[0] === 'payload' && placeholder.length > 1)
  // The broker's own id and arrival time take the width and precision of their column.
  const isChecked = placeholder[0] !== 'time' && placeholder[0] !== 'id'
  const refuse = (problem: string): never => {
    throw new RecordError(`${placeholderName(placeholder)} cannot be stored exactly as ${name}: ${problem}`)
  }
  return (value) => {
    if (value === undefined || value === null) return null
    if (rule.kind === 'json' && isMember) return stringifyValue(value)
    const content = typeof value === 'string' ? value : Buffer.isBuffer(value) ? payloadOf({ payload: value }) : scalarText(value)
    if (isMember && typeof content === 'string' && /\p{Surrogate}/u.test(content)) refuse('it contains an unpaired surrogate')
    if (rule.kind === 'bytes') {
      const bytes = typeof content === 'string' ? Buffer.from(content) : content
      return isChecked && bytes.length < (rule.length ?? 0) ? refuse(`its ${bytes.length} bytes would be padded`) : bytes
    }
    if (typeof content !== 'string') return refuse('it is not valid UTF-8')
    const text = isPayload && rule.kind !== 'text' ? withoutFraming(content, rule) : content
    const loss = isChecked ? lossOf(text, rule) : undefined
    if (loss !== undefined) refuse(`${text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}…` : text} ${loss}`)
    return rule.kind === 'decimal' && rule.scale === 0 ? integerText(text) : text
  }
}

/** Numbers keep their digits; objects and arrays become JSON. */
const scalarText = (value: unknown): string => (typeof value === 'object' ? stringifyValue(value) : String(value))

/** Removes a byte order mark and NUL terminators, and around scalars also whitespace. */
function withoutFraming(payload: string, { kind }: ColumnRule): string {
  const text = trimEnd(payload.startsWith('\ufeff') ? payload.slice(1) : payload, '\0')
  return kind === 'json' ? text : text.trim()
}

function lossOf(text: string, rule: ColumnRule): string | undefined {
  switch (rule.kind) {
    case 'text':
      // Servers drop excess spaces without an error.
      return rule.lengthMax !== undefined && text.length > rule.lengthMax && isLonger(text, rule.lengthMax) ? 'is too long' : undefined
    case 'decimal':
      return fitsScale(text, rule.scale) ? undefined : 'would be rounded'
    case 'float':
      return fitsFloat(text, rule.bits) && (rule.scale === undefined || fitsScale(text, rule.scale)) ? undefined : 'would be rounded'
    case 'time': {
      const [, , fraction = '', offset = ''] = TIME_OF_DAY.exec(text) ?? []
      if (!rule.hasZone && /[1-9]/.test(offset)) return 'would lose its UTC offset'
      return /[1-9]/.test(fraction.slice(rule.precision)) ? 'would be rounded' : undefined
    }
    case 'date':
      return /[1-9]/.test(TIME_OF_DAY.exec(text)?.[0] ?? '') ? 'would lose its time of day' : undefined
    case 'bytes':
    case 'json':
    case 'other':
      return undefined
  }
}

function isLonger(text: string, charactersMax: number): boolean {
  let at = 0
  for (let count = 0; count < charactersMax && at < text.length; count++) at += (text.codePointAt(at) as number) > 0xffff ? 2 : 1
  return at < text.length
}

function fitsScale(text: string, scale: number): boolean {
  const decimal = parseDecimal(text)
  return decimal === undefined || decimal.digits === '' || -decimal.exponent <= scale
}

/** True if the nearest float, printed with as many digits as the text has, is the same number: 0.1 and 0.10000000000000001 fit 64 bits, 2^53 + 1 does not. */
export function fitsFloat(text: string, bits: 32 | 64): boolean {
  const nearest = bits === 32 ? Math.fround(Number(text)) : Number(text)
  if (String(nearest) === text) return true
  const decimal = parseDecimal(text)
  if (decimal === undefined || decimal.digits === '') return true
  const printsAs = (digits: string, exponent: number): boolean => {
    const stored = digits.length > DIGITS_MAX ? undefined : parseDecimal(nearest.toExponential(digits.length - 1))
    return stored?.digits === digits && stored.exponent === exponent
  }
  // C's printf rounds a tie to even, whereas `toExponential` rounds it up.
  return printsAs(decimal.digits, decimal.exponent) || printsAs(`${decimal.digits}5`, decimal.exponent - 1)
}

/** Rewrites 21.0 and 1e3, which PostgreSQL's integer types reject. */
function integerText(text: string): string {
  const decimal = /[.e]/i.test(text) ? parseDecimal(text) : undefined
  if (decimal === undefined || decimal.exponent < 0 || decimal.exponent > DIGITS_MAX) return text
  return (text.trim().startsWith('-') ? '-' : '') + (decimal.digits || '0') + '0'.repeat(decimal.exponent)
}

/** Accepts what SQL servers accept, which is more than JSON: '+1', '.5', '007'. */
function parseDecimal(text: string): Decimal | undefined {
  const [, whole, fraction = '', exponent = '0'] = DECIMAL.exec(text.trim()) ?? []
  if (whole === undefined) return undefined
  const digits = trimEnd(whole + fraction, '0')
  return { digits: digits.replace(/^0+/, ''), exponent: digits === '' ? 0 : Number(exponent) + whole.length - digits.length }
}

/** In linear time, unlike a pattern anchored at the end. */
function trimEnd(text: string, character: string): string {
  let end = text.length
  while (text[end - 1] === character) end--
  return text.slice(0, end)
}
