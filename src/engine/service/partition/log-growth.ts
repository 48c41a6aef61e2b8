// SPDX-License-Identifier: Apache-2.0
// Tells one follower of each stored log that has got records, or was removed: readers that wait at the end of a log go on then.
import { assert } from '#base/assert'
import type { LogId } from '#contract/client/engine-client'
import type { CommitListener } from '../../log/stripe-machine.ts'

export class LogGrowth {
  #grown: ((log: LogId) => void) | undefined

  follow(grown: (log: LogId) => void): void {
    assert(this.#grown === undefined, 'the growth of logs has one follower')
    this.#grown = grown
  }

  tell(log: LogId): void {
    this.#grown?.(log)
  }

  /** A listener for stored logs that tells the feed and the care of partitions, and then the follower. */
  after(feed: Required<CommitListener>, care: CommitListener): CommitListener {
    return {
      onCommitted: (log, batch) => {
        feed.onCommitted(log, batch)
        care.onCommitted(log, batch)
        this.tell(log)
      },
      onSkipped: (log, from) => {
        feed.onSkipped(log, from)
        this.tell(log)
      },
    }
  }
}
