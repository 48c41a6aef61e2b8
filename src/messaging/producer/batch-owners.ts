// SPDX-License-Identifier: Apache-2.0
// Who waits for the messages of one batch. The messages of a chunk have one owner and tags that follow each other, and take one place together: with a place for
// each, these lists would be more than half of all garbage, and V8 would collect so often that batches grow old (D-156).
import type { AppendOutcome } from '#contract/client/engine-client'

/** Who waits for messages to be stored. One object for all messages of a connection. */
export interface PublishOwner {
  /** The message that was published under `tag` has this outcome. In the order of publishing for each log, not across logs. */
  published(tag: number, outcome: AppendOutcome): void
  /** Of the connection, where its session may go on at another node before this one is done. */
  readonly publishEpoch?: number
}

/** Messages of one owner whose tags follow each other. */
class Run {
  readonly owner: PublishOwner
  readonly firstTag: number
  count = 1
  next: Run | undefined

  constructor(owner: PublishOwner, firstTag: number) {
    this.owner = owner
    this.firstTag = firstTag
  }
}

export class BatchOwners {
  #first: Run | undefined
  #last: Run | undefined
  #count = 0

  /** Of messages. */
  get count(): number {
    return this.#count
  }

  add(owner: PublishOwner, tag: number): void {
    const last = this.#last
    this.#count++
    if (last !== undefined && last.owner === owner && last.firstTag + last.count === tag) {
      last.count++
      return
    }
    this.#last = new Run(owner, tag)
    if (last === undefined) this.#first = this.#last
    else last.next = this.#last
  }

  /** In the order in which the messages were added. */
  tell(outcome: AppendOutcome): void {
    for (let run = this.#first; run !== undefined; run = run.next)
      for (let at = 0; at < run.count; at++) run.owner.published(run.firstTag + at, outcome)
  }
}
