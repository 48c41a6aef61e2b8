// SPDX-License-Identifier: Apache-2.0
// The JSON forms of decoded numbers and times, which lose no digit.
import { formatRfc3339 } from '#base/text/rfc3339'
import { parseNumber } from '#base/value/json-scan'
import { ExactNumber, type Value } from '#base/value/value'

/** What building one value costs in budget steps, on top of validating it. */
export const VALUE_STEPS = 4

/** The first second of the year 1, and the last of 9999. */
const SECONDS = { min: -62_135_596_800n, max: 253_402_300_799n } as const

export const integerValue = (integer: bigint): Value =>
  Number.isSafeInteger(Number(integer)) ? Number(integer) : new ExactNumber(String(integer))

/** JSON has no NaN and no infinities, so they become strings. */
export function doubleValue(double: number): Value {
  if (!Number.isFinite(double)) return String(double)
  if (Object.is(double, -0)) return new ExactNumber('-0.0')
  return Math.abs(double) <= Number.MAX_SAFE_INTEGER ? double : parseNumber(String(double))
}

/** The shortest decimal that is read as the same 32-bit float: 21.3 rather than 21.299999237060547. */
export function floatValue(float: number): Value {
  for (let digits = 6; Number.isFinite(float) && float !== 0 && digits <= 9; digits++) {
    const short = Number(float.toPrecision(digits))
    if (Math.fround(short) === float) return doubleValue(short)
  }
  return doubleValue(float)
}

/** `units` divided by 10^`scale`, with exactly `scale` decimals. */
export function decimalText(units: bigint, scale: number): string {
  const digits = String(units < 0n ? -units : units).padStart(scale + 1, '0')
  const point = digits.length - scale
  return `${units < 0n ? '-' : ''}${digits.slice(0, point)}${scale > 0 ? '.' : ''}${digits.slice(point)}`
}

/** RFC 3339 for a time in 10^-`scale` seconds since 1970. Undefined outside the years 1 to 9999. */
export function timeText(units: bigint, scale: number): string | undefined {
  const perSecond = 10n ** BigInt(scale)
  const fraction = ((units % perSecond) + perSecond) % perSecond
  const seconds = (units - fraction) / perSecond
  if (seconds < SECONDS.min || seconds > SECONDS.max) return undefined
  return `${formatRfc3339(Number(seconds) * 1000).slice(0, 19)}${decimalText(fraction, scale).slice(1)}Z`
}

/** Also for the key '__proto__'. */
export function setMember(object: Record<string, Value>, key: string, value: Value): void {
  if (key === '__proto__') Object.defineProperty(object, key, { value, enumerable: true, writable: true, configurable: true })
  else object[key] = value
}
