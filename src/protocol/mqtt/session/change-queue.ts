// SPDX-License-Identifier: Apache-2.0
// Changes of a session's subscriptions, one after the other, in the order in which the client asked for them.

/** SUBSCRIBE and UNSUBSCRIBE packets that may wait for those before them. */
const CHANGES_MAX = 1_000
const NO_CHANGE = Promise.resolve()

interface Failing {
  failed(error: unknown): void
}

export class ChangeQueue {
  readonly #session: Failing
  #waiting = 0
  #last: Promise<void> = NO_CHANGE
  #closed = false

  constructor(session: Failing) {
    this.#session = session
  }

  /** False when too many wait. */
  add(change: () => Promise<void>): boolean {
    if (this.#waiting >= CHANGES_MAX) return false
    this.#waiting++
    this.#last = this.#last.then(() => this.#run(change))
    return true
  }

  get isEmpty(): boolean {
    return this.#waiting === 0
  }

  /** Resolves when none waits. */
  async settled(): Promise<void> {
    while (this.#waiting > 0) await this.#last
  }

  /** Changes that have not begun are dropped. */
  close(): void {
    this.#closed = true
  }

  async #run(change: () => Promise<void>): Promise<void> {
    try {
      if (!this.#closed) await change()
    } catch (error) {
      this.#session.failed(error)
    } finally {
      this.#waiting--
    }
  }
}
