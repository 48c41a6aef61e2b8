// SPDX-License-Identifier: Apache-2.0
// The archived records that have expired, or whose topic was deleted. Readers skip them until the eraser has removed them.
import { ageOf } from '#base/clock-correction'
import { expiryTime } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { type ArchiveContext, expiresByAge } from '../archive-context.ts'

const ALL = Number.POSITIVE_INFINITY

/** The archive whose `max_age` applies to a packed record of a topic that has left it. Undefined if the record stays as long as its pack. */
export const limitingArchive = (context: ArchiveContext, packedIn: string | undefined, appendTimeMs: number): string | undefined =>
  appendTimeMs < context.wholePacksBeforeMs() ? undefined : packedIn

/** An `Exclusion`, as of the time of the call. Pass `packedIn` if all records are from packs of that archive. */
export function hiddenIn(
  context: ArchiveContext,
  { archive, log }: StripeMachine,
  packedIn?: string,
): (records: Pick<RecordBatch, 'topics' | 'appendTimeMs'>) => readonly Position[] | undefined {
  const plan = context.plan(log)
  const nowMs = expiryTime(context.clock)
  const expires = expiresByAge(context, log)
  return ({ topics, appendTimeMs }) => {
    const ageMs = ageOf(context.clock, nowMs, appendTimeMs)
    const mayBeOld = expires && ageMs > plan.shortestAgeMs
    if (!mayBeOld && archive.hidden.size === 0) return undefined
    const limiting = limitingArchive(context, packedIn, appendTimeMs)
    const before = topics.map((topic) => (mayBeOld && ageMs > plan.maxAgeMs(topic, limiting) ? ALL : (archive.hidden.get(topic) ?? 0)))
    return before.some((position) => position > 0) ? before : undefined
  }
}
