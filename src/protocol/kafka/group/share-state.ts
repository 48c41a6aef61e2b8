// SPDX-License-Identifier: Apache-2.0
// What the coordinator and operators need of a share group's state, which the logs of its partitions store.
import type { RangeProgress, RangeState } from '#contract/client/range-queue-client'
import type { TopicPartition } from '../fetch/partition-ends.ts'

/** Methods reject with a retriable code if a log is unavailable, and with quotaExceeded if it has too many groups. */
export interface ShareState {
  /** Possibly stale. Undefined if the group has no state in the partition. */
  progressOf(groupId: string, partition: TopicPartition): Promise<RangeProgress | undefined>
  /** Like `progressOf`, for one offset. */
  stateOf(groupId: string, partition: TopicPartition, offset: number): Promise<RangeState | undefined>
  /** Also forgets locks and delivery counts. */
  reset(groupId: string, partition: TopicPartition, start: number): Promise<void>
  remove(groupId: string, topicIds: readonly string[]): Promise<void>
  /** For views that are no longer configured, and whose logs are therefore unknown. */
  removeFromViews(groupId: string, viewIds: readonly string[]): Promise<void>
}
