// SPDX-License-Identifier: Apache-2.0
// Schedules the reads of retained messages on a node. Only a few pages are in memory at once, and clients take turns, so one with
// thousands of filters cannot starve the others.

/** While the messages of one page are sent, the next one is read. */
const PAGES_MAX = 2

export class FeedScheduler {
  #reading = 0
  /** Waiting reads in FIFO order per client. Clients are served round-robin. */
  readonly #waiting = new Map<object, (() => void)[]>()

  /** Resolves when the caller may read a page for `owner`. It must call `leave` when the page is sent. */
  enter(owner: object): Promise<void> {
    if (this.#reading < PAGES_MAX) {
      this.#reading++
      return Promise.resolve()
    }
    return new Promise((resolve) => {
      const others = this.#waiting.get(owner)
      if (others === undefined) this.#waiting.set(owner, [resolve])
      else others.push(resolve)
    })
  }

  /** Ends a turn: it passes to the next owner. */
  leave(): void {
    for (const [owner, feeds] of this.#waiting) {
      const next = feeds.shift()
      this.#waiting.delete(owner)
      if (feeds.length > 0) this.#waiting.set(owner, feeds)
      next?.()
      return
    }
    this.#reading--
  }
}
