// SPDX-License-Identifier: Apache-2.0
// The delivery order of a queue with `highPriorityMin`. The turn follows from the queue's totals, so it needs no stored state.
import type { Position } from '#contract/client/engine-client'
import type { BacklogRow } from '../../log/state/queue-changes.ts'

export const HIGH = 1
export const NORMAL = 0
const HIGH_PER_NORMAL = 2

/** The number of messages that have left a queue's backlogs. */
export function takenOf(enqueued: number, backlogs: readonly Pick<BacklogRow, 'count'>[]): number {
  let taken = enqueued
  for (const { count } of backlogs) taken -= count
  return taken
}

/** Whether the first normal message goes before the first high one. It never overtakes an older one. */
export const isNormalTurn = (taken: number, high: Position, normal: Position): boolean =>
  taken % (HIGH_PER_NORMAL + 1) === HIGH_PER_NORMAL && normal < high
