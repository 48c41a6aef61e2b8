// SPDX-License-Identifier: Apache-2.0
// Iteration helpers that yield to the event loop.
import type { Clock } from '../port/clock.ts'
import { sleep } from './sleep.ts'

/** A soft limit: a single item may take longer. */
const TURN_MS_MAX = 5
/** Items between clock checks. */
const ITEMS = 8

/** Calls `work` for each item in order. May yield between items, so state can change. */
export async function inTurns<T>(clock: Clock, items: Iterable<T>, work: (item: T) => void): Promise<void> {
  let endsMs = clock.monotonic() + TURN_MS_MAX
  let left = ITEMS
  for (const item of items) {
    work(item)
    if (--left > 0) continue
    left = ITEMS
    if (clock.monotonic() < endsMs) continue
    await sleep(clock, 0)
    endsMs = clock.monotonic() + TURN_MS_MAX
  }
}

/** `inTurns` that collects results. */
export async function mapInTurns<T, Result>(clock: Clock, items: Iterable<T>, map: (item: T) => Result): Promise<Result[]> {
  const results: Result[] = []
  await inTurns(clock, items, (item) => void results.push(map(item)))
  return results
}

/** Step interval and total duration limit of `spread`. */
const STEP_MS = 10
const SPREAD_MS_MAX = 5_000
const ITEMS_OF_STEP = 10

/**
 * Calls `work` for 1,000 items per second, or faster if needed to finish in five seconds. Avoids a thundering herd, as when clients
 * are redirected to other nodes.
 */
export async function spread<T>(clock: Clock, items: readonly T[], work: (item: T) => void): Promise<void> {
  const atOnce = Math.max(ITEMS_OF_STEP, Math.ceil((items.length * STEP_MS) / SPREAD_MS_MAX))
  for (let from = 0; from < items.length; from += atOnce) {
    if (from > 0) await sleep(clock, STEP_MS)
    for (const item of items.slice(from, from + atOnce)) work(item)
  }
}
