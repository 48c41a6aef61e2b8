// SPDX-License-Identifier: Apache-2.0
// Merges the metrics of the primary and its workers. Worker samples get a `worker` label.
import type { ToWorker } from './messages.ts'

/** The part of `PrometheusMetrics` that a scrape uses. */
interface MetricsSource {
  readonly contentType: string
  exposition(includesNames: boolean): Promise<string>
}

interface WorkerHandle {
  send(message: ToWorker): void
}

/** A worker that misses this deadline is omitted. */
const TIMEOUT_MS = 1_000

export class WorkerMetrics implements MetricsSource {
  readonly #own: MetricsSource
  readonly #workers: () => ReadonlyMap<number, WorkerHandle>
  readonly #waiting = new Map<number, (text: string) => void>()
  #lastRequestId = 0

  constructor(own: MetricsSource, workers: () => ReadonlyMap<number, WorkerHandle>) {
    this.#own = own
    this.#workers = workers
  }

  get contentType(): string {
    return this.#own.contentType
  }

  async exposition(includesNames: boolean): Promise<string> {
    const scrapes = [...this.#workers()].map(async ([number, worker]) => [number, await this.#scrape(worker, includesNames)] as const)
    const [own, ...texts] = await Promise.all([this.#own.exposition(includesNames), ...scrapes])
    return joinExpositions(own, new Map(texts))
  }

  onResponse(question: number, text: string): void {
    this.#waiting.get(question)?.(text)
  }

  #scrape(worker: WorkerHandle, includesNames: boolean): Promise<string> {
    const question = ++this.#lastRequestId
    return new Promise<string>((resolve) => {
      const timer = setTimeout(resolve, TIMEOUT_MS, '')
      this.#waiting.set(question, (text) => {
        clearTimeout(timer)
        resolve(text)
      })
      worker.send({ kind: 'measure', question, includesNames })
    }).finally(() => this.#waiting.delete(question))
  }
}

/** One metric's HELP and TYPE lines and its samples. */
interface Family {
  readonly head: readonly string[]
  readonly samples: string[]
}

/** Groups samples by metric name, as Prometheus requires. `workers` is keyed by worker number. */
export function joinExpositions(own: string, workers: ReadonlyMap<number, string>): string {
  const families = new Map<string, Family>()
  const add = (text: string, label: string | undefined): void => {
    let family: Family | undefined
    let head: string[] = []
    for (const line of text.split('\n')) {
      if (line.startsWith('# HELP ')) head = [line]
      else if (line.startsWith('# TYPE ')) {
        const name = line.split(' ')[2] ?? ''
        family = families.get(name) ?? { head: [...head, line], samples: [] }
        families.set(name, family)
      } else if (line !== '') family?.samples.push(label === undefined ? line : withLabel(line, label))
    }
  }
  add(own, undefined)
  for (const [number, text] of workers) add(text, `worker="${number}"`)
  return `${[...families.values()].flatMap(({ head, samples }) => [...head, ...samples]).join('\n')}\n`
}

/** 'name 1' and 'name{a="b"} 1'. */
function withLabel(sample: string, label: string): string {
  const end = sample.search(/[{ ]/)
  const name = sample.slice(0, end)
  return sample[end] === '{' ? `${name}{${label},${sample.slice(end + 1)}` : `${name}{${label}}${sample.slice(end)}`
}
