// SPDX-License-Identifier: Apache-2.0
// Parses and formats RFC 3339 timestamps (section 5.6).
//
//   date-time := YYYY '-' MM '-' DD ('T' | 't' | ' ') hh ':' mm ':' ss ['.' digit+] ('Z' | 'z' | ('+' | '-') hh ':' mm)

const DATE_TIME = /^\d{4}-\d\d-\d\d[Tt ]\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:[Zz]|[+-]\d\d:\d\d)$/
const FRACTION_AT = 20
const DAY_MS = 86_400_000
const MONTH_DAYS = Object.freeze([31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31])

/** Milliseconds since 1970, or undefined if invalid. A leap second rolls over into the next minute. */
export function parseRfc3339(text: string): number | undefined {
  if (!DATE_TIME.test(text)) return undefined
  const year = numberAt(text, 0, 4)
  const month = numberAt(text, 5, 2)
  const day = numberAt(text, 8, 2)
  const hour = numberAt(text, 11, 2)
  const minute = numberAt(text, 14, 2)
  const second = numberAt(text, 17, 2)
  const isUtc = text[text.length - 1] === 'Z' || text[text.length - 1] === 'z'
  const zoneAt = text.length - (isUtc ? 1 : 6)
  const zoneHour = isUtc ? 0 : numberAt(text, zoneAt + 1, 2)
  const zoneMinute = isUtc ? 0 : numberAt(text, zoneAt + 4, 2)
  if (month < 1 || month > 12 || day < 1 || day > daysOf(year, month)) return undefined
  if (hour > 23 || minute > 59 || second > 60 || zoneHour > 23 || zoneMinute > 59) return undefined
  let fractionMs = 0
  for (let at = FRACTION_AT; at < FRACTION_AT + 3; at++) fractionMs = 10 * fractionMs + (at < zoneAt ? numberAt(text, at, 1) : 0)
  const zoneMs = (zoneHour * 60 + zoneMinute) * 60_000 * (text[zoneAt] === '-' ? -1 : 1)
  return daysSince1970(year, month, day) * DAY_MS + ((hour * 60 + minute) * 60 + second) * 1000 + fractionMs - zoneMs
}

/** In UTC, with milliseconds: '2026-01-31T09:30:00.000Z'. For times in the years 1 to 9999. */
export function formatRfc3339(ms: number): string {
  const days = Math.floor(ms / DAY_MS)
  let year = 1970 + Math.floor(days / (days < 0 ? 365 : 366))
  while (daysSince1970(year + 1, 1, 1) <= days) year++
  let month = 1
  while (month < 12 && daysSince1970(year, month + 1, 1) <= days) month++
  const day = days - daysSince1970(year, month, 1) + 1
  const time = Math.floor(ms - days * DAY_MS)
  const two = (value: number): string => String(Math.floor(value)).padStart(2, '0')
  const clock = `${two(time / 3_600_000)}:${two((time / 60_000) % 60)}:${two((time / 1000) % 60)}`
  return `${String(year).padStart(4, '0')}-${two(month)}-${two(day)}T${clock}.${String(time % 1000).padStart(3, '0')}Z`
}

function numberAt(text: string, start: number, digits: number): number {
  let value = 0
  for (let at = start; at < start + digits; at++) value = 10 * value + text.charCodeAt(at) - 0x30
  return value
}

const isLeap = (year: number): boolean => year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0)

const daysOf = (year: number, month: number): number => (MONTH_DAYS[month - 1] as number) + (month === 2 && isLeap(year) ? 1 : 0)

/** Uses the proleptic Gregorian calendar. */
function daysSince1970(year: number, month: number, day: number): number {
  const before = year - 1
  let days = before * 365 + Math.floor(before / 4) - Math.floor(before / 100) + Math.floor(before / 400) - DAYS_BEFORE_1970
  for (let earlier = 1; earlier < month; earlier++) days += daysOf(year, earlier)
  return days + day - 1
}

/** From the first day of the year 1. */
const DAYS_BEFORE_1970 = 719_162
