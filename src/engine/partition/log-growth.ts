// SPDX-License-Identifier: Apache-2.0
// Notifies watchers when a stored log grows or is removed, to wake the readers waiting at its end.
import type { LogId } from '#contract/client/engine-client'

export class LogGrowth {
  readonly #watchers: ((log: LogId) => void)[] = []
  readonly #waiters = new Set<() => void>()

  watch(grown: (log: LogId) => void): void {
    this.#watchers.push(grown)
  }

  /** Calls `grown` once, when any log next grows. */
  once(grown: () => void): void {
    this.#waiters.add(grown)
  }

  notify(log: LogId): void {
    for (const grown of this.#watchers) grown(log)
    if (this.#waiters.size === 0) return
    const waiters = [...this.#waiters]
    this.#waiters.clear()
    for (const grown of waiters) grown()
  }
}
