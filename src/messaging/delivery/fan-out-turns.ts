// SPDX-License-Identifier: Apache-2.0
// Subscribers that get their messages a little later, because so many get them that nobody else would have a turn meanwhile.
//
// A committed batch waits here, with the routes of the moment at which it was committed, until the last of these subscribers has had it. Each gets everything that
// waits for it in one go, in the order of commits over all logs: so its order is kept, and many messages leave with one write.
import { must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Route, Subscriber, Target } from './subscription-table.ts'

/** A batch that is not delivered to all. The next one is reached through it, so that it is given up when nobody stands before it any more. */
interface Waiting {
  readonly log: LogId
  readonly batch: RecordBatch
  /** By index of the topic in the batch. */
  readonly routes: readonly Route[]
  /** Counts up from the first one. */
  readonly order: number
  /** Bytes of all batches before it. */
  readonly bytesBefore: number
  next: Waiting | undefined
}

/** Everything before `waiting`, and the records of its batch before `position`, has been delivered. */
interface Place {
  waiting: Waiting
  position: Position
}

/** A turn is as long as the others take on average, within these bounds. It is short while they do little, because a CONNECT needs about ten turns of the loop. */
const TURN_MS = { min: 0.5, max: 5 } as const
/** That average is over about so many turns. By the last one alone, whoever has just lost time to a collection or to another thread would lose as much again. */
const TURNS_AVERAGED = 32
/** Subscribers that stand at the same place are served together, as many as fit into a turn: a record is read once for all of them. */
const SERVED_TOGETHER = 8
/** They get so much, and the rest of a batch, before it is the turn of the next ones: enough for writes that are worth their system call. */
const RECORDS_EACH = 512
const BYTES_EACH = 256 * 1024
/** Bytes of waiting batches above which those who publish more for the same subscribers rest. Half of it lets them go on. */
const WAITING_BYTES_MAX = 4 * 1024 * 1024

export class FanOutTurns {
  readonly #clock: Clock
  readonly #widthMax: () => number
  /** Writes what the subscribers have been given. */
  readonly #flush: () => void
  readonly #waitingBytesMax: number
  /** Who has waited for longest comes first. */
  readonly #places = new Map<Subscriber, Place>()
  #last: Waiting | undefined
  /** Order of the last batch of each log. */
  readonly #lastOrders = new Map<LogId, number>()
  readonly #targets = new WeakMap<Route, ReadonlyMap<Subscriber, Target>>()
  readonly #cursor = new RecordCursor()
  /** Who published what waits, since it became too much. */
  readonly #feeders = new Set<number>()
  readonly #feederCursor = new RecordCursor()
  #scheduled = false
  #waitsSinceMs = 0
  /** Between two turns, on average. */
  #othersMs = 0
  /** What one subscriber took when some were served last. At first the code is not compiled, and one may fill a turn. */
  #eachMs: number = TURN_MS.max

  constructor(clock: Clock, widthMax: () => number, flush: () => void, waitingBytesMax = WAITING_BYTES_MAX) {
    this.#clock = clock
    this.#widthMax = widthMax
    this.#flush = flush
    this.#waitingBytesMax = waitingBytesMax
  }

  /** Subscribers that are served in one turn of the loop at most. */
  get widthMax(): number {
    return this.#widthMax()
  }

  get size(): number {
    return this.#places.size
  }

  has(subscriber: Subscriber): boolean {
    return this.#places.has(subscriber)
  }

  /** Bytes of the batches that wait. */
  get waitingBytes(): number {
    const last = this.#last
    for (const { waiting } of this.#places.values())
      return last === undefined ? 0 : last.bytesBefore + last.batch.bytes.length - waiting.bytesBefore
    return 0
  }

  /** Whether a publisher must rest: it feeds subscribers for whom too much waits. Others go on. */
  holds(publisher: number): boolean {
    if (this.#feeders.size === 0) return false
    if (this.waitingBytes <= this.#waitingBytesMax / 2) this.#feeders.clear()
    return this.#feeders.has(publisher)
  }

  /** A batch was committed. Keeps it if it is for someone who is late; all subscribers of the `wide` routes are so from now on. */
  add(log: LogId, batch: RecordBatch, routes: readonly Route[], wide: readonly Route[]): void {
    if (wide.length === 0 && !routes.some((route) => route.some(({ subscriber }) => this.#places.has(subscriber)))) return
    const last = this.#last
    const bytesBefore = last === undefined ? 0 : last.bytesBefore + last.batch.bytes.length
    const waiting: Waiting = { log, batch, routes, order: (last?.order ?? 0) + 1, bytesBefore, next: undefined }
    if (last !== undefined) last.next = waiting
    this.#last = waiting
    this.#lastOrders.set(log, waiting.order)
    for (const route of wide)
      for (const { subscriber } of route) if (!this.#places.has(subscriber)) this.#places.set(subscriber, { waiting, position: 0 })
    if (this.waitingBytes > this.#waitingBytesMax) this.#noteFeeders(batch, routes)
    if (this.#scheduled) return
    this.#scheduled = true
    this.#awaitTurn()
  }

  #awaitTurn(): void {
    this.#waitsSinceMs = this.#clock.monotonic()
    this.#clock.endOfTurn(this.#turn)
  }

  #noteFeeders(batch: RecordBatch, routes: readonly Route[]): void {
    const areLate = routes.map((route) => route.some(({ subscriber }) => this.#places.has(subscriber)))
    const cursor = this.#feederCursor
    cursor.reset(batch)
    while (cursor.next()) if (areLate[cursor.topic] === true) this.#feeders.add(cursor.publisher)
  }

  /** The first record of a log that the subscriber has not been given; undefined when it has had all that were committed. */
  placeIn(log: LogId, subscriber: Subscriber): Position | undefined {
    const place = this.#places.get(subscriber)
    if (place === undefined || (this.#lastOrders.get(log) ?? 0) < place.waiting.order) return undefined
    if (place.waiting.log === log) return Math.max(place.position, place.waiting.batch.basePosition)
    for (let waiting = place.waiting.next; waiting !== undefined; waiting = waiting.next)
      if (waiting.log === log) return waiting.batch.basePosition
    return undefined
  }

  /** Gives the subscriber at once what waits for it. Call it before its subscriptions change. */
  settle(subscriber: Subscriber): void {
    const place = this.#places.get(subscriber)
    if (place === undefined) return
    const own = { ...place }
    this.#places.set(subscriber, own)
    while (this.#places.has(subscriber) && !this.#serve([subscriber], own)) {
      // What is too much for one go comes in several.
    }
    this.leave(subscriber)
  }

  /** The subscriber is gone: nothing is delivered to it any more. */
  leave(subscriber: Subscriber): void {
    this.#places.delete(subscriber)
  }

  readonly #turn = (): void => {
    let nowMs = this.#clock.monotonic()
    this.#othersMs += (Math.min(nowMs - this.#waitsSinceMs, 2 * TURN_MS.max) - this.#othersMs) / TURNS_AVERAGED
    const turnMs = Math.min(Math.max(this.#othersMs, TURN_MS.min), TURN_MS.max)
    const untilMs = nowMs + turnMs
    const { widthMax } = this
    for (let left = widthMax; left > 0 && this.#places.size > 0; ) {
      const { place, subscribers } = this.#first(Math.min(left, SERVED_TOGETHER, Math.ceil(turnMs / this.#eachMs)))
      const hasAll = this.#serve(subscribers, place)
      // One that left while it was served is not there any more.
      for (const subscriber of subscribers) if (this.#places.delete(subscriber) && !hasAll) this.#places.set(subscriber, place)
      // Writing takes longer than delivering: it is part of the turn.
      this.#flush()
      left -= subscribers.length
      const beganMs = nowMs
      nowMs = this.#clock.monotonic()
      this.#eachMs = (nowMs - beganMs) / subscribers.length
      if (nowMs >= untilMs) break
    }
    this.#scheduled = this.#places.size > 0
    if (this.#scheduled) this.#awaitTurn()
    else {
      this.#last = undefined
      this.#lastOrders.clear()
    }
  }

  /** Those who have waited for longest and stand at one place, with a place of their own that they share from now on. */
  #first(count: number): { readonly place: Place; readonly subscribers: readonly Subscriber[] } {
    let common: Place | undefined
    const subscribers: Subscriber[] = []
    for (const [subscriber, place] of this.#places) {
      common ??= { ...place }
      if (place.waiting !== common.waiting || place.position !== common.position || subscribers.length === count) break
      subscribers.push(subscriber)
      this.#places.set(subscriber, common)
    }
    return { place: must(common, 'somebody is late'), subscribers }
  }

  /** False when there is more than they get in one go. */
  #serve(subscribers: readonly Subscriber[], place: Place): boolean {
    let recordsLeft = RECORDS_EACH
    let bytesLeft = BYTES_EACH
    const cursor = this.#cursor
    for (;;) {
      // A batch is never left in the middle: it would have to be read from its beginning again.
      if (recordsLeft <= 0 || bytesLeft <= 0) return false
      const { log, batch, routes, next } = place.waiting
      const narrowed = this.#narrow(routes, subscribers)
      if (narrowed !== undefined) {
        cursor.reset(batch)
        while (cursor.next()) {
          const route = narrowed[cursor.topic] as Route
          if (route.length === 0 || cursor.position < place.position) continue
          recordsLeft--
          bytesLeft -= cursor.end - cursor.start
          place.position = cursor.position + 1
          for (let at = 0; at < route.length; at++) {
            const target = route[at] as Target
            target.subscriber.deliver(target, log, batch, cursor)
          }
        }
      }
      if (next === undefined) return true
      place.waiting = next
      place.position = 0
    }
  }

  /** The routes as far as they lead to these subscribers; undefined when none does. */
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
