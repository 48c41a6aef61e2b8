// SPDX-License-Identifier: Apache-2.0
// The stored form of a subscription.
import type { Subscription } from '#contract/record/session'
import type { LogSet } from '#messaging'

/** Subscriptions per commit and event-loop turn. One packet may have 100,000 (D-577). */
export const COMMIT_FILTERS_MAX = 2_048

/** Omits the positions of in-memory logs, which do not survive until the session resumes. */
export const storedForm = (durableLogs: LogSet, subscription: Subscription): Subscription => ({
  ...subscription,
  since: subscription.since.filter(({ log }) => durableLogs.has(log)),
})
