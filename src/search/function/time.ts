// SPDX-License-Identifier: Apache-2.0
// Functions on timestamps. They replace those of cel-js, which parse with `Date` and so depend on the machine's time zone.
import { epochMsOf, isInTimestampRange, isNumeric, unboxed } from '../cel-numbers.ts'
import type { WorkBudget } from '../work-budget.ts'
import { type CallContext, type CelFunction, type CelFunctions, numberArg, stringArg } from './cel-function.ts'
import { formatString } from './string-format.ts'
import { type LocalTime, TimeFormat } from './time-format.ts'
import { DAY_MS, instantOf, type Timestamp, type TimeZone, timestampAt, timeZoneOf } from './time-zone.ts'

const TIMESTAMP = 'google.protobuf.Timestamp'
const ZONE_STEPS = 60
const ATTEMPT_STEPS = 8
const FORMAT_STEPS_PER_CHARACTER = 12

/** RFC 3339 comes first. The others have only one reading too (D-2971). */
const KNOWN_FORMATS = [
  ...['%z', ' %z', '', ' %z UTC'].flatMap((zone) =>
    ['%FT%T', '%F %T', '%Ft%T', '%FT%H:%M', '%F %H:%M', '%Y/%m/%d %T', '%a, %d %b %Y %T', '%d %b %Y %T', '%b %d, %Y %T', '%b %d %Y %T'].map(
      (time) => time + zone,
    ),
  ),
  '%a %b %d %T %z %Y',
  '%a %b %d %T %Y',
].map((format) => new TimeFormat(format))

const quoted = (text: string): string => JSON.stringify(text.slice(0, 40))

function zoneArg(arg: unknown, budget: WorkBudget): TimeZone {
  if (arg === undefined) return () => 0
  const zone = timeZoneOf(stringArg(arg))
  return (epochMs) => {
    budget.charge(ZONE_STEPS)
    return zone(epochMs)
  }
}

function formatArg(arg: unknown, budget: WorkBudget): TimeFormat {
  budget.charge(FORMAT_STEPS_PER_CHARACTER * stringArg(arg).length)
  return new TimeFormat(stringArg(arg))
}

function readKnown(text: string, budget: WorkBudget): LocalTime {
  for (const format of KNOWN_FORMATS) {
    budget.charge(ATTEMPT_STEPS)
    const time = format.read(text)
    if (time !== undefined) return time
  }
  throw new SyntaxError(`${quoted(text)} is not a valid RFC 3339 time: for other forms, pass a format and a time zone`)
}

function parse(args: readonly unknown[], { budget, timeZone, storedMs }: CallContext): Timestamp {
  const [arg, second, zone = timeZone] = args
  const isDecisive = args.length === 2 && isNumeric(unboxed(second))
  const [pattern, nearMs] = isDecisive ? [undefined, Number(unboxed(second))] : [second, storedMs]
  const reference = nearMs === undefined ? undefined : { epochMs: nearMs, isDecisive }
  const text = stringArg(arg)
  const format = pattern === undefined ? undefined : formatArg(pattern, budget)
  format?.requireComplete(zone !== undefined)
  const time = format === undefined ? readKnown(text.trim(), budget) : format.read(text)
  if (time === undefined) throw new SyntaxError(`${quoted(text)} is not a valid time in the format ${quoted(stringArg(pattern))}`)
  if (time.offsetMs === undefined && zone === undefined)
    throw new RangeError(`${quoted(text)} has no UTC offset: name its zone, as in timestamp(text, "%FT%T", "UTC")`)
  const epochMs = time.offsetMs === undefined ? instantOf(time.localMs, zoneArg(zone, budget), reference) : time.localMs - time.offsetMs
  if (!isInTimestampRange(epochMs / 1000)) throw new RangeError(`${quoted(text)} is outside the years 1 to 9999`)
  return timestampAt(epochMs)
}

const timestamp: CelFunction = {
  overloads: ['(double)', `(${TIMESTAMP})`, '(string, double)', '(string, int)', '(string, string)', '(string, string, string)'].map(
    (parameters) => `${parameters}: ${TIMESTAMP}`,
  ),
  call(args, context) {
    const [first] = args
    if (args.length > 1 || typeof first === 'string') return parse(args, context)
    return first instanceof Date ? first : timestampAt(epochMsOf(Number(numberArg(first))))
  },
  checkLiterals(args, context) {
    const [text, pattern, zone = 'UTC'] = args
    timeZoneOf(stringArg(zone))
    if (typeof pattern === 'string') new TimeFormat(pattern).requireComplete(args.length === 3 || context.timeZone !== undefined)
    if (typeof text === 'string' && !args.includes(undefined)) parse(args, context)
  },
}

const format: CelFunction = {
  overloads: [`${TIMESTAMP}(string): string`, `${TIMESTAMP}(string, string): string`, 'string(list): string'],
  call([time, pattern, zone], { budget }) {
    if (typeof time === 'string' && Array.isArray(pattern)) return formatString(time, pattern, budget)
    if (!(time instanceof Date)) throw new TypeError('expected a timestamp: convert the value with timestamp()')
    return formatArg(pattern, budget).write(time.getTime(), zoneArg(zone, budget)(time.getTime()))
  },
  checkLiterals: ([, pattern = '%F', zone = 'UTC']) => new TimeFormat(stringArg(pattern)).write(0, timeZoneOf(stringArg(zone))(0)),
}

/** Durations have methods of the same names, which stay with cel-js. */
const getter = (get: (local: Timestamp) => number): CelFunction => ({
  overloads: [],
  call: ([time, zone], { budget }) =>
    time instanceof Date ? BigInt(get(timestampAt(time.getTime() + zoneArg(zone, budget)(time.getTime())))) : undefined,
  checkLiterals: ([, zone = 'UTC']) => timeZoneOf(stringArg(zone)),
})

export const TIME_FUNCTIONS: CelFunctions = {
  timestamp,
  format,
  getFullYear: getter((local) => local.getUTCFullYear()),
  getMonth: getter((local) => local.getUTCMonth()),
  getDate: getter((local) => local.getUTCDate()),
  getDayOfMonth: getter((local) => local.getUTCDate() - 1),
  getDayOfWeek: getter((local) => local.getUTCDay()),
  getDayOfYear: getter((local) => (local.getTime() - timestampAt(local.getTime()).setUTCMonth(0, 1)) / DAY_MS),
  getHours: getter((local) => local.getUTCHours()),
  getMinutes: getter((local) => local.getUTCMinutes()),
  getSeconds: getter((local) => local.getUTCSeconds()),
}
