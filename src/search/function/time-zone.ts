// SPDX-License-Identifier: Apache-2.0
// Time zones, from the IANA database of Node.js. Nothing here reads the clock, and only `machineTimeZone` the machine's zone.
import { BoundedMap } from '#base/collection/bounded-map'

export type Timestamp = Date

/** The offset from UTC at an instant. Both are in milliseconds. */
export type TimeZone = (epochMs: number) => number

export const DAY_MS = 86_400_000

/** Holds every IANA name, so that payloads cannot make the node build a formatter per call. */
const NAMED_ZONES = new BoundedMap<string, TimeZone>(1000)

export const timestampAt = (epochMs: number): Timestamp => new Date(epochMs)

/** Reads '+01:00', '-0330' or '+01', and the seconds of historical offsets. */
export function parseOffset(text: string): number | undefined {
  const [, sign, hours, minutes = 0, seconds = 0] = /^([+-]?)([01]\d|2[0-3])(?::?([0-5]\d)(?::([0-5]\d))?)?$/.exec(text) ?? []
  return hours === undefined ? undefined : (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)) * (sign === '-' ? -1000 : 1000)
}

/** Takes an IANA name or a fixed offset. Throws for anything else. */
export function timeZoneOf(name: string): TimeZone {
  const fixed = name === 'UTC' ? 0 : parseOffset(name)
  if (fixed !== undefined) return () => fixed
  const known = NAMED_ZONES.get(name.toLowerCase())
  if (known !== undefined) return known
  const formatter = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' })
  // The text ends with 'GMT+01:00', or with 'GMT' alone.
  const zone: TimeZone = (epochMs) => parseOffset(formatter.format(epochMs).replace(/^.*GMT/, '')) ?? 0
  NAMED_ZONES.set(name.toLowerCase(), zone)
  return zone
}

/** What decides between the two instants of a local time that is repeated when the clocks go back. */
export interface Reference {
  readonly epochMs: number
  /** The nearer instant wins at any distance. Otherwise it must be within half of the clocks' change, as for a live reading. */
  readonly isDecisive: boolean
}

/** The instant at which a zone's clocks show a time. Throws if a change of offset skips that time, or leaves it ambiguous. */
export function instantOf(localMs: number, zone: TimeZone, reference: Reference | undefined): number {
  const [before, after] = [zone(localMs - DAY_MS), zone(localMs + DAY_MS)]
  if (before === after) return localMs - before
  const [first, second] = [before, after].filter((offset) => zone(localMs - offset) === offset).map((offset) => localMs - offset)
  if (first === undefined) throw new RangeError('the time does not exist in that zone, because the clocks change')
  if (second === undefined) return first
  if (reference !== undefined) {
    const nearer = reference.epochMs <= (first + second) / 2 ? first : second
    if (reference.isDecisive || Math.abs(reference.epochMs - nearer) < (second - first) / 2) return nearer
  }
  throw new RangeError('the time occurs twice in that zone: timestamp(text, timestamp) takes the one nearer to when the message was stored')
}

export function isTimeZone(name: string): boolean {
  try {
    timeZoneOf(name)
    return true
  } catch {
    return false
  }
}

/** Only for migrating connectors: no result may depend on it. A machine whose zone is unknown runs in UTC. */
export function machineTimeZone(): string {
  const { timeZone = 'UTC' } = new Intl.DateTimeFormat().resolvedOptions()
  return isTimeZone(timeZone) ? timeZone : 'UTC'
}
