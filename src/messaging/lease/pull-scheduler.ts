// SPDX-License-Identifier: Apache-2.0
// Runs the pulls with which consumers' requests lease records from range queues, so that a slow log neither holds up the others nor
// starves (D-1263).
//
// A pull that outlives its request stays in flight, and no other starts for that consumer and queue. Its records are held briefly for
// the consumer's next request, and otherwise released without counting a delivery. A request therefore waits for a slow queue only if
// its consumer is unlikely to return in time.
import { waitAtMost } from '#base/async/deadline'
import type { Sleeper } from '#base/async/sleep'
import { BoundedMap } from '#base/collection/bounded-map'
import type { Component } from '#base/component'
import { errorOf } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'

/** Records that are leased and read, but not yet in a response. */
export interface Pulled {
  readonly count: number
  readonly bytes: number
  /** Revokes the leases. */
  release(): Promise<void>
}

export interface PullTask<Result> {
  /** Names the queue, for all consumers alike. */
  readonly key: string
  /** Calls `offer` at most once, and may go on afterwards. */
  run(offer: (result: Result) => void): Promise<void>
  /** Rethrows a bug, which stops the process. */
  onFailure(error: unknown): void
}

/** The pulls that one request can use: its own, and those that earlier requests of its consumer have left behind. */
export interface RequestPulls<Result> {
  /** Whether a pull of this request is still running. */
  readonly isPulling: boolean
  /** Grows whenever a pull that was no longer awaited offers records or ends. */
  readonly lateEvents: number
  isSlow(key: string): boolean
  mayStart(key: string): boolean
  /** The most records to pull from the queue at once. */
  countMax(key: string): number
  /** Starts the tasks, and waits for them as long as is worthwhile, but not beyond the monotonic `deadlineMs`. */
  run(tasks: readonly PullTask<Result>[], deadlineMs: number): Promise<void>
  /** The results on offer, oldest first. Releases those that do not fit the request. */
  results(fits: (result: Result) => boolean): readonly Result[]
  /** Makes the caller responsible for the leases. False if the result is no longer on offer. */
  take(result: Result): boolean
  release(result: Result): void
  /** Leaves the remaining pulls to the consumer's next request, or cancels them if the client has gone. */
  end(isClientGone: boolean): void
}

interface Ports {
  readonly clock: Clock
  crash(error: Error): void
}

interface Consumer<Result> {
  readonly id: string
  readonly requests: Set<Request<Result>>
  /** By key. A pull is listed until it has ended and its result is taken or released. */
  readonly pulls: Map<string, Set<Pull<Result>>>
  /** The pulls that were started on slow queues. */
  readonly slowPulls: Set<Pull<Result>>
  readonly offers: Map<Result, Pull<Result>>
}

interface Request<Result> {
  readonly consumer: Consumer<Result>
  readonly leaseMs: number
  readonly sleeper: Sleeper
  /** The expected time from the response to the consumer's next request. */
  readonly awayMs: number
  readonly pulls: Set<Pull<Result>>
  lateEvents: number
  isOpen: boolean
}

interface Pull<Result> {
  readonly key: string
  readonly request: Request<Result>
  readonly startMs: number
  readonly onRemoved: (() => void)[]
  isRunning: boolean
  isAwaited: boolean
  isCancelled: boolean
  /** Set until the result is taken, or its release has ended. */
  result: Result | undefined
  offeredMs: number
  /** Set while the result is held for a later request. */
  expiry: Timer | undefined
}

interface SlowQueue {
  readonly latencyMs: number
  readonly countMax: number
}

interface Pace {
  endMs: number
  /** The consumer's absence before its latest request. */
  awayMs: number
  /** A result went unused, so the next request waits for its pulls. */
  hasMissed: boolean
}

/** A queue is slow while its last pull took longer than this. */
const SLOW_MS = 100
/** How long a request waits for a queue that is not known to be slow. A call to a log without a leader takes seconds to fail. */
const STRAGGLER_MS = 250
const HOLD_MS_MAX = 2000
/** Leases run while their records are held, which may cost the consumer this share of their duration. */
const HOLD_SHARE = 1 / 20
const HELD_BYTES_MAX = 32 * 1024 * 1024
/** The most pulls from slow queues that one consumer may have. */
const SLOW_PULLS_MAX = 16
const REMEMBERED_MAX = 10_000

/** A result is never held into the second half of its leases, so it cannot be delivered after another consumer has leased it. */
const holdMsOf = (leaseMs: number, latencyMs: number): number => Math.min(HOLD_MS_MAX, leaseMs * HOLD_SHARE, leaseMs / 2 - latencyMs)

export class PullScheduler<Result extends Pulled> implements Component {
  readonly name = 'pulls'
  readonly #ports: Ports
  /** The consumers that have a request or a pull. */
  readonly #consumers = new Map<string, Consumer<Result>>()
  readonly #paces = new BoundedMap<string, Pace>(REMEMBERED_MAX)
  readonly #slowQueues = new BoundedMap<string, SlowQueue>(REMEMBERED_MAX)
  #heldBytes = 0

  constructor(ports: Ports) {
    this.#ports = ports
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    const cancelled = [...this.#consumers.values()].flatMap(({ id, pulls }) => [...pulls.keys()].map((key) => this.cancel(id, key)))
    if (cancelled.length > 0) await waitAtMost(this.#ports.clock, STRAGGLER_MS, Promise.all(cancelled))
  }

  /** Wakes `sleeper` whenever a pull of the consumer offers records or ends. */
  begin(id: string, leaseMs: number, sleeper: Sleeper): RequestPulls<Result> {
    const consumer = this.#consumers.get(id) ?? { id, requests: new Set(), pulls: new Map(), slowPulls: new Set(), offers: new Map() }
    const awayMs = this.#expectedAwayMs(id)
    const request: Request<Result> = { consumer, leaseMs, sleeper, awayMs, pulls: new Set(), lateEvents: 0, isOpen: true }
    this.#consumers.set(id, consumer)
    consumer.requests.add(request)
    return {
      get isPulling() {
        return [...request.pulls].some(({ isRunning }) => isRunning)
      },
      get lateEvents() {
        return request.lateEvents
      },
      isSlow: (key) => this.#slowQueues.has(key),
      mayStart: (key) => this.#mayStart(request, key),
      countMax: (key) => this.#slowQueues.get(key)?.countMax ?? Number.POSITIVE_INFINITY,
      run: (tasks, deadlineMs) => this.#run(request, tasks, deadlineMs),
      results: (fits) => {
        for (const result of offersTo(request)) if (!fits(result)) this.#release(consumer, result)
        return offersTo(request)
      },
      take: (result) => {
        const pull = this.#withdraw(consumer, result)
        if (pull !== undefined) this.#dropResult(pull)
        return pull !== undefined
      },
      release: (result) => this.#release(consumer, result),
      end: (isClientGone) => this.#end(request, isClientGone),
    }
  }

  /** Resolves once the consumer's pulls from the queue have ended, and their undelivered records are released. */
  async cancel(id: string, key: string): Promise<void> {
    const pulls = [...(this.#consumers.get(id)?.pulls.get(key) ?? [])]
    const removals = pulls.map(({ onRemoved }) => new Promise<void>((resolve) => void onRemoved.push(resolve)))
    for (const pull of pulls) this.#cancel(pull)
    await Promise.all(removals)
  }

  /** The shorter of the last two absences, because acknowledging the records of a slow log makes a single one long. */
  #expectedAwayMs(id: string): number {
    const pace = this.#paces.get(id)
    if (pace === undefined) return Number.POSITIVE_INFINITY
    const awayMs = this.#ports.clock.monotonic() - pace.endMs
    const expectedMs = pace.hasMissed ? Number.POSITIVE_INFINITY : Math.min(awayMs, pace.awayMs)
    pace.awayMs = awayMs
    pace.hasMissed = false
    return expectedMs
  }

  /** Concurrent requests of a consumer each have their own pull. */
  #mayStart(request: Request<Result>, key: string): boolean {
    const { pulls, slowPulls } = request.consumer
    for (const pull of pulls.get(key) ?? []) if (isVisible(pull, request)) return false
    return slowPulls.size < SLOW_PULLS_MAX || !this.#slowQueues.has(key)
  }

  async #run(request: Request<Result>, tasks: readonly PullTask<Result>[], deadlineMs: number): Promise<void> {
    const { clock } = this.#ports
    const latencyMs = tasks.reduce((max, { key }) => Math.max(max, this.#slowQueues.get(key)?.latencyMs ?? 0), 0)
    const isSlow = tasks.every(({ key }) => this.#slowQueues.has(key))
    const startMs = clock.monotonic()
    const pulls = tasks.map((task) => this.#start(request, task))
    // Each result takes a request of its own.
    const returnsInTime = request.consumer.slowPulls.size * request.awayMs < holdMsOf(request.leaseMs, latencyMs)
    const slowWaitMs = returnsInTime ? 0 : Math.max(STRAGGLER_MS, Math.min(2 * latencyMs, deadlineMs - startMs))
    const untilMs = startMs + (isSlow ? slowWaitMs : STRAGGLER_MS)
    while (clock.monotonic() < untilMs && pulls.some(({ isRunning }) => isRunning) && !(isSlow && offersTo(request).length > 0))
      await request.sleeper.sleep(Math.ceil(untilMs - clock.monotonic()))
    for (const pull of pulls) pull.isAwaited = false
  }

  #start(request: Request<Result>, task: PullTask<Result>): Pull<Result> {
    const { clock } = this.#ports
    const { consumer } = request
    const { key } = task
    const pull: Pull<Result> = {
      key,
      request,
      startMs: clock.monotonic(),
      onRemoved: [],
      isRunning: true,
      isAwaited: true,
      isCancelled: false,
      result: undefined,
      offeredMs: 0,
      expiry: undefined,
    }
    consumer.pulls.set(key, (consumer.pulls.get(key) ?? new Set<Pull<Result>>()).add(pull))
    if (this.#slowQueues.has(key)) consumer.slowPulls.add(pull)
    request.pulls.add(pull)
    const run = async (): Promise<void> => {
      try {
        await task.run((result) => this.#offer(pull, result))
      } catch (error) {
        task.onFailure(error)
        // The time to fail says nothing of the time to deliver, so no request waits long for this queue.
        if (clock.monotonic() - pull.startMs > SLOW_MS) this.#slowQueues.set(key, { latencyMs: 0, countMax: Number.POSITIVE_INFINITY })
      }
      pull.isRunning = false
      this.#removeIfDone(pull)
      notify(pull)
    }
    this.#inBackground(run())
    return pull
  }

  #offer(pull: Pull<Result>, result: Result): void {
    const { consumer, isOpen } = pull.request
    pull.result = result
    pull.offeredMs = this.#ports.clock.monotonic()
    consumer.offers.set(result, pull)
    this.#noteLatency(pull, result)
    if (pull.isCancelled) this.#release(consumer, result)
    else if (!isOpen) this.#hold(pull, result)
    notify(pull)
  }

  /** Halves the batch of a queue whose records come too late to be held, and doubles it again while there is time to spare. */
  #noteLatency({ key, request, startMs, offeredMs }: Pull<Result>, { count }: Result): void {
    const latencyMs = offeredMs - startMs
    let countMax = this.#slowQueues.get(key)?.countMax ?? Number.POSITIVE_INFINITY
    if (!request.isOpen && holdMsOf(request.leaseMs, latencyMs) <= 0) countMax = Math.ceil(count / 2)
    else if (request.isOpen || holdMsOf(request.leaseMs, 2 * latencyMs) > 0) countMax *= 2
    if (latencyMs > SLOW_MS) this.#slowQueues.set(key, { latencyMs, countMax })
    else this.#slowQueues.delete(key)
  }

  #hold(pull: Pull<Result>, result: Result): void {
    const { clock } = this.#ports
    const { request, startMs, offeredMs } = pull
    const leftMs = Math.floor(offeredMs + holdMsOf(request.leaseMs, offeredMs - startMs) - clock.monotonic())
    if (leftMs <= 0 || this.#heldBytes + result.bytes > HELD_BYTES_MAX) this.#release(request.consumer, result)
    else {
      this.#heldBytes += result.bytes
      pull.expiry = clock.after(leftMs, () => this.#release(request.consumer, result))
    }
  }

  /** Ends the offer of a result, if it still stands. */
  #withdraw({ offers }: Consumer<Result>, result: Result): Pull<Result> | undefined {
    const pull = offers.get(result)
    offers.delete(result)
    if (pull?.expiry !== undefined) this.#heldBytes -= result.bytes
    pull?.expiry?.cancel()
    return pull
  }

  #release(consumer: Consumer<Result>, result: Result): void {
    const pull = this.#withdraw(consumer, result)
    if (pull === undefined) return
    const pace = this.#paces.get(consumer.id)
    if (pace !== undefined) pace.hasMissed = true
    this.#inBackground(
      result.release().then(() => {
        this.#dropResult(pull)
        for (const { sleeper } of requestsOf(pull)) sleeper.wake()
      }),
    )
  }

  #cancel(pull: Pull<Result>): void {
    pull.isCancelled = true
    if (pull.result !== undefined) this.#release(pull.request.consumer, pull.result)
  }

  #dropResult(pull: Pull<Result>): void {
    pull.result = undefined
    this.#removeIfDone(pull)
  }

  #removeIfDone(pull: Pull<Result>): void {
    if (pull.isRunning || pull.result !== undefined) return
    const { key, request } = pull
    const { consumer } = request
    const ofQueue = consumer.pulls.get(key)
    if (ofQueue?.delete(pull) === true && ofQueue.size === 0) consumer.pulls.delete(key)
    consumer.slowPulls.delete(pull)
    request.pulls.delete(pull)
    this.#forgetIfIdle(consumer)
    for (const resolve of pull.onRemoved) resolve()
  }

  #end(request: Request<Result>, isClientGone: boolean): void {
    const { consumer } = request
    const pace = this.#paces.get(consumer.id) ?? { awayMs: Number.POSITIVE_INFINITY, hasMissed: false }
    this.#paces.set(consumer.id, { ...pace, endMs: this.#ports.clock.monotonic() })
    request.isOpen = false
    consumer.requests.delete(request)
    for (const pull of request.pulls)
      if (isClientGone) this.#cancel(pull)
      else if (pull.result !== undefined && consumer.offers.has(pull.result)) this.#hold(pull, pull.result)
    // A concurrent request may wait for these results, or for a place among the slow pulls.
    if (request.pulls.size > 0 || consumer.slowPulls.size > 0) for (const { sleeper } of consumer.requests) sleeper.wake()
    this.#forgetIfIdle(consumer)
  }

  #forgetIfIdle({ id, requests, pulls }: Consumer<Result>): void {
    if (requests.size + pulls.size === 0) this.#consumers.delete(id)
  }

  #inBackground(work: Promise<void>): void {
    work.catch((error: unknown) => this.#ports.crash(errorOf(error)))
  }
}

const isVisible = <Result>(pull: Pull<Result>, request: Request<Result>): boolean => pull.request === request || !pull.request.isOpen

const offersTo = <Result>(request: Request<Result>): readonly Result[] =>
  [...request.consumer.offers].flatMap(([result, pull]) => (isVisible(pull, request) ? [result] : []))

const requestsOf = <Result>({ request }: Pull<Result>): Iterable<Request<Result>> =>
  request.isOpen ? [request] : request.consumer.requests

function notify<Result>(pull: Pull<Result>): void {
  for (const request of requestsOf(pull)) {
    if (!pull.isAwaited) request.lateEvents++
    request.sleeper.wake()
  }
}
