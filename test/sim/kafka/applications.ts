// SPDX-License-Identifier: Apache-2.0
// The Kafka and RocketMQ applications of a run. The manual has them restarted after a restore, so their clients then stop for good, like
// a killed process, and their work begins again with new ones.
import type { RestorePoint } from '../operation/operation.ts'
import type { ClientContext } from './kafka-client.ts'

export class Applications<Context extends ClientContext> {
  readonly #unfinished = new Set<(restored: RestorePoint) => void>()
  #context: Context

  constructor(context: Context) {
    this.#context = this.#incarnationOf(context)
  }

  /** For new clients. It lasts until the next restart. */
  get context(): Context {
    return this.#context
  }

  /** Calls `work` now and after each restart, until one call has settled. */
  run(work: (restored?: RestorePoint) => Promise<unknown>): Promise<void> {
    return new Promise((resolve, reject) => {
      const begin = (restored?: RestorePoint): void => {
        work(restored).then(() => {
          this.#unfinished.delete(begin)
          resolve()
        }, reject)
      }
      this.#unfinished.add(begin)
      begin()
    })
  }

  restart(restored: RestorePoint): void {
    this.#context = this.#incarnationOf(this.#context)
    for (const begin of this.#unfinished) begin(restored)
  }

  #incarnationOf(previous: Context): Context {
    const context: Context = { ...previous, isKilled: () => this.#context !== context }
    return context
  }
}
