// SPDX-License-Identifier: Apache-2.0
// An allocation-free Prometheus histogram. prom-client's looks up labels and allocates on every observation.
import type { Histogram } from '#base/port/metrics'

type Labels = Readonly<Record<string, string>>

class BucketCounts implements Histogram {
  readonly #bounds: readonly number[]
  /** Non-cumulative counts; the last bucket is +Inf. */
  readonly counts: Float64Array
  sum = 0

  constructor(bounds: readonly number[]) {
    this.#bounds = bounds
    this.counts = new Float64Array(bounds.length + 1)
  }

  observe(value: number, count = 1): void {
    const bounds = this.#bounds
    let at = 0
    while (at < bounds.length && value > (bounds[at] as number)) at++
    this.counts[at] = (this.counts[at] as number) + count
    this.sum += value * count
  }
}

/** All label combinations of one name. */
export class HistogramFamily {
  readonly #name: string
  readonly #help: string
  readonly #bounds: readonly number[]
  readonly #members = new Map<string, BucketCounts>()

  constructor(name: string, help: string, bounds: readonly number[]) {
    this.#name = name
    this.#help = help
    this.#bounds = Object.freeze([...bounds])
  }

  member(labels: Labels): Histogram {
    const text = Object.entries(labels)
      .map(([name, value]) => `${name}="${escaped(value)}"`)
      .join()
    const member = this.#members.get(text) ?? new BucketCounts(this.#bounds)
    this.#members.set(text, member)
    return member
  }

  /** Prometheus text format, with a trailing newline. */
  exposition(): string {
    const lines = [`# HELP ${this.#name} ${this.#help}`, `# TYPE ${this.#name} histogram`]
    for (const [labels, { counts, sum }] of this.#members) {
      const [braced, further] = labels === '' ? ['', ''] : [`{${labels}}`, `,${labels}`]
      let total = 0
      for (const [at, count] of counts.entries()) {
        total += count
        lines.push(`${this.#name}_bucket{le="${this.#bounds[at] ?? '+Inf'}"${further}} ${total}`)
      }
      lines.push(`${this.#name}_sum${braced} ${sum}`, `${this.#name}_count${braced} ${total}`)
    }
    return `${lines.join('\n')}\n`
  }
}

const escaped = (value: string): string => value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
