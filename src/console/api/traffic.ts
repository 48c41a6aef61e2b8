// SPDX-License-Identifier: Apache-2.0
// Cluster-wide traffic rates, computed from the differences between successive counter samples.
import { useRef } from 'preact/hooks'
import type { AdminApi } from './admin-api.ts'
import type { Stats } from './types.ts'
import { usePolled } from './use-polled.ts'

export const TRAFFIC_INTERVAL_MS = 2000
/** Five minutes. */
const RATES_MAX = 150

/** Per-second rates, except for `clients`, which is a gauge. */
export interface Rates {
  readonly clients: number
  readonly messagesIn: number
  readonly messagesOut: number
  readonly dropped: number
  readonly bytesIn: number
  readonly bytesOut: number
}

export interface Traffic {
  readonly stats: Stats
  /** Oldest first; empty until the second sample. */
  readonly rates: readonly Rates[]
}

interface Sample {
  readonly atMs: number
  readonly stats: Stats
}

/** The value is null for a node that serves no clients. */
export function useTraffic(api: AdminApi) {
  const last = useRef<Sample | undefined>(undefined)
  const rates = useRef<readonly Rates[]>([])
  return usePolled<Traffic | null>('traffic', TRAFFIC_INTERVAL_MS, async () => {
    const stats = await api.find<Stats>('/stats')
    if (stats === undefined) return null
    const now = { atMs: performance.now(), stats }
    const rate = last.current === undefined ? undefined : rateBetween(last.current, now)
    if (rate !== undefined) rates.current = [...rates.current, rate].slice(-RATES_MAX)
    last.current = now
    return { stats, rates: rates.current }
  })
}

/** Returns undefined if the samples are not comparable: a node restarted, or a different set of nodes responded. */
export function rateBetween(before: Sample, now: Sample): Rates | undefined {
  const seconds = (now.atMs - before.atMs) / 1000
  const rateOf = (count: (stats: Stats) => number): number => (count(now.stats) - count(before.stats)) / seconds
  const rates = {
    clients: now.stats.clients,
    messagesIn: rateOf(({ messages }) => messages.received),
    messagesOut: rateOf(({ messages }) => messages.sent),
    dropped: rateOf(({ messages }) => messages.dropped),
    bytesIn: rateOf(({ bytes }) => bytes.received),
    bytesOut: rateOf(({ bytes }) => bytes.sent),
  }
  if (String(before.stats.meta?.missingNodes) !== String(now.stats.meta?.missingNodes)) return undefined
  return seconds > 0 && Object.values(rates).every((rate) => rate >= 0) ? rates : undefined
}
