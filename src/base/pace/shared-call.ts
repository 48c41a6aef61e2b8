// SPDX-License-Identifier: Apache-2.0
// One call for many who need the same fresh answer, such as how far the leader of a group has committed. However many ask, one call is under way and one waits.

export class SharedCall<T> {
  readonly #call: () => Promise<T>
  /** Resolves when the call before the next one has ended, well or not. */
  #ended: Promise<unknown> = Promise.resolve()
  /** Has not begun. */
  #next: Promise<T> | undefined

  constructor(call: () => Promise<T>) {
    this.#call = call
  }

  /** The outcome of a call that begins after this has returned. */
  join(): Promise<T> {
    if (this.#next === undefined) {
      this.#next = this.#callAfter(this.#ended)
      this.#ended = this.#next.catch(() => undefined)
    }
    return this.#next
  }

  async #callAfter(ended: Promise<unknown>): Promise<T> {
    await ended
    // Those whom the last call has set going may ask again at once.
    await undefined
    this.#next = undefined
    return await this.#call()
  }
}
