// SPDX-License-Identifier: Apache-2.0
// Coordinates snapshot installation with reads and maintenance, so that neither mixes a log's old state with its new one.
import { Mutex } from '../maintenance/mutex.ts'

export class Replacement {
  /** Resolves when the installation in progress ends; undefined when there is none. */
  inProgress: Promise<void> | undefined
  /** Incremented whenever the state is replaced. Anything read under an earlier count is stale. */
  count = 0
  readonly #mutex = new Mutex()

  /** Runs maintenance that changes the store: one task at a time, and none during an installation. */
  runExclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#mutex.run(work)
  }

  /** Blocks readers until `work` is done. A failure is fatal to the process. */
  async replace(work: () => Promise<void>): Promise<void> {
    let done: () => void = () => {}
    this.inProgress = new Promise((resolve) => {
      done = resolve
    })
    this.count++
    await this.#mutex.run(work)
    this.inProgress = undefined
    done()
  }

  /** Runs a read, and retries it if the state was replaced meanwhile. */
  async read<Result>(work: () => Promise<Result>): Promise<Result> {
    for (;;) {
      if (this.inProgress !== undefined) await this.inProgress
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
