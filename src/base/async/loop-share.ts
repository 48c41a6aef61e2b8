// SPDX-License-Identifier: Apache-2.0
// A time budget per event-loop turn for one kind of work. Callers that exceed it continue in later turns, in FIFO order.
import type { Clock } from '../port/clock.ts'

/** Small, because several kinds of work each have a budget and trigger further work. */
const SHARE_MS = 3
/** Callers admitted without yielding. Their work runs in microtasks, so the clock does not reflect it yet. */
const BURST_MAX = 8
/** Items that `each` processes between budget checks. */
const STEP_ITEMS = 256

export class LoopShare {
  readonly #clock: Clock
  readonly #shareMs: number
  #waiting: (() => void)[] = []
  /** Index of the first waiter not yet admitted. */
  #next = 0
  /** When this turn's budget ends; undefined until first use in the turn. */
  #untilMs: number | undefined
  /** Callers admitted since the last yield. */
  #burst = 0
  #isServing = false

  constructor(clock: Clock, shareMs = SHARE_MS) {
    this.#clock = clock
    this.#shareMs = shareMs
  }

  /** Number of waiters. */
  get size(): number {
    return this.#waiting.length - this.#next
  }

  /** Returns undefined if the caller may proceed now, otherwise a promise to await. */
  enter(): Promise<void> | undefined {
    if (this.#untilMs === undefined) {
      this.#untilMs = this.#clock.monotonic() + this.#shareMs
      this.#clock.endOfTurn(this.#endOfTurn)
    }
    const hasTime = this.#clock.monotonic() <= this.#untilMs
    if (hasTime && this.size === 0 && this.#burst < BURST_MAX) {
      this.#burst++
      return undefined
    }
    const turn = new Promise<void>((resolve) => this.#waiting.push(resolve))
    if (hasTime) void this.#serve()
    return turn
  }

  /** Does `work` at once, or when its turn comes. */
  run(work: () => void): void {
    const turn = this.enter()
    if (turn === undefined) work()
    else void turn.then(work)
  }

  /** Calls `work` for each item in order, starting synchronously. May yield between items, so state can change. */
  async each<T>(items: Iterable<T>, work: (item: T) => void): Promise<void> {
    let count = 0
    for (const item of items) {
      if (count > 0 && count % STEP_ITEMS === 0) await this.enter()
      count++
      work(item)
    }
  }

  readonly #endOfTurn = (): void => {
    this.#burst = 0
    if (this.size === 0) {
      this.#untilMs = undefined
      return
    }
    this.#untilMs = this.#clock.monotonic() + this.#shareMs
    void this.#serve()
    this.#clock.endOfTurn(this.#endOfTurn)
  }

  /** Admits waiters while budget remains, and always at least one. Yields after each, so that its work is charged. */
  async #serve(): Promise<void> {
    if (this.#isServing) return
    this.#isServing = true
    await undefined
    do {
      this.#waiting[this.#next++]?.()
      await undefined
    } while (this.size > 0 && this.#clock.monotonic() <= (this.#untilMs ?? 0))
    this.#isServing = false
    this.#burst = 0
    if (this.size === 0) {
      this.#waiting = []
      this.#next = 0
    } else if (this.#next >= COMPACT_THRESHOLD) {
      this.#waiting = this.#waiting.slice(this.#next)
      this.#next = 0
    }
  }
}

/** Admitted entries that may accumulate before the queue is compacted. */
const COMPACT_THRESHOLD = 1024
