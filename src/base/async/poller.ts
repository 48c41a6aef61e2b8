// SPDX-License-Identifier: Apache-2.0
// Runs periodic checks on one timer per interval. The ticks are multiples of the interval, so different intervals share wake-ups of the
// event loop too, and a check that finds nothing to do allocates nothing (D-3120).
import { must } from '../assert.ts'
import type { Clock, Timer } from '../port/clock.ts'

interface Check extends Timer {
  readonly fire: () => void
  readonly isDue: () => boolean
}

interface Ticker {
  timer: Timer
  readonly checks: Set<Check>
}

export const always = (): boolean => true

/**
 * Fires once, at the first tick at which `isDue` holds. The first tick is at most `intervalMs` away, and may be much closer. `isDue`
 * must be cheap and free of side effects.
 */
export function poll(clock: Pick<Clock, 'after' | 'poller'>, intervalMs: number, fire: () => void, isDue = always): Timer {
  if (clock.poller !== undefined) return clock.poller.poll(intervalMs, fire, isDue)
  const tick = (): void => {
    if (isDue()) fire()
    else timer = clock.after(intervalMs, tick)
  }
  let timer = clock.after(intervalMs, tick)
  return { cancel: () => timer.cancel() }
}

export class Poller {
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>
  readonly #offsetMs: number
  readonly #tickers = new Map<number, Ticker>()

  /** Pollers with different offsets tick at different times. */
  constructor(clock: Pick<Clock, 'after' | 'monotonic'>, offsetMs = 0) {
    this.#clock = clock
    this.#offsetMs = offsetMs
  }

  poll(intervalMs: number, fire: () => void, isDue: () => boolean): Timer {
    const ticker = this.#tickers.get(intervalMs) ?? { timer: this.#arm(intervalMs), checks: new Set() }
    const cancel = (): void => {
      if (!ticker.checks.delete(check) || ticker.checks.size > 0) return
      ticker.timer.cancel()
      this.#tickers.delete(intervalMs)
    }
    const check = { fire, isDue, cancel }
    ticker.checks.add(check)
    this.#tickers.set(intervalMs, ticker)
    return check
  }

  #arm(intervalMs: number): Timer {
    const elapsedMs = (this.#clock.monotonic() + this.#offsetMs) % intervalMs
    return this.#clock.after(intervalMs - Math.floor(elapsedMs), () => this.#tick(intervalMs))
  }

  /** A check that is added during a tick waits for the next one. */
  #tick(intervalMs: number): void {
    const ticker = must(this.#tickers.get(intervalMs), 'a timer ends with its ticker')
    ticker.timer = this.#arm(intervalMs)
    for (const check of [...ticker.checks]) {
      if (!check.isDue() || !ticker.checks.has(check)) continue
      check.cancel()
      check.fire()
    }
  }
}
