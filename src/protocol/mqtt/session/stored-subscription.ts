// SPDX-License-Identifier: Apache-2.0
// A subscription as meta keeps it.
import type { Subscription } from '#contract/record/session'
import type { LogSet } from '#messaging'

/** Subscriptions that are committed together, and begin or end in one turn of the loop. A packet may have a hundred thousand (D-577). */
export const COMMIT_FILTERS_MAX = 2_048

/** Without the logs that will not be there when the session is taken up again. */
export const storedForm = (durableLogs: LogSet, subscription: Subscription): Subscription => ({
  ...subscription,
  since: subscription.since.filter(({ log }) => durableLogs.has(log)),
})
