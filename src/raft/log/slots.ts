// SPDX-License-Identifier: Apache-2.0
// Lets a bounded number of pieces of work run at a time; the others wait in their order.

export class Slots {
  #free: number
  #waiting: (() => void)[] = []
  #next = 0

  constructor(count: number) {
    this.#free = count
  }

  /** `work` must not wait for other work of these slots. */
  async run<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await work()
    } finally {
      this.#handOn()
    }
  }

  #handOn(): void {
    const resolve = this.#waiting[this.#next]
    if (resolve === undefined) {
      this.#free++
      return
    }
    if (2 * ++this.#next >= this.#waiting.length) {
      this.#waiting = this.#waiting.slice(this.#next)
      this.#next = 0
    }
    resolve()
  }
}
