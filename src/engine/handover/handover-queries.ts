// SPDX-License-Identifier: Apache-2.0
// What a handover asks of the logs. No query changes what a log accepts, so an abandoned handover leaves nothing to undo.

import { arrayOf, isCount, isString, tupleOf } from '#base/text/json-shape'
import { hasWildcard } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { LogQueries } from '../catalogue/log-queries.ts'
import { FilterSet } from '../log/read/filter-set.ts'
import type { Stripe } from '../log/stripe.ts'
import { requireLeading, settleRetained } from '../split/handover.ts'
import { findTopic, listTopics } from '../topic/replica-topics.ts'

/** The scan is part of the pause. A log with more topics counts as having moved ones. */
const SCANNED_TOPICS_MAX = 5_000

export type SequenceKey = readonly [publisher: number, sequence: number, epoch: number]
export type MarkKey = readonly [publisher: number, origin: number, position: number, index: number]

export interface KnownRecords {
  /** For each sequence, whether the log has it or a newer connection of its publisher. */
  readonly sequences: readonly boolean[]
  /** For each mark, whether the log has it, and the position from which it has no mark of that origin. */
  readonly marks: readonly (readonly [isKnown: boolean, end: number])[]
}

/** `catchUp` resolves when the local replica has everything committed before the call. */
export const defineHandoverQueries = (queries: LogQueries, catchUp: (log: LogId) => Promise<void>) => ({
  seal: queries.define('sealTopics', [arrayOf(tupleOf(isCount, isCount))], seal, 'toLeader'),
  holdsTopics: queries.define('holdsTopics', [arrayOf(isString)], holdsTopics, 'toLeader'),
  trimExpired: queries.define('trimExpired', [isCount], trimExpired, 'toLeader'),
  findKnown: queries.define(
    'findKnownRecords',
    [arrayOf(tupleOf(isCount, isCount, isCount)), arrayOf(tupleOf(isCount, isCount, isCount, isCount))],
    async (stripe, sequences: readonly SequenceKey[], marks: readonly MarkKey[]) => {
      await catchUp(stripe.machine.log)
      return findKnown(stripe, sequences, marks)
    },
  ),
})

export type HandoverQueries = ReturnType<typeof defineHandoverQueries>

/** The live nodes have paused, and the fences stop the others. Committing the retained mark proves that this replica still leads. */
async function seal(stripe: Stripe, fences: readonly (readonly [node: number, boot: number])[]): Promise<Position> {
  requireLeading(stripe)
  await stripe.fence(fences.map(([node, boot]) => ({ node, boot })))
  await settleRetained(stripe, stripe.machine.end)
  return stripe.machine.end
}

/** Errs towards true. A topic that is only in an archive has left the dictionary. */
async function holdsTopics(stripe: Stripe, filters: readonly string[]): Promise<boolean> {
  requireLeading(stripe)
  if (stripe.machine.archive.series.some(({ selection }) => selection.mayMatch(new FilterSet(filters)))) return true
  for (const filter of filters) {
    const page = hasWildcard(filter) ? await listTopics(stripe, filter, 0, SCANNED_TOPICS_MAX, 1) : undefined
    if (page === undefined ? (await findTopic(stripe, filter)) !== undefined : page.topics.length > 0 || page.hasMore) return true
  }
  return false
}

/** Never deletes a record that this replica can still read. */
async function trimExpired(stripe: Stripe, position: Position): Promise<boolean> {
  requireLeading(stripe)
  const { oldest, tables } = stripe.machine
  if (oldest < position) return false
  if (tables.trim.position < position) await stripe.trim(position)
  return true
}

function findKnown({ machine: { tables, end } }: Stripe, sequences: readonly SequenceKey[], marks: readonly MarkKey[]): KnownRecords {
  return {
    sequences: sequences.map(
      ([publisher, sequence, epoch]) =>
        (tables.sequences.position(publisher, sequence) ?? end) < end || tables.sequences.isStaleEpoch(publisher, epoch),
    ),
    marks: marks.map(([publisher, origin, position, index]) => {
      const set = tables.origins.marks.byPublisher.get(publisher)?.get(origin)
      return [set?.has({ position, index }) === true, set?.end ?? 0]
    }),
  }
}
