// SPDX-License-Identifier: Apache-2.0
// Routes committed batches to shared subscriptions. Routes are cached by topic until a subscription is added or removed.
import { BoundedMap } from '#base/collection/bounded-map'
import { hasWildcard, matches } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RetentionHoldSink } from '#contract/client/retention-holds'
import type { ShareProgress, ShareSink } from '#contract/client/share-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { CommitListener } from '../log/stripe-machine.ts'
import { SharedConsumer, type ShareFeed, type ShareLog } from './share-consumer.ts'

type Route = readonly SharedConsumer[]

const EMPTY_ROUTE: Route = Object.freeze([])
const ROUTES_MAX = 65_536
/** The scratch array is released if a batch grows it beyond this size. */
const SCRATCH_MAX = 1024

export class ShareTable implements CommitListener, ShareFeed {
  lineage: ShareFeed['lineage']
  readonly #exact = new Map<string, SharedConsumer[]>()
  /** By filter. Scanned linearly on a cache miss, because wildcard shared subscriptions are few. */
  readonly #wildcards = new Map<string, SharedConsumer[]>()
  readonly #routes = new BoundedMap<string, Route>(ROUTES_MAX)
  readonly #onClosed = new Map<SharedConsumer, () => void>()
  readonly #record = new RecordCursor()
  #scratch: Route[] = []
  #size = 0
  /** The log whose batch is being offered. */
  #offering: LogId | undefined

  /** Consumers that are open. */
  get size(): number {
    return this.#size
  }

  open(
    filter: string,
    sink: ShareSink,
    logs: readonly ShareLog[],
    progress: readonly ShareProgress[],
    onClosed = (): void => undefined,
  ): SharedConsumer {
    const consumer = new SharedConsumer(filter, sink, this, logs, progress)
    this.#onClosed.set(consumer, onClosed)
    const byFilter = hasWildcard(filter) ? this.#wildcards : this.#exact
    const others = byFilter.get(filter)
    if (others === undefined) byFilter.set(filter, [consumer])
    else others.push(consumer)
    this.#size++
    this.#routes.clear()
    return consumer
  }

  /** Adds a new log to the subscriptions that match its topic, or to all of them for a stripe. */
  include(source: ShareLog, topic: string | undefined): void {
    const matching = topic === undefined ? [...this.#exact.values(), ...this.#wildcards.values()].flat() : this.#route(topic)
    for (const consumer of matching) consumer.include(source)
  }

  /** Reports the records that shared subscriptions still need. */
  reportHolds(sink: RetentionHoldSink): void {
    for (const consumers of [...this.#exact.values(), ...this.#wildcards.values()]) {
      for (const consumer of consumers) {
        for (const { log, next, open } of consumer.progress()) {
          sink.behind(consumer.filter, log, next)
          for (const position of open) sink.inFlight(log, position)
        }
      }
    }
  }

  /** Removes a deleted log from all subscriptions. */
  exclude(log: LogId): void {
    for (const consumers of [...this.#exact.values(), ...this.#wildcards.values()]) for (const consumer of consumers) consumer.exclude(log)
  }

  closeAll(): void {
    for (const consumer of this.#onClosed.keys()) consumer.close()
  }

  remove(consumer: SharedConsumer): void {
    const byFilter = hasWildcard(consumer.filter) ? this.#wildcards : this.#exact
    const all = byFilter.get(consumer.filter) ?? []
    const left = all.filter((other) => other !== consumer)
    if (left.length === all.length) return
    this.#onClosed.get(consumer)?.()
    this.#onClosed.delete(consumer)
    if (left.length === 0) byFilter.delete(consumer.filter)
    else byFilter.set(consumer.filter, left)
    this.#size--
    this.#routes.clear()
  }

  offeredUpTo(log: LogId): Position | undefined {
    return log === this.#offering ? this.#record.position : undefined
  }

  wantsAny(topics: readonly string[]): boolean {
    return this.#size > 0 && topics.some((topic) => this.#route(topic).length > 0)
  }

  onCommitted(log: LogId, batch: RecordBatch): void {
    if (this.#size === 0) return
    const routes = this.#scratch
    const { topics } = batch
    let wanted = false
    for (let at = 0; at < topics.length; at++) {
      const route = this.#route(topics[at] as string)
      routes[at] = route
      wanted ||= route.length > 0
    }
    if (wanted) this.#offer(log, batch, routes)
    if (routes.length > SCRATCH_MAX) this.#scratch = []
  }

  onSkipped(log: LogId, from: Position): void {
    for (const consumers of [...this.#exact.values(), ...this.#wildcards.values()])
      for (const consumer of consumers) consumer.skipped(log, from)
  }

  #offer(log: LogId, batch: RecordBatch, routes: readonly Route[]): void {
    const record = this.#record
    record.reset(batch)
    record.position = batch.basePosition
    this.#offering = log
    while (record.next()) {
      const route = routes[record.topic] as Route
      for (let at = 0; at < route.length; at++) (route[at] as SharedConsumer).live(log, batch, record)
    }
    this.#offering = undefined
  }

  #route(topic: string): Route {
    const cached = this.#routes.get(topic)
    if (cached !== undefined) return cached
    const found = [...(this.#exact.get(topic) ?? [])]
    for (const [filter, consumers] of this.#wildcards) if (matches(filter, topic)) found.push(...consumers)
    const route = found.length === 0 ? EMPTY_ROUTE : found
    this.#routes.set(topic, route)
    return route
  }
}
