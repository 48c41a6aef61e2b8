// SPDX-License-Identifier: Apache-2.0
// Promises that wait for a predicate on a group's state. There are few, and all are checked whenever the group makes progress.

interface Watcher {
  readonly isDue: () => boolean
  readonly resolve: () => void
  readonly reject: (reason: Error) => void
}

export class Conditions {
  readonly #onWait: () => void
  #watchers: Watcher[] = []

  /** `onWait` is called when a predicate is not true at once. */
  constructor(onWait: () => void = () => {}) {
    this.#onWait = onWait
  }

  get isEmpty(): boolean {
    return this.#watchers.length === 0
  }

  /** Resolves at the first `check` that finds the predicate true. */
  until(isDue: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#watchers.push({ isDue, resolve, reject })
      this.check()
      if (!this.isEmpty) this.#onWait()
    })
  }

  check(): void {
    if (this.#watchers.length === 0) return
    this.#watchers = this.#watchers.filter((watcher) => {
      if (!watcher.isDue()) return true
      watcher.resolve()
      return false
    })
  }

  /** Rejects all waiters. */
  fail(reason: Error): void {
    const watchers = this.#watchers
    this.#watchers = []
    for (const watcher of watchers) watcher.reject(reason)
  }
}
