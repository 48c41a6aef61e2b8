// SPDX-License-Identifier: Apache-2.0
// Fits a value to the type of its column. ClickHouse reports no error when it wraps an integer around, truncates a decimal, clamps a date or stores null as 0, so the
// sink has to check.
import { formatRfc3339 } from '#base/text/rfc3339'
import { plainDecimal } from '#base/value/number'
import { ExactNumber, isValueObject } from '#base/value/value'
import { epochNanoseconds } from '../device-time.ts'
import { fitsFloat, integerIn, numberIn, utf8Text } from '../scalar.ts'

/** The value for JSONEachRow, or undefined when the column would store another one. */
export type Convert = (value: unknown) => unknown

const SECOND_NS = 1_000_000_000n
const DAY_NS = 86_400n * SECOND_NS
/** Date32 and DateTime64 hold 1900-01-01 to 2299-12-31. */
const WIDE_RANGE = [-25_567n * DAY_NS, 120_530n * DAY_NS] as const

/** `type` as DESCRIBE TABLE writes it. */
export function converterFor(type: string): Convert {
  const [, name = type, parameters = ''] = /^(\w+)\((.*)\)$/s.exec(type) ?? []
  if (name === 'LowCardinality') return converterFor(parameters)
  if (name === 'Dynamic' || name === 'Variant') return (value) => value
  const isNullable = name === 'Nullable'
  const convert = isNullable ? converterFor(parameters) : nonNullConverter(name, parameters)
  return (value) => (value !== null ? convert(value) : isNullable ? null : undefined)
}

function nonNullConverter(name: string, parameters: string): Convert {
  const [, unsigned, bits] = /^(U?)Int(\d+)$/.exec(name) ?? []
  if (bits !== undefined) return (value) => integerIn(numeric(value), Number(bits), unsigned === '')
  const [precision = 0, scale = 0] = parameters.split(',').map(Number)
  switch (name) {
    case 'Float32':
      return toFloat(32)
    case 'Float64':
      return toFloat(64)
    case 'Decimal':
      return toDecimal(precision, scale)
    case 'String':
    case 'FixedString':
      return utf8Text
    case 'Date':
      return toTime(DAY_NS, [0n, 2n ** 16n * DAY_NS])
    case 'Date32':
      return toTime(DAY_NS, WIDE_RANGE)
    case 'DateTime':
      return toTime(SECOND_NS, [0n, 2n ** 32n * SECOND_NS])
    case 'DateTime64':
      return toTime(10n ** BigInt(9 - precision), WIDE_RANGE)
    case 'Array':
      return toArray(converterFor(parameters))
    case 'Map':
      return toMap(converterFor(parameters.slice(parameters.indexOf(',') + 1).trim()))
    default:
      return (value) => value
  }
}

const numeric = (value: unknown): ReturnType<typeof numberIn> => (typeof value === 'boolean' ? Number(value) : numberIn(value))

const toFloat =
  (bits: 32 | 64): Convert =>
  (value) => {
    const number = numeric(value)
    return number !== undefined && fitsFloat(number, bits) ? number : undefined
  }

const toDecimal =
  (precision: number, scale: number): Convert =>
  (value) => {
    const number = numberIn(value)
    const [whole, fraction = ''] = (number === undefined ? undefined : plainDecimal(number))?.split('.') ?? []
    if (whole === undefined || whole.replace(/^-?0*/, '').length > precision - scale || /[1-9]/.test(fraction.slice(scale)))
      return undefined
    const kept = fraction.slice(0, scale)
    return new ExactNumber(kept === '' ? whole : `${whole}.${kept}`)
  }

/** A Unix time is sent as RFC 3339, because the server would count it in the column's own unit. */
const toTime =
  (stepNs: bigint, [fromNs, untilNs]: readonly [bigint, bigint]): Convert =>
  (value) => {
    const fits = (ns: bigint): boolean => ns >= fromNs && ns < untilNs && ns % stepNs === 0n
    if (typeof value === 'string' && numberIn(value) === undefined) {
      // The server applies the column's time zone, and parses or rejects other formats.
      const ns = epochNanoseconds(value) ?? epochNanoseconds(`${value}Z`) ?? epochNanoseconds(`${value}T00:00:00Z`)
      return (ns === undefined ? !/^(\d{4}-\d\d-\d\d([T ]\d\d:\d\d:\d\d[.\d]*Z?)?)?$/.test(value) : fits(ns)) ? value : undefined
    }
    const ns = value === 0 ? 0n : epochNanoseconds(value)
    if (ns === undefined || ns < 0n || !fits(ns)) return undefined
    const text = formatRfc3339(Number(ns / SECOND_NS) * 1000)
    return stepNs === DAY_NS ? text.slice(0, 10) : `${text.slice(0, 20)}${String(ns % SECOND_NS).padStart(9, '0')}Z`
  }

const toArray =
  (convert: Convert): Convert =>
  (value) => {
    if (!Array.isArray(value)) return undefined
    const items = value.map(convert)
    return items.includes(undefined) ? undefined : items
  }

const toMap =
  (convert: Convert): Convert =>
  (value) => {
    if (!isValueObject(value)) return undefined
    const entries = Object.entries(value).map(([key, item]) => [key, convert(item)] as const)
    return entries.some(([, item]) => item === undefined) ? undefined : Object.fromEntries(entries)
  }
