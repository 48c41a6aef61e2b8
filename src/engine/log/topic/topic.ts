// SPDX-License-Identifier: Apache-2.0
// The in-memory state of one topic. There can be millions, so every field counts.
import type { Position } from '#contract/client/engine-client'

/** The `savedLast` of a topic that is not in the store yet. */
export const NEVER_SAVED = -1

/** One topic. Mutable, owned by its dictionary. */
export class Topic {
  readonly id: number
  readonly name: string
  /** An upper bound on the position of the topic's last record, accurate to its batch or chunk. */
  last: Position
  /** The stored value of `last`. */
  savedLast: Position
  newer: Topic | undefined
  older: Topic | undefined

  constructor(id: number, name: string, last: Position, savedLast: Position) {
    this.id = id
    this.name = name
    this.last = last
    this.savedLast = savedLast
  }

  get isSaved(): boolean {
    return this.savedLast !== NEVER_SAVED
  }
}
