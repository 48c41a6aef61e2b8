// SPDX-License-Identifier: Apache-2.0
// Notifies one watcher when a stored log grows or is removed, to wake the readers waiting at its end.
import { assert } from '#base/assert'
import type { LogId } from '#contract/client/engine-client'
import type { CommitListener } from '../../log/stripe-machine.ts'

export class LogGrowth {
  #grown: ((log: LogId) => void) | undefined

  watch(grown: (log: LogId) => void): void {
    assert(this.#grown === undefined, 'log growth has one watcher')
    this.#grown = grown
  }

  notify(log: LogId): void {
    this.#grown?.(log)
  }

  /** A commit listener that calls the feed and the partition registry before the watcher. */
  after(feed: Required<CommitListener>, registry: CommitListener): CommitListener {
    return {
      onCommitted: (log, batch) => {
        feed.onCommitted(log, batch)
        registry.onCommitted(log, batch)
        this.notify(log)
      },
      onSkipped: (log, from) => {
        feed.onSkipped(log, from)
        this.notify(log)
      },
    }
  }
}
