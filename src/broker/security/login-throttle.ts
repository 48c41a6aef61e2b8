// SPDX-License-Identifier: Apache-2.0
// Slows password guessing with exponential backoff per user name and address. Concurrent checks are limited to the failures still
// allowed, and further attempts queue behind them.
import { assert } from '#base/assert'
import { backoffMs } from '#base/async/backoff'
import type { Clock } from '#base/port/clock'

export interface ThrottleSettings {
  /** Wrong passwords before the first wait; 0 turns it off. */
  readonly attemptsMax: number
  readonly backoffMaxMs: number
  /** The maximum number of queued attempts per lane. */
  readonly waitingMax: number
}

/** 'blocked': refuse without checking. 'busy': the queue is full, or an earlier attempt got no response. */
export type AttemptTurn = 'go' | 'blocked' | 'busy'
/** 'undecided': the password was not checked. 'unanswered': the source failed. */
export type AttemptOutcome = 'right' | 'wrong' | 'undecided' | 'unanswered'

interface FailureRecord {
  failures: number
  /** On the monotonic clock. */
  blockedUntilMs: number
}

/** The attempts in flight for one address and user name. */
interface AttemptQueue {
  checking: number
  readonly waiting: ((turn: AttemptTurn) => void)[]
}

/** Bounds the tracked pairs of address and user name. The least recently failed pair is evicted. */
const PAIRS_MAX = 10_000
const BACKOFF_FIRST_MS = 1_000
/** A pair's failures reset after this many maximum backoffs without another. */
const RESET_FACTOR = 4

export class LoginThrottle {
  readonly #clock: Clock
  #settings: ThrottleSettings
  /** In the order of the last failure. */
  readonly #records = new Map<string, FailureRecord>()
  readonly #queues = new Map<string, AttemptQueue>()
  /** Queued attempts by lane. */
  readonly #waiting = new Map<string, number>()

  constructor(clock: Clock, settings: ThrottleSettings) {
    this.#clock = clock
    this.#settings = settings
  }

  set settings(settings: ThrottleSettings) {
    this.#settings = settings
  }

  get size(): number {
    return this.#records.size
  }

  /** Whether the pair is in backoff. */
  isBlocked(address: string, userName: string): boolean {
    return this.#isBlocked(keyOf(address, userName))
  }

  /**
   * Resolves when the attempt may run or is refused. After 'go', `end` must be called. `lane` identifies the authentication sources: a
   * hung source blocks only its own lane, but failures count across lanes.
   */
  async begin(address: string, userName: string, lane = '', waitingMax = this.#settings.waitingMax): Promise<AttemptTurn> {
    const key = keyOf(address, userName)
    if (this.#isBlocked(key)) return 'blocked'
    const queueKey = `${lane} ${key}`
    let queue = this.#queues.get(queueKey)
    if (queue === undefined) {
      queue = { checking: 0, waiting: [] }
      this.#queues.set(queueKey, queue)
    }
    if (queue.checking < this.#concurrencyMax(key)) {
      queue.checking++
      return 'go'
    }
    const count = this.#waiting.get(lane) ?? 0
    if (count >= waitingMax) return 'busy'
    this.#waiting.set(lane, count + 1)
    const { waiting } = queue
    return new Promise((resolve) => {
      waiting.push(resolve)
    })
  }

  /** Returns the resulting backoff in ms, or 0. */
  end(address: string, userName: string, outcome: AttemptOutcome, lane = ''): number {
    const key = keyOf(address, userName)
    if (outcome === 'right') this.#records.delete(key)
    const waitMs = outcome === 'wrong' ? this.#failed(key) : 0
    const queue = this.#queues.get(`${lane} ${key}`)
    assert(queue !== undefined && queue.checking > 0, 'an attempt that ends has begun')
    queue.checking--
    // A failed source fails the whole queue; otherwise each attempt would time out in turn.
    this.#dequeue(key, queue, lane, outcome === 'unanswered' ? 'busy' : this.#isBlocked(key) ? 'blocked' : 'go')
    return waitMs
  }

  #dequeue(key: string, queue: AttemptQueue, lane: string, turn: AttemptTurn): void {
    const count = turn === 'go' ? Math.max(this.#concurrencyMax(key) - queue.checking, 0) : queue.waiting.length
    const called = queue.waiting.splice(0, count)
    const left = (this.#waiting.get(lane) ?? 0) - called.length
    if (left > 0) this.#waiting.set(lane, left)
    else this.#waiting.delete(lane)
    if (turn === 'go') queue.checking += called.length
    for (const next of called) next(turn)
    if (queue.checking === 0 && queue.waiting.length === 0) this.#queues.delete(`${lane} ${key}`)
  }

  /** How many attempts can fail without exceeding the limit. */
  #concurrencyMax(key: string): number {
    const { attemptsMax } = this.#settings
    return attemptsMax === 0 ? Number.POSITIVE_INFINITY : Math.max(attemptsMax - (this.#records.get(key)?.failures ?? 0), 1)
  }

  #isBlocked(key: string): boolean {
    const record = this.#records.get(key)
    return record !== undefined && record.blockedUntilMs > this.#clock.monotonic()
  }

  #failed(key: string): number {
    const { attemptsMax, backoffMaxMs } = this.#settings
    if (attemptsMax === 0) return 0
    const nowMs = this.#clock.monotonic()
    const before = this.#records.get(key)
    const isForgiven = before !== undefined && nowMs > before.blockedUntilMs + RESET_FACTOR * backoffMaxMs
    const failures = before === undefined || isForgiven ? 1 : before.failures + 1
    const over = failures - attemptsMax
    const waitMs = over < 0 ? 0 : backoffMs({ initialMs: BACKOFF_FIRST_MS, maxMs: backoffMaxMs }, over)
    this.#records.delete(key)
    if (this.#records.size >= PAIRS_MAX) this.#records.delete(this.#records.keys().next().value as string)
    this.#records.set(key, { failures, blockedUntilMs: nowMs + waitMs })
    return waitMs
  }
}

/** An address has no space in it. */
const keyOf = (address: string, userName: string): string => `${address} ${userName}`
