// SPDX-License-Identifier: Apache-2.0
// The range queue in which a log keeps the progress of a share group.
import type { LogId } from '#contract/client/engine-client'
import type { RangeQueueId } from '#contract/client/range-queue-client'

/** The name includes the topic because views share their logs. */
export const queueIn = (log: LogId, topicId: string, groupId: string): RangeQueueId => ({ log, name: topicId + groupId })
