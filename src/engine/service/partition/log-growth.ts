// SPDX-License-Identifier: Apache-2.0
// Notifies one watcher when a stored log grows or is removed, to wake the readers waiting at its end.
import { assert } from '#base/assert'
import type { LogId } from '#contract/client/engine-client'

export class LogGrowth {
  #grown: ((log: LogId) => void) | undefined

  watch(grown: (log: LogId) => void): void {
    assert(this.#grown === undefined, 'log growth has one watcher')
    this.#grown = grown
  }

  notify(log: LogId): void {
    this.#grown?.(log)
  }
}
