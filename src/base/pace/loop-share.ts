// SPDX-License-Identifier: Apache-2.0
// A part of every turn of the loop for one kind of work. Thousands of clients may ask for it at one moment: some are served at once, the others in the turns that follow, in the order in which they came.
import type { Clock } from '../port/clock.ts'

/** The part of a turn. Several kinds of work have one, and what they set going comes on top. */
const SHARE_MS = 3
/** They go on at once, before the time is looked at again: what they do comes in microtasks, also when all of them have waited for the same promise. */
const TOGETHER = 8
/** Of `each`: items between two looks at the time. */
const STEP_ITEMS = 256

export class LoopShare {
  readonly #clock: Clock
  readonly #shareMs: number
  #waiting: (() => void)[] = []
  /** Of `#waiting`: those before it have been served. */
  #next = 0
  /** When the share of this turn is used up; undefined while nothing has been asked for in it. */
  #untilMs: number | undefined
  /** Went on at once since the microtasks of others were last waited for. */
  #together = 0
  #isServing = false

  constructor(clock: Clock, shareMs = SHARE_MS) {
    this.#clock = clock
    this.#shareMs = shareMs
  }

  /** How many wait. */
  get size(): number {
    return this.#waiting.length - this.#next
  }

  /** Undefined when the caller may go on at once. Otherwise it waits for the promise. */
  enter(): Promise<void> | undefined {
    if (this.#untilMs === undefined) {
      this.#untilMs = this.#clock.monotonic() + this.#shareMs
      this.#clock.endOfTurn(this.#endOfTurn)
    }
    const hasTime = this.#clock.monotonic() <= this.#untilMs
    if (hasTime && this.size === 0 && this.#together < TOGETHER) {
      this.#together++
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

  /** Calls `work` for each item, in order: for the first ones before it returns, for the others when their turn comes. What `work` reads may change between two items. */
  async each<T>(items: Iterable<T>, work: (item: T) => void): Promise<void> {
    let count = 0
    for (const item of items) {
      if (count > 0 && count % STEP_ITEMS === 0) await this.enter()
      count++
      work(item)
    }
  }

  readonly #endOfTurn = (): void => {
    this.#together = 0
    if (this.size === 0) {
      this.#untilMs = undefined
      return
    }
    this.#untilMs = this.#clock.monotonic() + this.#shareMs
    void this.#serve()
    this.#clock.endOfTurn(this.#endOfTurn)
  }

  /** Lets in one after the other while there is time, and one in any case: a share may be 0. Who was let in goes on before the time is looked at. */
  async #serve(): Promise<void> {
    if (this.#isServing) return
    this.#isServing = true
    await undefined
    do {
      this.#waiting[this.#next++]?.()
      await undefined
    } while (this.size > 0 && this.#clock.monotonic() <= (this.#untilMs ?? 0))
    this.#isServing = false
    this.#together = 0
    if (this.size === 0) {
      this.#waiting = []
      this.#next = 0
    } else if (this.#next >= CLOSE_UP_COUNT) {
      this.#waiting = this.#waiting.slice(this.#next)
      this.#next = 0
    }
  }
}

/** Places of those who were served that are kept at most. */
const CLOSE_UP_COUNT = 1024
