// SPDX-License-Identifier: Apache-2.0
// A FIFO shared/exclusive lock on the connection. Exclusive use attributes a disconnect to one write.

interface Waiting {
  readonly isAlone: boolean
  readonly begin: () => void
}

export class Turns {
  #underWay = 0
  #isAlone = false
  readonly #waiting: Waiting[] = []

  async take<T>(isAlone: boolean, work: () => Promise<T>): Promise<T> {
    await new Promise<void>((begin) => {
      this.#waiting.push({ isAlone, begin })
      this.#review()
    })
    try {
      return await work()
    } finally {
      this.#underWay--
      this.#isAlone = false
      this.#review()
    }
  }

  #review(): void {
    for (;;) {
      const [next] = this.#waiting
      if (next === undefined || this.#isAlone || (next.isAlone && this.#underWay > 0)) return
      this.#waiting.shift()
      this.#underWay++
      this.#isAlone = next.isAlone
      next.begin()
    }
  }
}
