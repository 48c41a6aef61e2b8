// SPDX-License-Identifier: Apache-2.0
// Coalesces requests for a fresh result, such as a leader's commit index. At most one call is in flight and one is queued.

export class CoalescedCall<T> {
  readonly #call: () => Promise<T>
  /** Resolves when the latest scheduled call has settled. */
  #ended: Promise<unknown> = Promise.resolve()
  /** The queued call, which has not started. */
  #next: Promise<T> | undefined

  constructor(call: () => Promise<T>) {
    this.#call = call
  }

  /** Resolves with the result of a call that starts after this method returns. */
  join(): Promise<T> {
    if (this.#next === undefined) {
      this.#next = this.#callAfter(this.#ended)
      this.#ended = this.#next.catch(() => undefined)
    }
    return this.#next
  }

  async #callAfter(ended: Promise<unknown>): Promise<T> {
    await ended
    // Let callers resumed by the previous result join this call.
    await undefined
    this.#next = undefined
    return await this.#call()
  }
}
