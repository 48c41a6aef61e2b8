// SPDX-License-Identifier: Apache-2.0
// A bounded queue with one async reader. On overflow it drops values and reports how many were lost.

export interface LiveFeedOptions<T, S> {
  /** Queue capacity. */
  readonly sizeMax: number
  /** Maps a value when it is read. */
  readonly show: (value: T) => S
  /** Creates the marker that replaces `count` dropped values. */
  readonly showLost: (count: number) => S
  /** Called once, when the reader stops or reaches the end. */
  readonly closed: () => void
}

export class LiveFeed<T, S> implements AsyncIterableIterator<S> {
  readonly #options: LiveFeedOptions<T, S>
  readonly #waiting: ({ readonly value: T } | { readonly lost: number })[] = []
  #lost = 0
  #wake: (() => void) | undefined
  #isOver = false
  #isClosed = false

  constructor(options: LiveFeedOptions<T, S>) {
    this.#options = options
  }

  push(value: T): void {
    if (this.#isOver) return
    // After an overflow, wait until the queue is half empty. Otherwise gaps and values would alternate.
    const room = this.#lost === 0 ? this.#options.sizeMax : this.#options.sizeMax >> 1
    if (this.#waiting.length >= room) {
      this.#lost++
      return
    }
    this.#tellLost()
    this.#waiting.push({ value })
    this.#wake?.()
  }

  /** Stops accepting values. Queued ones can still be read. */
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
