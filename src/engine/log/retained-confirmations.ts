// SPDX-License-Identifier: Apache-2.0
// A new subscription must know that all earlier retained messages have reached the metadata, which only the log's leader can confirm.
// A replica sees which batches contain retained messages, so it queries the leader once for all subscriptions, and again only after
// another such batch. A subscription to one topic needs no query unless such a batch names that topic.
import type { Position } from '#contract/client/engine-client'
import { topicHash } from './topic/topic-hash.ts'

/** Resolves with false when no leader has answered in time. */
export type LeaderQuery = (position: Position) => Promise<boolean>

/** Beyond this many topics, the next subscription queries the leader. */
const TOPICS_MAX = 1024

export class RetainedConfirmations {
  /** No record from here to the end of the replica is retained. */
  #retainedEnd: Position = 0
  /** All retained messages before this position are in the metadata. */
  #confirmed: Position = 0
  /** The topics of the unconfirmed records from `#topicsFrom` on, by hash. */
  #topics: Set<number> | undefined
  #topicsFrom: Position = 0
  #inFlight: { readonly position: Position; readonly answered: Promise<void> } | undefined

  /** Records before `end` may be retained. With `topics`, those that no earlier call has covered have one of these topics. */
  markUnconfirmed(end: Position, topics?: readonly string[]): void {
    if (end <= this.#retainedEnd) return
    if (this.#retainedEnd <= this.#confirmed) this.#topics = undefined
    this.#retainedEnd = end
    if (topics === undefined || topics.length + (this.#topics?.size ?? 0) > TOPICS_MAX) {
      this.#topics = undefined
      this.#topicsFrom = end
      return
    }
    this.#topics ??= new Set()
    for (const topic of topics) this.#topics.add(topicHash(topic))
  }

  /** Whether a record from `position` on may be a retained message that is not in the metadata yet. */
  isUnconfirmedFrom(position: Position): boolean {
    return this.#retainedEnd > Math.max(position, this.#confirmed)
  }

  /** The position up to which the retained messages before `end` are known to be in the metadata. */
  confirmedUpTo(end: Position): Position {
    return this.#retainedEnd <= this.#confirmed ? end : Math.min(this.#confirmed, end)
  }

  confirm(position: Position): void {
    this.#confirmed = Math.max(this.#confirmed, position)
  }

  /**
   * Resolves when the retained messages before `position`, or those of `topic`, are confirmed, or the query has failed. `end` is this
   * replica's log end.
   */
  async until(position: Position, end: Position, query: LeaderQuery, topic?: string): Promise<void> {
    const isNamed = topic === undefined || this.#topics?.has(topicHash(topic)) === true
    const wanted = position > end ? position : Math.min(position, isNamed ? this.#retainedEnd : this.#topicsFrom)
    if (wanted <= this.#confirmed) return
    if (this.#inFlight === undefined || this.#inFlight.position < wanted)
      this.#inFlight = { position: wanted, answered: this.#query(wanted, query) }
    await this.#inFlight.answered
  }

  async #query(position: Position, query: LeaderQuery): Promise<void> {
    try {
      if (await query(position)) this.confirm(position)
    } finally {
      if (this.#inFlight?.position === position) this.#inFlight = undefined
    }
  }
}
