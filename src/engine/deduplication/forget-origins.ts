// SPDX-License-Identifier: Apache-2.0
// Drops a deleted rule's or link's origin marks from one log, on its leader.
import { isCount } from '#base/text/json-shape'
import type { LogQueries, LogQuery } from '../catalogue/log-queries.ts'
import { encodeForgetOrigins } from '../log/state/origin-table.ts'
import type { Stripe } from '../log/stripe.ts'

/** The query resolves with whether the log had any. */
export const defineForgetOrigins = (queries: LogQueries): LogQuery<[publisher: number], boolean> =>
  queries.define('forgetOrigins', [isCount], forgetAt, 'toLeader')

async function forgetAt(stripe: Stripe, publisher: number): Promise<boolean> {
  const isKnown = stripe.machine.tables.origins.marks.byPublisher.has(publisher)
  if (isKnown) await stripe.executeAsLeader(encodeForgetOrigins(publisher))
  return isKnown
}
