// SPDX-License-Identifier: Apache-2.0
// Formats benchmark results as text and as JSON.
import type { Load } from './bench-options.ts'
import type { Figures } from './bench-run.ts'
import type { DelaySummary, Delays } from './delays.ts'

/** The progress line for one second. `before` holds the previous second's counters. */
export function progressLine(second: number, now: Figures, before: Readonly<Record<'sent' | 'received' | 'acknowledged', number>>): string {
  const parts = [
    `${written(now.connected - now.lost)} connected`,
    ...(now.sent > 0 ? [`${written(now.sent - before.sent)} sent`] : []),
    ...(now.acknowledged.count > 0 ? [`${written(now.acknowledged.count - before.acknowledged)} acknowledged`] : []),
    ...(now.received > 0 ? [`${written(now.received - before.received)} received`] : []),
    ...(now.failed + now.lost > 0 ? [`${written(now.failed + now.lost)} failed`] : []),
  ]
  return `${String(second).padStart(4)} s  ${parts.join(', ')}\n`
}

export function resultText(load: Load, figures: Figures): string {
  const { connected, connectSeconds, failed, lost, failure, sent, refused, received, seconds, connecting, acknowledged, delivered } =
    figures
  const rate = (count: number): string => `${written(count / Math.max(seconds, 0.001))} a second`
  const rows: (readonly [string, string, string])[] = [
    ['connected', `${written(connected)} in ${connectSeconds.toFixed(1)} s`, delaysText(connecting)],
    ...(sent > 0 ? ([['sent', written(sent), `${rate(sent)}, ${((sent * load.size) / seconds / 1e6).toFixed(1)} MB/s`]] as const) : []),
    ...(acknowledged.count > 0 ? ([['acknowledged', written(acknowledged.count), delaysText(acknowledged)]] as const) : []),
    ...(load.scenario === 'sub' || received > 0
      ? ([['received', written(received), delivered.count > 0 ? delaysText(delivered) : rate(received)]] as const)
      : []),
    ...(refused > 0 ? ([['refused', written(refused), '']] as const) : []),
    ...(failed + lost > 0 ? ([['failed', written(failed + lost), failure ?? '']] as const) : []),
  ]
  return rows
    .map(([name, count, text]) => `${name.padEnd(13)}${count.padEnd(20)}${text}`.trimEnd())
    .join('\n')
    .concat('\n')
}

export function resultJson(load: Load, figures: Figures): string {
  const { connected, connectSeconds, failed, lost, failure, sent, refused, received, seconds, connecting, acknowledged, delivered } =
    figures
  const { isJson, rate, ...asked } = load
  const result = {
    ...asked,
    ...(Number.isFinite(rate) && rate > 0 && { rate }),
    seconds: rounded(seconds),
    connected: { count: connected, seconds: rounded(connectSeconds), failed, lost, ...connecting.summary() },
    sent: { count: sent, perSecond: Math.round(sent / Math.max(seconds, 0.001)) },
    acknowledged: { count: acknowledged.count, refused, ...acknowledged.summary() },
    received: { count: received, perSecond: Math.round(received / Math.max(seconds, 0.001)), ...delivered.summary() },
    ...(failure !== undefined && { failure }),
  }
  return `${JSON.stringify(result)}\n`
}

const delaysText = (delays: Delays): string => {
  const summary: DelaySummary | undefined = delays.summary()
  if (summary === undefined) return ''
  const { p50Ms, p95Ms, p99Ms, maxMs } = summary
  return `half within ${p50Ms} ms, 95 % ${p95Ms} ms, 99 % ${p99Ms} ms, all ${maxMs} ms`
}

const rounded = (seconds: number): number => Number(seconds.toFixed(3))

/** Formats a count with thousands separators. */
const written = (count: number): string => String(Math.round(count)).replaceAll(/\B(?=(?:\d{3})+$)/g, ',')
