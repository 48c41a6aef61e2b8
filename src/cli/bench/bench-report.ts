// SPDX-License-Identifier: Apache-2.0
// Formats benchmark results as text and as JSON.
import type { Workload } from './bench-options.ts'
import type { BenchStats } from './bench-run.ts'
import type { LatencyHistogram, LatencySummary } from './latency-histogram.ts'

/** The progress line for one second. `before` holds the previous second's counters. */
export function progressLine(
  second: number,
  now: BenchStats,
  before: Readonly<Record<'sent' | 'received' | 'acknowledged', number>>,
): string {
  const parts = [
    `${formatCount(now.connected - now.lost)} connected`,
    ...(now.sent > 0 ? [`${formatCount(now.sent - before.sent)} sent`] : []),
    ...(now.acknowledged.count > 0 ? [`${formatCount(now.acknowledged.count - before.acknowledged)} acknowledged`] : []),
    ...(now.received > 0 ? [`${formatCount(now.received - before.received)} received`] : []),
    ...(now.failed + now.lost > 0 ? [`${formatCount(now.failed + now.lost)} failed`] : []),
  ]
  return `${String(second).padStart(4)} s  ${parts.join(', ')}\n`
}

export function resultText(load: Workload, stats: BenchStats): string {
  const { connected, connectSeconds, failed, lost, failure, sent, refused, received, seconds, connecting, acknowledged, delivered } = stats
  const rate = (count: number): string => `${formatCount(count / Math.max(seconds, 0.001))} a second`
  const rows: (readonly [string, string, string])[] = [
    ['connected', `${formatCount(connected)} in ${connectSeconds.toFixed(1)} s`, latencyText(connecting)],
    ...(sent > 0 ? ([['sent', formatCount(sent), `${rate(sent)}, ${((sent * load.size) / seconds / 1e6).toFixed(1)} MB/s`]] as const) : []),
    ...(acknowledged.count > 0 ? ([['acknowledged', formatCount(acknowledged.count), latencyText(acknowledged)]] as const) : []),
    ...(load.scenario === 'sub' || received > 0
      ? ([['received', formatCount(received), delivered.count > 0 ? latencyText(delivered) : rate(received)]] as const)
      : []),
    ...(refused > 0 ? ([['refused', formatCount(refused), '']] as const) : []),
    ...(failed + lost > 0 ? ([['failed', formatCount(failed + lost), failure ?? '']] as const) : []),
  ]
  return rows
    .map(([name, count, text]) => `${name.padEnd(13)}${count.padEnd(20)}${text}`.trimEnd())
    .join('\n')
    .concat('\n')
}

export function resultJson(load: Workload, stats: BenchStats): string {
  const { connected, connectSeconds, failed, lost, failure, sent, refused, received, seconds, connecting, acknowledged, delivered } = stats
  const { isJson, rate, ...parameters } = load
  const result = {
    ...parameters,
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

const latencyText = (delays: LatencyHistogram): string => {
  const summary: LatencySummary | undefined = delays.summary()
  if (summary === undefined) return ''
  const { p50Ms, p95Ms, p99Ms, maxMs } = summary
  return `half within ${p50Ms} ms, 95 % ${p95Ms} ms, 99 % ${p99Ms} ms, all ${maxMs} ms`
}

const rounded = (seconds: number): number => Number(seconds.toFixed(3))

/** Formats a count with thousands separators. */
const formatCount = (count: number): string => String(Math.round(count)).replaceAll(/\B(?=(?:\d{3})+$)/g, ',')
