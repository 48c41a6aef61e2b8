// SPDX-License-Identifier: Apache-2.0
// Cluster-wide traffic rates, computed from the differences between successive counter samples.
import { useRef } from 'preact/hooks'
import type { AdminApi } from './admin-api.ts'
import type { ProtocolTraffic, Stats } from './types.ts'
import { usePolled } from './use-polled.ts'

const TRAFFIC_INTERVAL_MS = 2000

export type Flow = Omit<ProtocolTraffic, 'connections'>

/** Per-second rates. */
export interface Rates {
  readonly total: Flow
  readonly protocols: Readonly<Record<string, Flow>>
  readonly dropped: number
}

export interface Traffic {
  readonly stats: Stats
  /** Undefined until the second sample. */
  readonly rates: Rates | undefined
}

interface Sample {
  readonly atMs: number
  readonly stats: Stats
}

/** The value is null for a node that serves no clients. */
export function useTraffic(api: AdminApi) {
  const last = useRef<Sample | undefined>(undefined)
  const rates = useRef<Rates | undefined>(undefined)
  return usePolled<Traffic | null>('traffic', TRAFFIC_INTERVAL_MS, async () => {
    const stats = await api.find<Stats>('/stats')
    if (stats === undefined) return null
    const now = { atMs: performance.now(), stats }
    const rate = last.current === undefined ? undefined : rateBetween(last.current, now)
    if (rate !== undefined) rates.current = rate
    last.current = now
    return { stats, rates: rates.current }
  })
}

/** Returns undefined if the samples are not comparable: a node restarted, or a different set of nodes responded. */
export function rateBetween(before: Sample, now: Sample): Rates | undefined {
  const seconds = (now.atMs - before.atMs) / 1000
  const rateOf = (count: (stats: Stats) => number): number => (count(now.stats) - count(before.stats)) / seconds
  const flowOf = (read: (stats: Stats) => ProtocolTraffic | undefined): Flow => {
    const of = (figure: keyof Flow): number => rateOf((stats) => read(stats)?.[figure] ?? 0)
    return { messagesIn: of('messagesIn'), messagesOut: of('messagesOut'), bytesIn: of('bytesIn'), bytesOut: of('bytesOut') }
  }
  const total = flowOf((stats) => stats.total)
  const protocols = Object.fromEntries(Object.keys(now.stats.protocols).map((name) => [name, flowOf((stats) => stats.protocols[name])]))
  const dropped = rateOf(({ messages }) => messages.dropped)
  if (String(before.stats.meta?.missingNodes) !== String(now.stats.meta?.missingNodes)) return undefined
  const all = [dropped, ...[total, ...Object.values(protocols)].flatMap((flow) => Object.values(flow))]
  return seconds > 0 && all.every((rate) => rate >= 0) ? { total, protocols, dropped } : undefined
}
