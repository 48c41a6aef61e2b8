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
  readonly #queue: ({ readonly value: T } | { readonly lost: number })[] = []
  #lost = 0
  #wake: (() => void) | undefined
  #isEnded = false
  #isClosed = false

  constructor(options: LiveFeedOptions<T, S>) {
    this.#options = options
  }

  push(value: T): void {
    if (this.#isEnded) return
    // After an overflow, wait until the queue is half empty. Otherwise gaps and values would alternate.
    const capacity = this.#lost === 0 ? this.#options.sizeMax : this.#options.sizeMax >> 1
    if (this.#queue.length >= capacity) {
      this.#lost++
      return
    }
    this.#enqueueGap()
    this.#queue.push({ value })
    this.#wake?.()
  }

  /** Stops accepting values. Queued ones can still be read. */
  end(): void {
    this.#isEnded = true
    this.#wake?.()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async next(): Promise<IteratorResult<S>> {
    while (this.#queue.length === 0 && this.#lost === 0 && !this.#isEnded) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      this.#wake = undefined
    }
    if (this.#queue.length === 0) this.#enqueueGap()
    const first = this.#queue.shift()
    if (first === undefined) return this.return()
    return { done: false, value: 'lost' in first ? this.#options.showLost(first.lost) : this.#options.show(first.value) }
  }

  async return(): Promise<IteratorReturnResult<undefined>> {
    this.#queue.length = 0
    this.#lost = 0
    this.end()
    if (!this.#isClosed) {
      this.#isClosed = true
      this.#options.closed()
    }
    return { done: true, value: undefined }
  }

  #enqueueGap(): void {
    if (this.#lost === 0) return
    this.#queue.push({ lost: this.#lost })
    this.#lost = 0
  }
}
