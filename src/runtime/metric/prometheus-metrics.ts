// SPDX-License-Identifier: Apache-2.0
// The `Metrics` port on prom-client. Counters are plain numbers copied on each scrape, because incrementing the library's counter
// costs fifty times as much.
import * as prometheus from 'prom-client'
import { assert } from '#base/assert'
import type { Counter, Histogram, LabelledValue, Metrics } from '#base/port/metrics'
import { openDescriptors } from '../descriptors.ts'
import { exposeActiveResources } from './active-resources.ts'
import { HistogramFamily } from './bucket-histogram.ts'
import { exposeLoopLag, LIBRARY_PERIOD_MS } from './loop-lag.ts'

type Labels = Readonly<Record<string, string>>

const NO_LABELS: Labels = Object.freeze({})
/** The labels of dynamic series that a scrape without a login may see: their values are names in the node's configuration. */
const PUBLIC_LABELS: readonly string[] = ['archive']

/** One series, read on each scrape. */
interface Source {
  readonly labels: Labels
  read(): number
}

/** All label combinations of one name. */
interface Family {
  readonly sources: Source[]
  readonly labelNames: string
}

export class PrometheusMetrics implements Metrics {
  readonly #registry = new prometheus.Registry()
  /** The series whose labels hold names of tenants, queues, groups or topics. */
  readonly #named = new prometheus.Registry()
  readonly #families = new Map<string, Family>()
  readonly #histograms = new Map<string, HistogramFamily>()

  /** Includes the metrics of the process itself: memory, CPU, loop lag, garbage collection. */
  constructor() {
    prometheus.collectDefaultMetrics({ register: this.#registry, eventLoopMonitoringPrecision: LIBRARY_PERIOD_MS })
    exposeActiveResources(this.#registry)
    exposeLoopLag(this.#registry)
    if (openDescriptors() === 0) return
    this.#registry.removeSingleMetric('process_open_fds')
    this.gauge('process_open_fds', 'Number of open file descriptors.', openDescriptors)
  }

  counter(name: string, help: string, labels: Labels = NO_LABELS): Counter {
    const tally = new Tally(labels)
    this.#declare('counter', name, help, tally)
    return tally
  }

  gauge(name: string, help: string, read: () => number, labels: Labels = NO_LABELS): void {
    this.#declare(name.endsWith('_total') ? 'counter' : 'gauge', name, help, { labels, read })
  }

  gauges(name: string, help: string, labelNames: readonly string[], read: () => readonly LabelledValue[]): void {
    function collect(this: prometheus.Gauge | prometheus.Counter): void {
      this.reset()
      for (const { labels, value } of read())
        if (this instanceof prometheus.Gauge) this.set(printableLabels(labels), value)
        else this.inc(printableLabels(labels), value)
    }
    const registry = labelNames.every((label) => PUBLIC_LABELS.includes(label)) ? this.#registry : this.#named
    const options = { name, help, labelNames, registers: [registry], collect }
    if (name.endsWith('_total')) new prometheus.Counter(options)
    else new prometheus.Gauge(options)
  }

  histogram(name: string, help: string, buckets: readonly number[], labels: Labels = NO_LABELS): Histogram {
    const family = this.#histograms.get(name) ?? new HistogramFamily(name, help, buckets)
    this.#histograms.set(name, family)
    return family.member(labels)
  }

  get contentType(): string {
    return this.#registry.contentType
  }

  async exposition(includesNames = true): Promise<string> {
    const named = includesNames ? [await this.#named.metrics()] : []
    return [await this.#registry.metrics(), ...named, ...[...this.#histograms.values()].map((family) => family.exposition())].join('\n')
  }

  #declare(kind: 'counter' | 'gauge', name: string, help: string, source: Source): void {
    const { labels } = source
    const labelNames = Object.keys(labels)
    let family = this.#families.get(name)
    if (family === undefined) {
      const sources: Source[] = []
      const shape = { name, help, labelNames, registers: [this.#registry] }
      if (kind === 'counter') new prometheus.Counter({ ...shape, collect: collectCounters(sources) })
      else new prometheus.Gauge({ ...shape, collect: collectGauges(sources) })
      family = { sources, labelNames: labelNames.join() }
      this.#families.set(name, family)
    }
    assert(family.labelNames === labelNames.join(), `all instruments of ${name} have the same label names`)
    assert(!family.sources.some((other) => sameLabels(other.labels, labels)), `${name} with these labels is declared once`)
    family.sources.push(source)
  }
}

class Tally implements Counter, Source {
  readonly labels: Labels
  #count = 0

  constructor(labels: Labels) {
    this.labels = labels
  }

  add(count: number): void {
    this.#count += count
  }

  read(): number {
    return this.#count
  }
}

function collectCounters(sources: readonly Source[]): prometheus.CollectFunction<prometheus.Counter> {
  return function (this: prometheus.Counter): void {
    this.reset()
    for (const source of sources) this.inc(source.labels, source.read())
  }
}

function collectGauges(sources: readonly Source[]): prometheus.CollectFunction<prometheus.Gauge> {
  return function (this: prometheus.Gauge): void {
    for (const source of sources) this.set(source.labels, source.read())
  }
}

/** Control characters, and a backslash that would read as the escape of one, so that different names keep different series. */
const UNPRINTABLE = /\p{Cc}|\\(?=x[0-9a-f]{2})/gu

const escapeOf = (character: string): string => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`

/** Clients choose the names in these labels, and the text format has no escape for most control characters. */
const printableLabels = (labels: Labels): Labels =>
  Object.fromEntries(Object.entries(labels).map(([name, value]) => [name, value.replace(UNPRINTABLE, escapeOf)]))

const sameLabels = (one: Labels, other: Labels): boolean => Object.keys(one).every((name) => one[name] === other[name])
