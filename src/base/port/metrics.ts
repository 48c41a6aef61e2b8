// SPDX-License-Identifier: Apache-2.0
// Counters and gauges. Instruments are created once and held: nothing is looked up per message.

export interface Counter {
  add(count: number): void
}

export interface Histogram {
  /** Records `value` `count` times, once by default. */
  observe(value: number, count?: number): void
}

export interface LabelledValue {
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

/** Label names are fixed at creation and their values come from closed sets, so that cardinality is bounded. */
export interface Metrics {
  counter(name: string, help: string, labels?: Readonly<Record<string, string>>): Counter
  /** `read` is called on each scrape. A name ending in `_total` is exposed as a counter and must not decrease. */
  gauge(name: string, help: string, read: () => number, labels?: Readonly<Record<string, string>>): void
  /** A gauge with dynamic series, whose cardinality the caller must bound. Only scrapes with a login get it. Absent where nothing is scraped. */
  gauges?(name: string, help: string, labelNames: readonly string[], read: () => readonly LabelledValue[]): void
  /** `buckets` are upper bounds, ascending, in the unit the name ends in. */
  histogram(name: string, help: string, buckets: readonly number[], labels?: Readonly<Record<string, string>>): Histogram
}
