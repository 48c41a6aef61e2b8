// SPDX-License-Identifier: Apache-2.0
// A consumer group as it is stored, and the names that derive from it.
import type { LogId } from '#contract/client/engine-client'
import type { RangeQueueId } from '#contract/client/range-queue-client'
import type { Topic } from '../topic.ts'

export const groupAclName = (group: string): string => `$rocketmq/group/${group}`

export const INVISIBLE_MS_MAX = 12 * 3_600_000

export interface GroupSettings {
  /** Deliveries of a message before it becomes a dead letter. */
  readonly attemptsMax: number
  /** The first and the longest backoff after a push consumer has failed to process a message. */
  readonly retryDelayMs: number
  readonly retryDelayMsMax: number
  /** How long a connected push consumer may hold a message. */
  readonly consumeTimeoutMs: number
}

export interface Group extends GroupSettings {
  /** Every topic in whose logs the group may have a queue. */
  readonly topics: readonly Topic[]
}

/** A group's use of one topic. */
export interface Subscription {
  readonly group: string
  readonly topic: Topic
}

export const NEW_GROUP: Group = Object.freeze({
  attemptsMax: 17,
  retryDelayMs: 1000,
  retryDelayMsMax: 2 * 3_600_000,
  consumeTimeoutMs: 15 * 60_000,
  topics: [],
})

export const RETRY_MULTIPLIER = 2

export const retryDelayAfter = (attempt: number, { retryDelayMs, retryDelayMsMax }: GroupSettings): number =>
  Math.min(retryDelayMs * RETRY_MULTIPLIER ** (attempt - 1), retryDelayMsMax)

/** The name includes the filter, because a queue keeps its filter while that of a name can change. */
export const queueOf = ({ group, topic }: Subscription, log: LogId): RangeQueueId => ({
  log,
  name: `rocketmq/${group}/${topic.name}/${topic.filter}`,
})
