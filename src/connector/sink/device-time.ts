// SPDX-License-Identifier: Apache-2.0
// Timestamps as devices send them: RFC 3339, or a count since 1970 in some unit. No step goes through a double, which cannot hold nanoseconds.
import * as z from 'zod'
import { parseRfc3339 } from '#base/text/rfc3339'
import { plainDecimal } from '#base/value/number'
import { numberIn } from './scalar.ts'
import { TEMPLATE, type Template } from './template.ts'
import { excerptOf } from './web-sink.ts'

const TIME_UNITS = ['s', 'ms', 'us', 'ns'] as const
export type TimeUnit = (typeof TIME_UNITS)[number]

/** The settings `time` and `time_unit`. `subject` says what the time is to the sink. */
export const timeSettings = (subject: string) => ({
  time: TEMPLATE.optional().describe(`${subject}, as "\${payload.ts}": RFC 3339 or a Unix time. By default, when the message was stored.`),
  time_unit: z.enum(TIME_UNITS).optional().describe('Unit of a Unix time in `time`. By default it is inferred from the number of digits.'),
})

/** Decimal places down to a nanosecond. */
const SCALES: Readonly<Record<TimeUnit, number>> = { s: 9, ms: 6, us: 3, ns: 0 }
const KNOWN_SCALES = Object.values(SCALES)
/** From September 2001 until 2286, a count of nanoseconds has 19 digits, so its length tells the unit of any count. */
const NANOSECOND_DIGITS = 19

/** The length of RFC 3339 with milliseconds, without its zone. */
const MILLISECONDS_LENGTH = 23

/** Milliseconds since 1970 for the usual forms, at a fraction of the cost of `epochNanoseconds`. Undefined leaves the value to that. */
export function plainMilliseconds(value: unknown, unit?: TimeUnit): number | undefined {
  if (typeof value === 'string') {
    const zoneLength = value.endsWith('Z') || value.endsWith('z') ? 1 : '+00:00'.length
    return value.length - zoneLength <= MILLISECONDS_LENGTH ? parseRfc3339(value) : undefined
  }
  if (typeof value !== 'number' || !Number.isInteger(value)) return undefined
  if (value >= 1e9 && value < 1e10 && (unit ?? 's') === 's') return value * 1000
  return value >= 1e12 && value < 1e13 && (unit ?? 'ms') === 'ms' ? value : undefined
}

/** Nanoseconds since 1970. Undefined for anything else than a timestamp, such as an uptime without `unit`. */
export function epochNanoseconds(value: unknown, unit?: TimeUnit): bigint | undefined {
  const count = numberIn(value)
  if (count === undefined) return typeof value === 'string' ? fromRfc3339(value.trim()) : undefined
  const [whole, fraction = ''] = Number.isSafeInteger(count) ? [String(count)] : (plainDecimal(count)?.split('.') ?? [])
  if (whole === undefined) return undefined
  const scale = unit === undefined ? NANOSECOND_DIGITS - whole.replace('-', '').length : SCALES[unit]
  if (!KNOWN_SCALES.includes(scale) || /[1-9]/.test(fraction.slice(scale))) return undefined
  return BigInt(whole + fraction.slice(0, scale).padEnd(scale, '0'))
}

/** Why `text` is no timestamp. */
export function expectedTime(text: string, unit: TimeUnit | undefined): string {
  const count = unit === undefined ? 'a Unix time after 2001 (or set time_unit)' : `a Unix time in ${unit}`
  return `time is ${text === '' ? 'missing' : `'${excerptOf(text)}'`}: expected RFC 3339 with a time zone, or ${count}`
}

export function timeDefects({
  time,
  time_unit,
}: {
  readonly time?: Template | undefined
  readonly time_unit?: TimeUnit | undefined
}): string[] {
  if (time === undefined) return time_unit === undefined ? [] : ['time_unit: has no effect without time']
  return time.places.length === 0 ? ['time: expected a placeholder, such as "${payload.ts}"'] : []
}

function fromRfc3339(text: string): bigint | undefined {
  const [, seconds, fraction = '', zone = ''] = /^(.{19})(?:\.(\d{1,9}))?([Zz]|[+-]\d\d:?\d\d)$/.exec(text) ?? []
  // strftime's %z writes no colon.
  const ms = parseRfc3339(`${seconds}${zone.replace(/(\d\d)(\d\d)/, '$1:$2')}`)
  return ms === undefined ? undefined : BigInt(ms) * 1_000_000n + BigInt(fraction.padEnd(9, '0'))
}
