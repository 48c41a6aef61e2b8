// SPDX-License-Identifier: Apache-2.0
// A FIFO shared/exclusive lock on the connection. Exclusive use attributes a disconnect to one write.

interface Waiting {
  readonly isExclusive: boolean
  readonly begin: () => void
}

export class ConnectionLock {
  #holders = 0
  #isExclusive = false
  readonly #waiting: Waiting[] = []

  async take<T>(isExclusive: boolean, work: () => Promise<T>): Promise<T> {
    await new Promise<void>((begin) => {
      this.#waiting.push({ isExclusive, begin })
      this.#grant()
    })
    try {
      return await work()
    } finally {
      this.#holders--
      this.#isExclusive = false
      this.#grant()
    }
  }

  #grant(): void {
    for (;;) {
      const [next] = this.#waiting
      if (next === undefined || this.#isExclusive || (next.isExclusive && this.#holders > 0)) return
      this.#waiting.shift()
      this.#holders++
      this.#isExclusive = next.isExclusive
      next.begin()
    }
  }
}
