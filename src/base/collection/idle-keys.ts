// SPDX-License-Identifier: Apache-2.0
// Evicts the entries of a cache that are no longer used, so that its size follows the working set instead of growing to its limit.
import type { Clock } from '../port/clock.ts'

/** An unused entry stays at least this long, and about twice as long at most while its cache is in use. */
export const CACHE_IDLE_MS = 120_000

export class IdleKeys<Key> {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #evict: (key: Key) => void
  /** Used since the last sweep. */
  #active = new Set<Key>()
  #idle = new Set<Key>()
  #sweptMs: number

  constructor(clock: Pick<Clock, 'monotonic'>, evict: (key: Key) => void) {
    this.#clock = clock
    this.#evict = evict
    this.#sweptMs = clock.monotonic()
  }

  /** Call when an entry is added or read. May evict others. */
  touch(key: Key): void {
    this.#idle.delete(key)
    this.#active.add(key)
    const nowMs = this.#clock.monotonic()
    if (nowMs - this.#sweptMs < CACHE_IDLE_MS) return
    for (const idle of this.#idle) this.#evict(idle)
    this.#idle = this.#active
    this.#active = new Set()
    this.#sweptMs = nowMs
  }

  /** Call when the cache drops an entry for another reason. */
  forget(key: Key): void {
    this.#active.delete(key)
    this.#idle.delete(key)
  }
}
