// SPDX-License-Identifier: Apache-2.0
// Counters and gauges. Instruments are created once and held: nothing is looked up per message.

export interface Counter {
  add(count: number): void
}

export interface Histogram {
  /** `count`: so many times, 1 by default. */
  observe(value: number, count?: number): void
}

export interface LabelledValue {
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

/** Label names are fixed at creation and their values come from closed sets, so that cardinality is bounded. */
export interface Metrics {
  counter(name: string, help: string, labels?: Readonly<Record<string, string>>): Counter
  /** `read` is called at each exposition. One whose name ends in `_total` only grows: it is shown as a counter. */
  gauge(name: string, help: string, read: () => number, labels?: Readonly<Record<string, string>>): void
  /** A gauge whose series come and go. Their labels are of no closed set, so the caller bounds their number. Absent where nothing is scraped. */
  gauges?(name: string, help: string, labelNames: readonly string[], read: () => readonly LabelledValue[]): void
  /** `buckets` are upper bounds, ascending, in the unit the name ends in. */
  histogram(name: string, help: string, buckets: readonly number[], labels?: Readonly<Record<string, string>>): Histogram
}
