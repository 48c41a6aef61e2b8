// SPDX-License-Identifier: Apache-2.0
// Reads and writes times by a strftime format. Reading never backtracks, so its cost is linear.
import { parseRfc3339 } from '#base/text/rfc3339'
import { parseOffset, type Timestamp, timestampAt } from './time-zone.ts'

type Field = 'year' | 'month' | 'day' | 'weekday' | 'hour' | 'hour12' | 'half' | 'minute' | 'second' | 'ms' | 'offset'
type Fields = Partial<Record<Field, number>>

interface Directive {
  readonly field: Field
  /** Sticky. */
  readonly pattern: RegExp
  read(text: string): number | undefined
  /** The UTC fields of `local` show the local time. */
  write(local: Timestamp, offsetMs: number): string
}

export interface LocalTime {
  /** The time as written, counted as if it were UTC. */
  readonly localMs: number
  readonly offsetMs: number | undefined
}

const MONTHS = 'January February March April May June July August September October November December'.split(' ')
const WEEKDAYS = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ')
const SHORTHANDS: Readonly<Record<string, string>> = { '%F': '%Y-%m-%d', '%T': '%H:%M:%S' }
const FRACTION = /\.(\d+)/y

const padded = (number: number, width = 2): string => String(Math.floor(number)).padStart(width, '0')
const fractionMs = (digits: string): number => Number(digits.slice(0, 3).padEnd(3, '0'))

const numeric = (field: Field, pattern: RegExp, get: (local: Timestamp) => number, width = 2): Directive => ({
  field,
  pattern,
  read: Number,
  write: (local) => padded(get(local), width),
})

/** Reads full and abbreviated names alike, and counts them from 1. */
const named = (field: Field, names: readonly string[], get: (local: Timestamp) => number, length?: number): Directive => ({
  field,
  pattern: new RegExp(names.flatMap((name) => [name, name.slice(0, 3)]).join('|'), 'iy'),
  read: (text) => 1 + names.findIndex((name) => name.toLowerCase().startsWith(text.toLowerCase())),
  write: (local) => (names[get(local)] as string).slice(0, length),
})

const offset = (separator: string): Directive => ({
  field: 'offset',
  pattern: /(?:UTC|GMT)?[+-]\d\d(?::?\d\d)?|Z|UTC|GMT/iy,
  read: (text) => parseOffset(text.replace(/^[a-z]+/i, '') || '00'),
  write: (_, ms) => `${ms < 0 ? '-' : '+'}${padded(Math.abs(ms) / 3_600_000)}${separator}${padded((Math.abs(ms) / 60_000) % 60)}`,
})

const DIRECTIVES: Readonly<Record<string, Directive>> = {
  '%Y': numeric('year', /\d{4}/y, (local) => local.getUTCFullYear(), 4),
  // POSIX maps two digits to the years 1969 to 2068.
  '%y': { ...numeric('year', /\d\d/y, (local) => local.getUTCFullYear() % 100), read: (text) => 1969 + ((Number(text) + 31) % 100) },
  '%m': numeric('month', /\d\d?/y, (local) => local.getUTCMonth() + 1),
  '%b': named('month', MONTHS, (local) => local.getUTCMonth(), 3),
  '%B': named('month', MONTHS, (local) => local.getUTCMonth()),
  '%d': numeric('day', / ?\d\d?/y, (local) => local.getUTCDate()),
  '%a': named('weekday', WEEKDAYS, (local) => local.getUTCDay(), 3),
  '%A': named('weekday', WEEKDAYS, (local) => local.getUTCDay()),
  '%H': numeric('hour', /\d\d?/y, (local) => local.getUTCHours()),
  '%I': numeric('hour12', /1[0-2]|0?[1-9]/y, (local) => local.getUTCHours() % 12 || 12),
  '%p': named('half', ['AM', 'PM'], (local) => Math.floor(local.getUTCHours() / 12)),
  '%M': numeric('minute', /\d\d?/y, (local) => local.getUTCMinutes()),
  '%S': numeric('second', /\d\d?/y, (local) => local.getUTCSeconds()),
  '%f': { ...numeric('ms', /\d+/y, (local) => local.getUTCMilliseconds(), 3), read: fractionMs },
  '%z': offset(''),
  '%:z': offset(':'),
}

export class TimeFormat {
  readonly #parts: readonly (string | Directive)[]
  readonly #fields: ReadonlySet<Field>

  /** Throws for an unknown directive. */
  constructor(format: string) {
    const tokens = format.replace(/%./g, (token) => SHORTHANDS[token] ?? token).match(/%:?.?|[^%]+/g) ?? []
    this.#parts = tokens.map((token) => {
      const part = token === '%%' ? '%' : token.startsWith('%') ? DIRECTIVES[token] : token
      if (part === undefined) throw new SyntaxError(`the format has the unknown directive ${token}`)
      return part
    })
    this.#fields = new Set(this.#parts.flatMap((part) => (typeof part === 'string' ? [] : part.field)))
    if (this.#fields.size === 0) throw new SyntaxError('expected a format with directives, such as "%Y-%m-%d %H:%M:%S"')
  }

  /** Throws unless a text in this format determines an instant. */
  requireComplete(hasZone: boolean): void {
    const has = (field: Field): boolean => this.#fields.has(field)
    if (!has('year') || !has('month') || !has('day')) throw new SyntaxError('the format needs a year, a month and a day')
    if (has('hour12') !== has('half')) throw new SyntaxError('%I and %p must be used together')
    if (!hasZone && !has('offset')) throw new SyntaxError('the format has no %z, so pass a time zone as the third argument')
  }

  write(epochMs: number, offsetMs: number): string {
    const local = timestampAt(epochMs + offsetMs)
    return this.#parts.map((part) => (typeof part === 'string' ? part : part.write(local, offsetMs))).join('')
  }

  /** Undefined unless the whole text matches and the date exists. */
  read(text: string): LocalTime | undefined {
    const fields: Fields = {}
    let at: number | undefined = 0
    for (const part of this.#parts) {
      if (typeof part === 'string') at = text.startsWith(part, at) ? at + part.length : undefined
      else at = this.#readField(part, text, at, fields)
      if (at === undefined) return undefined
    }
    return at === text.length ? localTimeOf(fields) : undefined
  }

  /** Returns where the field ends. Without %f, seconds may have a fraction, since many encoders omit one that is zero. */
  #readField({ field, pattern, read }: Directive, text: string, at: number, fields: Fields): number | undefined {
    pattern.lastIndex = at
    const found = pattern.exec(text)
    const value = found === null ? undefined : read(found[0])
    if (value === undefined) return undefined
    fields[field] = value
    FRACTION.lastIndex = pattern.lastIndex
    const fraction = field === 'second' && !this.#fields.has('ms') ? FRACTION.exec(text)?.[1] : undefined
    if (fraction === undefined) return pattern.lastIndex
    fields.ms = fractionMs(fraction)
    return FRACTION.lastIndex
  }
}

function localTimeOf(fields: Fields): LocalTime | undefined {
  const { year = 0, month = 0, day = 0, hour12 = 0, half = 1, minute = 0, second = 0, ms = 0 } = fields
  const hour = fields.hour ?? (hour12 % 12) + 12 * (half - 1)
  const wholeMs = parseRfc3339(`${padded(year, 4)}-${padded(month)}-${padded(day)}T${padded(hour)}:${padded(minute)}:${padded(second)}Z`)
  return wholeMs === undefined ? undefined : { localMs: wholeMs + ms, offsetMs: fields.offset }
}
