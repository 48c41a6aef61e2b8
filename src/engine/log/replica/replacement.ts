// SPDX-License-Identifier: Apache-2.0
// A replica that lacks too much is given the whole state of its log. Whoever reads or changes what is stored must not mix the old with the new.
import { Exclusive } from '../care/exclusive.ts'

export class Replacement {
  /** Resolves when the new state is there; undefined when none is on its way. */
  underWay: Promise<void> | undefined
  /** Grows with each. What was read, or found out, under another count is of no account. */
  count = 0
  readonly #care = new Exclusive()

  /** Runs work that changes what is stored beside applying: one piece at a time, and none while the log is replaced. */
  care<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#care.run(work)
  }

  /** Readers wait until `work` is done. When it fails the process ends. */
  async replace(work: () => Promise<void>): Promise<void> {
    let done: () => void = () => {}
    this.underWay = new Promise((resolve) => {
      done = resolve
    })
    this.count++
    await this.#care.run(work)
    this.underWay = undefined
    done()
  }

  /** Repeats a read that a replacement has come in the way of. */
  async read<Result>(work: () => Promise<Result>): Promise<Result> {
    for (;;) {
      if (this.underWay !== undefined) await this.underWay
      const { count } = this
      try {
        const result = await work()
        if (this.count === count) return result
      } catch (error) {
        if (this.count === count) throw error
      }
    }
  }
}
