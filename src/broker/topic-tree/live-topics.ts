// SPDX-License-Identifier: Apache-2.0
// The topics that this broker received during a watch, with their last messages and rates.
//
// Memory is bounded. A full table admits only topics on a page that somebody is reading, and evicts those that nobody has read for
// longest. Messages of other topics count toward their nearest tracked ancestor.
//
// CPU time is bounded too. Above a fixed amount of work per second, batches are sampled at random and weighted by the inverse of their
// probability, which keeps the rates unbiased.
import { SortedKeys } from '#base/collection/sorted-keys'
import type { Clock } from '#base/port/clock'
import type { Random } from '#base/port/random'
import { isInternalTopic } from '#base/topic-filter'
import { type LastMessage, type LevelRange, lastMessageOf, sortKeyOf, type TopicChild } from '#contract/client/directory/topic-level'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'

/** In entries. A topic counts once more for each `ENTRY_CHARACTERS` of its name. */
const CAPACITY = 25_000
const ENTRY_CHARACTERS = 256
/** Room beyond the capacity for topics on viewed pages, which each read frees again. */
const RESERVE = 2_000
const VIEWS_MAX = 32
/** Work per second. Each distinct topic of a batch is one unit, and each message is `MESSAGE_WORK`. */
const WORK_MAX = 11_000
const MESSAGE_WORK = 0.1
/** A rate covers the current period and the one before. */
const PERIOD_MS = 10_000

class PeriodCounter {
  #period = 0
  #current = 0
  #previous = 0

  add(period: number, count: number): void {
    if (period !== this.#period) {
      this.#previous = period === this.#period + 1 ? this.#current : 0
      this.#current = 0
      this.#period = period
    }
    this.#current += count
  }

  /** Per second. `elapsedMs` is the age of the watch. */
  rate(elapsedMs: number): number {
    this.add(Math.floor(elapsedMs / PERIOD_MS), 0)
    const coveredMs = Math.min(elapsedMs, PERIOD_MS + (elapsedMs % PERIOD_MS))
    return (this.#previous + this.#current) / Math.max(1, coveredMs / 1000)
  }
}

interface Entry {
  readonly topic: string
  readonly parent: Entry | undefined
  readonly own: PeriodCounter
  readonly subtree: PeriodCounter
  trackedChildren: number
  hasChildren: boolean
  last: LastMessage | undefined
}

/** A page that was read recently, with the sort keys of its first and last names. The last page has no end. */
interface View {
  readonly parent: string
  readonly fromKey: string
  readonly toKey: string | undefined
}

/** A topic's messages in one batch, and where the payload of the last one is. */
interface Run {
  count: number
  attributes: number
  start: number
  end: number
}

export interface LiveLevel {
  readonly children: readonly TopicChild[]
  /** Some of the messages that the rates cover were not inspected. */
  readonly isSampled: boolean
  /** Some topics were not tracked. */
  readonly isFull: boolean
}

export class LiveTopics {
  readonly #clock: Clock
  readonly #random: Pick<Random, 'chance'>
  readonly #capacity: number
  readonly #startedMs: number
  /** By topic, least recently read first. */
  readonly #entries = new Map<string, Entry>()
  readonly #index = new SortedKeys()
  /** Least recently read first. */
  #views: readonly View[] = []
  readonly #cursor = new RecordCursor()
  readonly #skipped = new PeriodCounter()
  #size = 0
  #isFull = false
  /** The work offered per second, as an exponential moving average that was last updated at `#loadMs`. */
  #load = 0
  #loadMs = 0

  constructor(clock: Clock, random: Pick<Random, 'chance'>, capacity = CAPACITY) {
    this.#clock = clock
    this.#random = random
    this.#capacity = capacity
    this.#startedMs = clock.monotonic()
  }

  get size(): number {
    return this.#size
  }

  add(batch: RecordBatch): void {
    const elapsedMs = this.#clock.monotonic() - this.#startedMs
    const period = Math.floor(elapsedMs / PERIOD_MS)
    const work = batch.topics.length + (batch.hasPacked ? 0 : batch.recordCount * MESSAGE_WORK)
    this.#load = this.#load * Math.exp((this.#loadMs - elapsedMs) / 1000) + work
    this.#loadMs = elapsedMs
    const weight = Math.max(1, this.#load / WORK_MAX)
    if (weight === 1 || this.#random.chance(1 / weight)) this.#inspect(batch, period, weight)
    else this.#skipped.add(period, 1)
  }

  read({ parent, from, count }: LevelRange): LiveLevel {
    const elapsedMs = this.#clock.monotonic() - this.#startedMs
    const siblings = `${parent}\0`
    const fromKey = sortKeyOf(from)
    const children: TopicChild[] = []
    let toKey: string | undefined
    for (const key of this.#index.after(siblings + fromKey)) {
      if (!key.startsWith(siblings) || toKey !== undefined) break
      const nameKey = key.slice(siblings.length, -1)
      const name = Buffer.from(nameKey, 'latin1').toString()
      const entry = this.#entries.get(parent + name) as Entry
      this.#entries.delete(entry.topic)
      this.#entries.set(entry.topic, entry)
      const { hasChildren, last, own, subtree } = entry
      children.push({ name, hasChildren, last, rate: own.rate(elapsedMs), subtreeRate: subtree.rate(elapsedMs) })
      if (children.length === count) toKey = nameKey
    }
    const others = this.#views.filter((view) => view.parent !== parent || view.fromKey !== fromKey)
    this.#views = [...others, { parent, fromKey, toKey }].slice(-VIEWS_MAX)
    this.#evict()
    return { children, isSampled: this.#skipped.rate(elapsedMs) > 0, isFull: this.#isFull }
  }

  #inspect(batch: RecordBatch, period: number, weight: number): void {
    const runs = batch.topics.map((): Run => ({ count: 0, attributes: 0, start: 0, end: 0 }))
    const cursor = this.#cursor
    for (cursor.reset(batch); cursor.next(); ) {
      const run = runs[cursor.topic] as Run
      run.count += cursor.count
      run.attributes = cursor.attributes
      run.start = cursor.payloadStart
      run.end = cursor.end
    }
    const nowMs = this.#clock.realtime()
    for (let at = 0; at < runs.length; at++) {
      const { count, attributes, start, end } = runs[at] as Run
      const topic = batch.topics[at] as string
      const entry = this.#entries.get(topic) ?? this.#admit(topic)
      for (let above = entry; above !== undefined; above = above.parent) above.subtree.add(period, count * weight)
      if (entry?.topic.length !== topic.length) continue
      entry.own.add(period, count * weight)
      // A packed record may be compressed, so its last message is left to the log.
      if ((attributes & ATTRIBUTE.packed) === 0) entry.last = lastMessageOf(nowMs, attributes & ATTRIBUTE.qosMask, batch.bytes, start, end)
    }
  }

  /** Tracks as many levels of a topic as there is room for, and returns the deepest. */
  #admit(topic: string): Entry | undefined {
    if (isInternalTopic(topic)) return undefined
    let parent: Entry | undefined
    for (let start = 0; ; ) {
      const end = topic.indexOf('/', start)
      const path = end === -1 ? topic : topic.slice(0, end)
      const entry = this.#entries.get(path) ?? this.#insert(path, start, parent)
      if (entry === undefined || end === -1) return entry ?? parent
      entry.hasChildren = true
      parent = entry
      start = end + 1
    }
  }

  #insert(path: string, nameStart: number, parent: Entry | undefined): Entry | undefined {
    if (this.#size >= this.#capacity) {
      this.#isFull = true
      if (this.#size >= this.#capacity + RESERVE || !this.#views.some((view) => isInView(view, path, nameStart))) return undefined
    }
    // A slice would keep the whole of a longer topic in memory.
    const topic = Buffer.from(path).toString()
    const [own, subtree] = [new PeriodCounter(), new PeriodCounter()]
    const entry = { topic, parent, own, subtree, trackedChildren: 0, hasChildren: false, last: undefined }
    this.#entries.set(topic, entry)
    this.#index.add(indexKeyOf(topic))
    this.#size += sizeOf(topic)
    if (parent !== undefined) parent.trackedChildren++
    return entry
  }

  #evict(): void {
    for (const { topic, parent, trackedChildren } of this.#entries.values()) {
      if (this.#size <= this.#capacity) return
      if (trackedChildren > 0) continue
      this.#entries.delete(topic)
      this.#index.delete(indexKeyOf(topic))
      this.#size -= sizeOf(topic)
      if (parent !== undefined) parent.trackedChildren--
    }
  }
}

const sizeOf = (topic: string): number => 1 + Math.floor(topic.length / ENTRY_CHARACTERS)

/** Siblings are adjacent and in order. The final U+0000 puts a key directly after the position at which a read of its name starts. */
function indexKeyOf(topic: string): string {
  const nameStart = topic.lastIndexOf('/') + 1
  return `${topic.slice(0, nameStart)}\0${sortKeyOf(topic.slice(nameStart))}\0`
}

/** Whether a topic belongs on the page, or is one of the page's ancestors. */
function isInView({ parent, fromKey, toKey }: View, topic: string, nameStart: number): boolean {
  if (parent.length > topic.length) return parent[topic.length] === '/' && parent.startsWith(topic)
  if (parent.length !== nameStart || !topic.startsWith(parent)) return false
  const key = sortKeyOf(topic.slice(nameStart))
  return key >= fromKey && (toKey === undefined || key < toKey)
}
