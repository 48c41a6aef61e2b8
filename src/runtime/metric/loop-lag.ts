// SPDX-License-Identifier: Apache-2.0
// How late the loop comes to a timer, under the names of prom-client. Its own timer wakes the process a hundred times a second, which is most of what an idle node
// costs; this one does so ten times. The period of the timer is not counted as lag.
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { Gauge, type Registry } from 'prom-client'

const PERIOD_MS = 100
/** The timer of prom-client cannot be turned off: it is given a period of a day. */
export const LIBRARY_PERIOD_MS = 86_400_000

const FIGURES = {
  min: 'Smallest',
  max: 'Largest',
  mean: 'Mean',
  stddev: 'Standard deviation of the',
  p50: 'Median',
  p90: '90th percentile of the',
  p99: '99th percentile of the',
} as const

type Figure = keyof typeof FIGURES

/** Replaces the metrics that prom-client has put into the registry. */
export function exposeLoopLag(registry: Registry): void {
  const periods = monitorEventLoopDelay({ resolution: PERIOD_MS })
  periods.enable()
  let seconds: Readonly<Record<Figure, number>> | undefined
  const lagOf = (periodNs: number): number => Math.max(0, periodNs / 1e6 - PERIOD_MS) / 1000
  const take = (): void => {
    // Two scrapes within one period show the same.
    if (periods.count === 0) return
    const [p50, p90, p99] = [lagOf(periods.percentile(50)), lagOf(periods.percentile(90)), lagOf(periods.percentile(99))]
    seconds = { min: lagOf(periods.min), max: lagOf(periods.max), mean: lagOf(periods.mean), stddev: periods.stddev / 1e9, p50, p90, p99 }
    periods.reset()
  }
  for (const figure of Object.keys(FIGURES) as Figure[]) {
    const name = `nodejs_eventloop_lag_${figure}_seconds`
    registry.removeSingleMetric(name)
    new Gauge({
      name,
      help: `${FIGURES[figure]} delay of the event loop since the last scrape.`,
      registers: [registry],
      collect() {
        // A scrape asks the metrics in the order in which they were made.
        if (figure === 'min') take()
        this.set(seconds?.[figure] ?? 0)
      },
    })
  }
}
