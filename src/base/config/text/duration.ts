// SPDX-License-Identifier: Apache-2.0
// Parses and formats durations such as '10s', '1h 30m' and '7 days'.

const UNITS_MS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
  ['ms', 1],
] as const

const WEEK_MS = 7 * 86_400_000

/** Months have no fixed length. A year has 365 days, as in Grafana and Prometheus. */
const NAMES: readonly (readonly [names: string, unitMs: number])[] = [
  ['y yr year years', 365 * 86_400_000],
  ['w wk week weeks', WEEK_MS],
  ['d day days', 86_400_000],
  ['h hr hrs hour hours', 3_600_000],
  ['m min mins minute minutes', 60_000],
  ['s sec secs second seconds', 1000],
  ['ms msec msecs millisecond milliseconds', 1],
]

/** Returns milliseconds, or undefined if invalid. A unit is required; 'M' is rejected because it might mean months. */
export function parseDuration(text: string): number | undefined {
  const parts = [...text.trim().matchAll(/(\d{1,15})(?:\.(\d{1,6}))? *([A-Za-z]+)(?:, *| +|$|(?=\d))/gy)]
  if (parts.length === 0 || parts.reduce((length, [part]) => length + part.length, 0) !== text.trim().length) return undefined
  let durationMs = 0
  let aboveMs = Number.POSITIVE_INFINITY
  for (const [, whole = '', fraction = '', name = ''] of parts) {
    const unitMs = name === 'M' ? undefined : NAMES.find(([names]) => names.split(' ').includes(name.toLowerCase()))?.[1]
    // Units must descend: '10m 5h' is probably a typo.
    if (unitMs === undefined || unitMs >= aboveMs) return undefined
    durationMs += (Number(whole + fraction) * unitMs) / 10 ** fraction.length
    aboveMs = unitMs
  }
  return Number.isSafeInteger(durationMs) ? durationMs : undefined
}

/** Uses the largest unit that divides the value exactly. */
export function formatDuration(durationMs: number): string {
  const [name, unitMs] = UNITS_MS.find(([, size]) => durationMs >= size && durationMs % size === 0) ?? (['ms', 1] as const)
  return `${durationMs / unitMs}${name}`
}
