// SPDX-License-Identifier: Apache-2.0
// A topic of one replica of a log.
import type { Position } from '#contract/client/engine-client'

export interface Topic {
  /** Local to the replica, and never reused: a topic that is created again gets a new id. */
  readonly id: number
  readonly name: string
}

export interface TopicRow extends Topic {
  /** An upper bound on the position of the topic's last stored record, accurate to its batch or chunk. */
  readonly last: Position
}
