// SPDX-License-Identifier: Apache-2.0
// Event-loop lag under prom-client's metric names. The library samples at 100 Hz, which dominates an idle node's CPU time; this
// samples at 10 Hz, from the first scrape on, and subtracts the period from the lag.
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { Gauge, type Registry } from 'prom-client'

const PERIOD_MS = 100
/** The timer of prom-client cannot be turned off: it is given a period of a day. */
export const LIBRARY_PERIOD_MS = 86_400_000

const STATISTICS = {
  min: 'Smallest',
  max: 'Largest',
  mean: 'Mean',
  stddev: 'Standard deviation of the',
  p50: 'Median',
  p90: '90th percentile of the',
  p99: '99th percentile of the',
} as const

type Statistic = keyof typeof STATISTICS

/** Replaces the metrics that prom-client has put into the registry. */
export function exposeLoopLag(registry: Registry): void {
  const periods = monitorEventLoopDelay({ resolution: PERIOD_MS })
  let seconds: Readonly<Record<Statistic, number>> | undefined
  const lagOf = (periodNs: number): number => Math.max(0, periodNs / 1e6 - PERIOD_MS) / 1000
  const take = (): void => {
    periods.enable()
    // No new samples: keep the previous values.
    if (periods.count === 0) return
    const [p50, p90, p99] = [lagOf(periods.percentile(50)), lagOf(periods.percentile(90)), lagOf(periods.percentile(99))]
    seconds = { min: lagOf(periods.min), max: lagOf(periods.max), mean: lagOf(periods.mean), stddev: periods.stddev / 1e9, p50, p90, p99 }
    periods.reset()
  }
  for (const statistic of Object.keys(STATISTICS) as Statistic[]) {
    const name = `nodejs_eventloop_lag_${statistic}_seconds`
    registry.removeSingleMetric(name)
    new Gauge({
      name,
      help: `${STATISTICS[statistic]} delay of the event loop since the last scrape.`,
      registers: [registry],
      collect() {
        // Metrics are collected in registration order, so the first takes the snapshot.
        if (statistic === 'min') take()
        this.set(seconds?.[statistic] ?? 0)
      },
    })
  }
}
