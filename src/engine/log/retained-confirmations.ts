// SPDX-License-Identifier: Apache-2.0
// A new subscription must know that all earlier retained messages have reached the metadata, which only the log's leader can confirm.
// A replica sees which batches contain retained messages, so it queries the leader once for all subscriptions, and again only after
// another such batch (D-468).
import type { Position } from '#contract/client/engine-client'

/** Resolves with false when no leader has answered in time. */
export type AskLeader = (position: Position) => Promise<boolean>

export class RetainedConfirmations {
  /** No record from here to the end of the replica is retained. */
  #retainedEnd: Position = 0
  /** All retained messages before this position are in the metadata. */
  #confirmed: Position = 0
  #asking: { readonly position: Position; readonly answered: Promise<void> } | undefined

  /** Records before `end` may be retained. */
  suspect(end: Position): void {
    this.#retainedEnd = Math.max(this.#retainedEnd, end)
  }

  confirm(position: Position): void {
    this.#confirmed = Math.max(this.#confirmed, position)
  }

  /** Resolves when the retained messages before `position` are confirmed, or the query has failed. `end` is this replica's log end. */
  async until(position: Position, end: Position, ask: AskLeader): Promise<void> {
    const wanted = position > end ? position : Math.min(position, this.#retainedEnd)
    if (wanted <= this.#confirmed) return
    if (this.#asking === undefined || this.#asking.position < wanted) this.#asking = { position: wanted, answered: this.#ask(wanted, ask) }
    await this.#asking.answered
  }

  async #ask(position: Position, ask: AskLeader): Promise<void> {
    try {
      if (await ask(position)) this.confirm(position)
    } finally {
      if (this.#asking?.position === position) this.#asking = undefined
    }
  }
}
