// SPDX-License-Identifier: Apache-2.0
// The ids of the lanes in which dead letters wait. They are stored. A queue or stream that does not take letters has the lane of its uid.
import { type Origin, type QueueId, UNROUTABLE } from '#contract/client/queue-client'
import type { Queue } from '../topology/model.ts'
import type { Target } from './destination.ts'

const UID_END = 2 ** 48

/** For all targets that are not queues, such as delayed exchanges. They do not deduplicate, so their letters need no order. */
export const DESTINATIONS_LANE = UID_END

export const laneOf = (target: Target): number => (target.kind === 'queue' ? target.uid : DESTINATIONS_LANE)

/** For letters that exceed the queue's whole length limit, and so would block its lane for ever. */
export const oversizedLaneOf = ({ uid }: Queue): number => UID_END + uid

export const isOversizedLane = (lane: number): boolean => lane > UID_END

/** 0 if the lane belongs to no queue. */
export const uidOfLane = (lane: number): number => lane % UID_END

/** A memory queue numbers its letters anew in each home, so each has origins of its own. Targets would otherwise drop them as repeats. */
export const originIn = ({ log, uid, home }: QueueId, origin: Origin): Origin =>
  home === undefined ? origin : { ...origin, id: origin.id - uid + ((uid + log) % UID_END) }

export const WAIT_CAUSES = ['forwarding', 'unroutable', 'target', 'oversized'] as const

/** A letter that is in no lane is being forwarded. */
export function causeOf(lane: number | undefined): (typeof WAIT_CAUSES)[number] {
  if (lane === undefined) return 'forwarding'
  if (lane === UNROUTABLE) return 'unroutable'
  return isOversizedLane(lane) ? 'oversized' : 'target'
}
