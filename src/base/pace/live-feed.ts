// SPDX-License-Identifier: Apache-2.0
// Values as they come, for one reader that may be slower: it gets them in order, and learns how many it has missed.

export interface LiveFeedOptions<T, S> {
  /** Values that may wait. */
  readonly sizeMax: number
  /** What the reader gets of a value; called when it is read. */
  readonly show: (value: T) => S
  /** What it gets in place of so many values that came when too many were waiting. */
  readonly showLost: (count: number) => S
  /** The reader has left, or has got the last value. */
  readonly closed: () => void
}

export class LiveFeed<T, S> implements AsyncIterableIterator<S> {
  readonly #options: LiveFeedOptions<T, S>
  readonly #waiting: ({ readonly value: T } | { readonly lost: number })[] = []
  #lost = 0
  #wake: (() => void) | undefined
  /** No more values come. */
  #isOver = false
  #isClosed = false

  constructor(options: LiveFeedOptions<T, S>) {
    this.#options = options
  }

  push(value: T): void {
    if (this.#isOver) return
    // Once values are lost, half of the room must be free again: the reader would else see as many gaps as values.
    const room = this.#lost === 0 ? this.#options.sizeMax : this.#options.sizeMax >> 1
    if (this.#waiting.length >= room) {
      this.#lost++
      return
    }
    this.#tellLost()
    this.#waiting.push({ value })
    this.#wake?.()
  }

  /** What waits is still read, nothing more comes. */
  end(): void {
    this.#isOver = true
    this.#wake?.()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async next(): Promise<IteratorResult<S>> {
    while (this.#waiting.length === 0 && this.#lost === 0 && !this.#isOver) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      this.#wake = undefined
    }
    if (this.#waiting.length === 0) this.#tellLost()
    const first = this.#waiting.shift()
    if (first === undefined) return this.return()
    return { done: false, value: 'lost' in first ? this.#options.showLost(first.lost) : this.#options.show(first.value) }
  }

  async return(): Promise<IteratorReturnResult<undefined>> {
    this.#waiting.length = 0
    this.#lost = 0
    this.end()
    if (!this.#isClosed) {
      this.#isClosed = true
      this.#options.closed()
    }
    return { done: true, value: undefined }
  }

  #tellLost(): void {
    if (this.#lost === 0) return
    this.#waiting.push({ lost: this.#lost })
    this.#lost = 0
  }
}
