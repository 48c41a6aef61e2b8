// SPDX-License-Identifier: Apache-2.0
// Formats numbers, sizes and times for display. Every time is shown and entered in UTC, like those in the node's own messages (D-4573).

const MINUTE = 60
const HOUR = 3600
const DAY = 86_400

export const formatCount = (count: number): string => count.toLocaleString('en')

/** Rates below 10 get one decimal place. */
export const formatRate = (rate: number): string => (rate > 0 && rate < 10 ? rate.toFixed(1) : Math.round(rate).toLocaleString('en'))

export const formatPercent = (percent: number): string => `${formatRate(percent)}%`

export function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  const power = bytes < 1 ? 0 : Math.min(units.length - 1, Math.floor(Math.log2(bytes) / 10))
  const value = bytes / 1024 ** power
  return `${power === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${units[power]}`
}

/** Uses at most two units, as in '3 d 4 h'. */
export function formatDuration(seconds: number): string {
  const whole = Math.max(0, Math.floor(seconds))
  if (whole < MINUTE) return `${whole} s`
  if (whole < HOUR) return `${Math.floor(whole / MINUTE)} min`
  if (whole < DAY) return `${Math.floor(whole / HOUR)} h ${Math.floor((whole % HOUR) / MINUTE)} min`
  return `${Math.floor(whole / DAY)} d ${Math.floor((whole % DAY) / HOUR)} h`
}

/** Time elapsed since an RFC 3339 timestamp. */
export const formatSince = (time: string): string => formatDuration((Date.now() - Date.parse(time)) / 1000)

export const formatUntil = (time: string): string => formatDuration((Date.parse(time) - Date.now()) / 1000)

export const formatTime = (time: string): string =>
  `${new Date(time).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium', timeZone: 'UTC' })} UTC`

/** The broker caps its counting; `isMore` marks a lower bound. */
export function formatCappedCount(count: {
  readonly messages: number
  readonly isMore: boolean
  readonly estimate?: number | undefined
}): string {
  const { messages, isMore, estimate } = count
  if (estimate !== undefined) return `about ${formatCount(estimate)}`
  if (isMore && messages === 0) return 'unknown'
  return `${isMore ? 'more than ' : ''}${formatCount(messages)}`
}

export const formatLag = ({ lag, isLagEstimated }: { readonly lag: number; readonly isLagEstimated?: boolean | undefined }): string =>
  `${isLagEstimated === true ? 'about ' : ''}${formatCount(lag)}`

/** The time of day with milliseconds, as in '09:30:12.345Z'. */
export const formatClock = (time: string): string => new Date(time).toISOString().slice(11)
