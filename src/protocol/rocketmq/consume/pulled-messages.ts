// SPDX-License-Identifier: Apache-2.0
// The result of a pull, which a later poll of the same consumer may deliver.
import type { Position } from '#contract/client/engine-client'
import type { LeasedRange, Pull, RangeQueueId } from '#contract/client/range-queue-client'
import type { Pulled } from '#messaging'
import type { Subscription } from '../group/group.ts'
import type { StoredRecord } from '../message.ts'

/** One of the queues that a poll pulls from: a log of the topic, or of the group's retry topic. */
export interface Source extends RangeQueueId {
  readonly key: string
  readonly subscription: Subscription
}

export interface PulledMessages extends Pulled {
  readonly queue: Source
  readonly pull: Pull
  readonly leaseMs: number
  /** Each range is one message. */
  readonly ranges: readonly LeasedRange[]
  /** Not yet filtered by the permissions of the poll that delivers them. */
  readonly records: ReadonlyMap<Position, StoredRecord>
}
