// SPDX-License-Identifier: Apache-2.0
// Spreads large fan-outs over several event-loop turns, so that they do not starve other connections.
//
// A committed batch is queued with its routes as of commit time until its last subscriber is served. Each subscriber receives its
// queued batches together, in commit order across all logs, which keeps ordering and coalesces socket writes.
import { must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Route, Subscriber, Target } from './subscription-table.ts'

/** Learns which logs QoS 0 messages must not overtake. */
interface LagListener {
  add(log: LogId): void
  remove(log: LogId): void
}

/** A node in the singly linked batch queue. It is garbage collected once every subscriber has passed it. */
interface QueuedBatch {
  readonly log: LogId
  readonly batch: RecordBatch
  /** By index of the topic in the batch. */
  readonly routes: readonly Route[]
  /** Sequence number in the queue. */
  readonly order: number
  /** Bytes of all batches before it. */
  readonly bytesBefore: number
  next: QueuedBatch | undefined
}

/** Everything before `queued`, and the records of its batch before `position`, has been delivered. */
interface QueuePosition {
  queued: QueuedBatch
  position: Position
}

/**
 * A time slice matches the average time that other work takes, within these bounds. It is short on an idle broker, because a CONNECT
 * needs about ten event-loop turns.
 */
const TURN_MS = { min: 0.5, max: 5 } as const
/** Window of that average. Without smoothing, a GC pause or preemption would delay other clients a second time. */
const TURNS_AVERAGED = 32
/** Subscribers at the same queue position are served together, so that each record is decoded once. */
const SERVED_TOGETHER = 8
/** Quantum per subscriber, rounded up to whole batches: enough to amortize the write system call. */
const RECORDS_EACH = 512
const BYTES_EACH = 256 * 1024
/** Queued bytes above which the contributing publishers are paused. They resume at half of this. */
const QUEUED_BYTES_MAX = 4 * 1024 * 1024

export class FanOutScheduler {
  readonly #clock: Clock
  readonly #widthMax: () => number
  /** Flushes buffered output to subscribers. */
  readonly #flush: () => void
  readonly #queuedBytesMax: number
  readonly #lagTracker: LagListener | undefined
  /** Logs with queued QoS 1 or 2 records, at which a subscriber may yet fall behind. They count as lagging until the queue is empty. */
  readonly #laggingLogs = new Set<LogId>()
  /** Longest-waiting subscriber first. */
  readonly #progress = new Map<Subscriber, QueuePosition>()
  #last: QueuedBatch | undefined
  /** Order of the last batch of each log. */
  readonly #lastOrders = new Map<LogId, number>()
  readonly #targets = new WeakMap<Route, ReadonlyMap<Subscriber, Target>>()
  readonly #cursor = new RecordCursor()
  /** Publishers that added to the queue while it was over the limit. */
  readonly #pausedPublishers = new Set<number>()
  readonly #publisherCursor = new RecordCursor()
  #scheduled = false
  #waitsSinceMs = 0
  /** Average time between two slices. */
  #othersMs = 0
  /** Last measured time per subscriber. Starts high, because the code is not JIT-compiled yet. */
  #eachMs: number = TURN_MS.max

  constructor(clock: Clock, widthMax: () => number, flush: () => void, lagTracker?: LagListener, queuedBytesMax = QUEUED_BYTES_MAX) {
    this.#lagTracker = lagTracker
    this.#clock = clock
    this.#widthMax = widthMax
    this.#flush = flush
    this.#queuedBytesMax = queuedBytesMax
  }

  /** Maximum subscribers served per event-loop turn. */
  get widthMax(): number {
    return this.#widthMax()
  }

  get size(): number {
    return this.#progress.size
  }

  has(subscriber: Subscriber): boolean {
    return this.#progress.has(subscriber)
  }

  get queuedBytes(): number {
    const last = this.#last
    for (const { queued } of this.#progress.values())
      return last === undefined ? 0 : last.bytesBefore + last.batch.bytes.length - queued.bytesBefore
    return 0
  }

  /** Whether backpressure applies to this publisher. */
  isPaused(publisher: number): boolean {
    if (this.#pausedPublishers.size === 0) return false
    if (this.queuedBytes <= this.#queuedBytesMax / 2) this.#pausedPublishers.clear()
    return this.#pausedPublishers.has(publisher)
  }

  /** Queues a committed batch if it has a queued subscriber. All subscribers of the `wide` routes become queued. */
  add(log: LogId, batch: RecordBatch, routes: readonly Route[], wide: readonly Route[]): void {
    if (wide.length === 0 && !routes.some((route) => route.some(({ subscriber }) => this.#progress.has(subscriber)))) return
    const last = this.#last
    const bytesBefore = last === undefined ? 0 : last.bytesBefore + last.batch.bytes.length
    const queued: QueuedBatch = { log, batch, routes, order: (last?.order ?? 0) + 1, bytesBefore, next: undefined }
    if (last !== undefined) last.next = queued
    this.#last = queued
    this.#lastOrders.set(log, queued.order)
    if (batch.qosMax > 0 && !this.#laggingLogs.has(log)) {
      this.#laggingLogs.add(log)
      this.#lagTracker?.add(log)
    }
    for (const route of wide)
      for (const { subscriber } of route) if (!this.#progress.has(subscriber)) this.#progress.set(subscriber, { queued, position: 0 })
    if (this.queuedBytes > this.#queuedBytesMax) this.#pausePublishers(batch, routes)
    if (this.#scheduled) return
    this.#scheduled = true
    this.#awaitTurn()
  }

  #awaitTurn(): void {
    this.#waitsSinceMs = this.#clock.monotonic()
    this.#clock.endOfTurn(this.#turn)
  }

  #pausePublishers(batch: RecordBatch, routes: readonly Route[]): void {
    const areQueued = routes.map((route) => route.some(({ subscriber }) => this.#progress.has(subscriber)))
    const cursor = this.#publisherCursor
    cursor.reset(batch)
    while (cursor.next()) if (areQueued[cursor.topic] === true) this.#pausedPublishers.add(cursor.publisher)
  }

  /** The first record of a log still queued for the subscriber, if any. */
  positionIn(log: LogId, subscriber: Subscriber): Position | undefined {
    const progress = this.#progress.get(subscriber)
    if (progress === undefined || (this.#lastOrders.get(log) ?? 0) < progress.queued.order) return undefined
    if (progress.queued.log === log) return Math.max(progress.position, progress.queued.batch.basePosition)
    for (let queued = progress.queued.next; queued !== undefined; queued = queued.next)
      if (queued.log === log) return queued.batch.basePosition
    return undefined
  }

  /** Delivers everything queued for the subscriber now. Call before its subscriptions change. */
  drain(subscriber: Subscriber): void {
    const progress = this.#progress.get(subscriber)
    if (progress === undefined) return
    const own = { ...progress }
    this.#progress.set(subscriber, own)
    while (this.#progress.has(subscriber) && !this.#serve([subscriber], own)) {
      // Each call serves one quantum.
    }
    this.leave(subscriber)
  }

  /** Removes the subscriber without delivering its queued batches. */
  leave(subscriber: Subscriber): void {
    this.#progress.delete(subscriber)
  }

  readonly #turn = (): void => {
    let nowMs = this.#clock.monotonic()
    this.#othersMs += (Math.min(nowMs - this.#waitsSinceMs, 2 * TURN_MS.max) - this.#othersMs) / TURNS_AVERAGED
    const turnMs = Math.min(Math.max(this.#othersMs, TURN_MS.min), TURN_MS.max)
    const untilMs = nowMs + turnMs
    const { widthMax } = this
    for (let left = widthMax; left > 0 && this.#progress.size > 0; ) {
      const { progress, subscribers } = this.#first(Math.min(left, SERVED_TOGETHER, Math.ceil(turnMs / this.#eachMs)))
      const hasAll = this.#serve(subscribers, progress)
      // A subscriber may have left while being served.
      for (const subscriber of subscribers) if (this.#progress.delete(subscriber) && !hasAll) this.#progress.set(subscriber, progress)
      // Writing takes longer than delivering, so it counts towards the slice.
      this.#flush()
      left -= subscribers.length
      const startedMs = nowMs
      nowMs = this.#clock.monotonic()
      this.#eachMs = (nowMs - startedMs) / subscribers.length
      if (nowMs >= untilMs) break
    }
    this.#scheduled = this.#progress.size > 0
    if (this.#scheduled) this.#awaitTurn()
    else {
      this.#last = undefined
      this.#lastOrders.clear()
      for (const log of this.#laggingLogs) this.#lagTracker?.remove(log)
      this.#laggingLogs.clear()
    }
  }

  /** Picks the longest-waiting subscribers at one queue position and gives them a shared copy of that position. */
  #first(count: number): { readonly progress: QueuePosition; readonly subscribers: readonly Subscriber[] } {
    let common: QueuePosition | undefined
    const subscribers: Subscriber[] = []
    for (const [subscriber, progress] of this.#progress) {
      common ??= { ...progress }
      if (progress.queued !== common.queued || progress.position !== common.position || subscribers.length === count) break
      subscribers.push(subscriber)
      this.#progress.set(subscriber, common)
    }
    return { progress: must(common, 'a subscriber is queued'), subscribers }
  }

  /** Delivers one quantum. Returns true if the end of the queue was reached. */
  #serve(subscribers: readonly Subscriber[], progress: QueuePosition): boolean {
    let recordsLeft = RECORDS_EACH
    let bytesLeft = BYTES_EACH
    const cursor = this.#cursor
    for (;;) {
      // Never stop inside a batch: resuming would have to decode it from the start.
      if (recordsLeft <= 0 || bytesLeft <= 0) return false
      const { log, batch, routes, next } = progress.queued
      const narrowed = this.#narrow(routes, subscribers)
      if (narrowed !== undefined) {
        cursor.reset(batch)
        while (cursor.next()) {
          const route = narrowed[cursor.topic] as Route
          if (route.length === 0 || cursor.position < progress.position) continue
          recordsLeft--
          bytesLeft -= cursor.end - cursor.start
          progress.position = cursor.position + 1
          for (let at = 0; at < route.length; at++) {
            const target = route[at] as Target
            target.subscriber.deliver(target, log, batch, cursor)
          }
        }
      }
      if (next === undefined) return true
      progress.queued = next
      progress.position = 0
    }
  }

  /** Restricts the routes to these subscribers; undefined if nothing remains. */
  #narrow(routes: readonly Route[], subscribers: readonly Subscriber[]): readonly Route[] | undefined {
    const narrowed: Route[] = []
    let isEmpty = true
    for (let at = 0; at < routes.length; at++) {
      const index = this.#indexOf(routes[at] as Route)
      const route: Target[] = []
      for (const subscriber of subscribers) {
        const target = index.get(subscriber)
        if (target !== undefined) route.push(target)
      }
      if (route.length > 0) isEmpty = false
      narrowed.push(route)
    }
    return isEmpty ? undefined : narrowed
  }

  #indexOf(route: Route): ReadonlyMap<Subscriber, Target> {
    let index = this.#targets.get(route)
    if (index === undefined) {
      index = new Map(route.map((target) => [target.subscriber, target]))
      this.#targets.set(route, index)
    }
    return index
  }
}
