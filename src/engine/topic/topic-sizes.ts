// SPDX-License-Identifier: Apache-2.0
// Adds up and ranks the stored topics of a filter (D-4572). A topic can be in several logs, so the logs are read in step, in the order of
// their topics' names. A total is final once every log has passed its name, and memory holds little more than a page per log.
import { type Measured, Measurement } from '#base/async/measurement'
import { Highest } from '#base/collection/highest'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { LARGEST_TOPICS_MAX, type StoredSize, type TopicSizes } from '#contract/client/directory/topic-directory'
import { sortKeyOf } from '#contract/client/directory/topic-level'
import type { LogDescription } from '#contract/client/engine-client'
import type { LogQuery } from '../catalogue/log-queries.ts'
import type { TopicSizePage } from './replica-topics.ts'

type TopicTotal = TopicSizes['largest'][number]
type SizeQuery = LogQuery<[filter: string, from: string], TopicSizePage>

const NOTHING: TopicSizes = { topicCount: 0, messages: 0, bytes: 0, isEstimate: false, largest: [] }
/** Below the timeout of a request that a broker forwards. */
const WAIT_MS = 5000
const FILTERS_KEPT_MAX = 16
const RUNNING_MAX = 4

const sumOf = (a: StoredSize, b: StoredSize): StoredSize => ({
  messages: a.messages + b.messages,
  bytes: a.bytes + b.bytes,
  isEstimate: a.isEstimate || b.isEstimate,
})

/** Yields the final totals so far after each page. */
export async function* sumTopics(
  logs: readonly Pick<LogDescription, 'id'>[],
  query: SizeQuery,
  filter: string,
): AsyncGenerator<TopicSizes, void> {
  /** The logs with further pages. Those that are furthest behind come last. */
  const cursors = logs.map(({ id }) => ({ id, from: '', key: '' }))
  /** By sort key. */
  const open = new Map<string, TopicTotal>()
  const largest = new Highest<TopicTotal>(LARGEST_TOPICS_MAX, ({ bytes }) => bytes)
  let total = NOTHING
  /** Doubles with what stays open, which keeps the passes over `open` linear in all. */
  let passAt = 0
  for (let cursor = cursors.pop(); cursor !== undefined; cursor = cursors.pop()) {
    const { sizes = [], next } = (await query(cursor.id, filter, cursor.from)) ?? {}
    for (const size of sizes) {
      const key = sortKeyOf(size.topic)
      open.set(key, { topic: size.topic, ...sumOf(open.get(key) ?? NOTHING, size) })
    }
    if (next !== undefined) {
      const key = sortKeyOf(next)
      cursors.splice(cursors.findLastIndex((other) => other.key >= key) + 1, 0, { id: cursor.id, from: next, key })
    }
    const passed = cursors.at(-1)?.key
    if (passed === undefined || open.size >= passAt) {
      for (const [key, topic] of open) {
        if (passed !== undefined && key >= passed) continue
        open.delete(key)
        largest.add(topic)
        total = { ...total, ...sumOf(total, topic), topicCount: total.topicCount + 1 }
      }
      total = { ...total, largest: largest.sorted() }
      passAt = 2 * open.size
    }
    yield total
  }
}

/** The measurements of a tenant's recently requested filters. */
export class TopicMeasurements {
  readonly #clock: Clock
  readonly #steps: (filter: string) => AsyncIterable<TopicSizes>
  /** The least recently requested first. */
  readonly #byFilter = new Map<string, Measurement<TopicSizes>>()

  constructor(clock: Clock, steps: (filter: string) => AsyncIterable<TopicSizes>) {
    this.#clock = clock
    this.#steps = steps
  }

  /** Rejects with quotaExceeded while too many other filters are being measured. */
  async read(filter: string): Promise<Measured<TopicSizes>> {
    const others = [...this.#byFilter].filter(([other]) => other !== filter)
    if (others.filter(([, { isRunning }]) => isRunning).length >= RUNNING_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `${RUNNING_MAX} other filters are being measured; try again later`)
    const [evicted] = others.find(([, { isRunning }]) => !isRunning) ?? []
    if (evicted !== undefined && others.length >= FILTERS_KEPT_MAX) this.#byFilter.delete(evicted)
    const measurement = this.#byFilter.get(filter) ?? new Measurement(this.#clock, NOTHING, () => this.#steps(filter))
    this.#byFilter.delete(filter)
    this.#byFilter.set(filter, measurement)
    return await measurement.read(WAIT_MS)
  }
}
