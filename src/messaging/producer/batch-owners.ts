// SPDX-License-Identifier: Apache-2.0
// The publishers awaiting the outcome of one batch, run-length encoded by owner and consecutive tags. One entry per message would be
// more than half of all garbage, and the frequent collections would promote batches to the old generation (D-156).
import type { AppendOutcome } from '#contract/client/engine-client'

/** Receives publish outcomes. One object serves all messages of a connection. */
export interface PublishOwner {
  /** Reports the outcome for `tag`. Outcomes are ordered within a log, but not across logs. */
  published(tag: number, outcome: AppendOutcome): void
  /** The connection's session epoch, if another node can take the session over. */
  readonly publishEpoch?: number
}

/** Messages of one owner with consecutive tags. */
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

  /** Number of messages. */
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

  /** Notifies the owners in publish order. */
  notify(outcome: AppendOutcome): void {
    for (let run = this.#first; run !== undefined; run = run.next)
      for (let at = 0; at < run.count; at++) run.owner.published(run.firstTag + at, outcome)
  }
}
