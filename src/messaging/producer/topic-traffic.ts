// SPDX-License-Identifier: Apache-2.0
// Shows published batches to observers, and measures per-topic publish rates on demand. Without observers, the cost is one empty loop
// per batch.

import { sleep } from '#base/async/sleep'
import type { Clock } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'

/** Maximum distinct topics per measurement. */
const TOPICS_MAX = 100_000

export interface TopicCount {
  readonly topic: string
  readonly messages: number
  /** Payload bytes. */
  readonly bytes: number
}

export interface TopicCounts {
  readonly topics: readonly TopicCount[]
  readonly seconds: number
  /** The topic limit was reached, and later topics were not counted. */
  readonly isMore: boolean
}

interface TrafficObserver {
  add(batch: RecordBatch): void
}

export class TopicTraffic {
  readonly #clock: Clock
  readonly #observers: TrafficObserver[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Number of running measurements. */
  get size(): number {
    return this.#observers.filter((observer) => observer instanceof TopicCounter).length
  }

  /** Counts a batch that is about to be appended. */
  note(batch: RecordBatch): void {
    for (const observer of this.#observers) observer.add(batch)
  }

  /** Returns a function that removes the observer, to be called once. */
  observe(observer: TrafficObserver): () => void {
    this.#observers.push(observer)
    return () => void this.#observers.splice(this.#observers.indexOf(observer), 1)
  }

  /** Counts messages on matching topics for the next `durationMs`. */
  async measure(filter: string, durationMs: number): Promise<TopicCounts> {
    const counter = new TopicCounter(filter)
    const startedMs = this.#clock.monotonic()
    const stop = this.observe(counter)
    await sleep(this.#clock, durationMs)
    stop()
    return { topics: counter.topics, isMore: counter.isMore, seconds: (this.#clock.monotonic() - startedMs) / 1000 }
  }
}

class TopicCounter {
  readonly #filter: string
  readonly #counts = new Map<string, { topic: string; messages: number; bytes: number }>()
  readonly #cursor = new RecordCursor()
  isMore = false

  constructor(filter: string) {
    this.#filter = filter
  }

  get topics(): readonly TopicCount[] {
    return [...this.#counts.values()]
  }

  add(batch: RecordBatch): void {
    const counts = batch.topics.map((topic) => this.#countOf(topic))
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next()) {
      const count = counts[cursor.topic]
      if (count === undefined) continue
      count.messages += cursor.count
      count.bytes += cursor.end - cursor.payloadStart
    }
  }

  /** Undefined for a topic that is not counted. */
  #countOf(topic: string): { messages: number; bytes: number } | undefined {
    const known = this.#counts.get(topic)
    if (known !== undefined || !matches(this.#filter, topic)) return known
    if (this.#counts.size >= TOPICS_MAX) {
      this.isMore = true
      return undefined
    }
    const count = { topic, messages: 0, bytes: 0 }
    this.#counts.set(topic, count)
    return count
  }
}
