// SPDX-License-Identifier: Apache-2.0
// How much of a SUBSCRIBE is looked at, and how many subscriptions a node can carry.
import { REASON, type SubscribePacket } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'
import { type NamedRequest, nameRequest } from './subscription-name.ts'

/** What packets ask for, in order. What comes after the filters that one packet may have is refused without a look at it. */
export function* requestsOf(session: SessionCore, packets: readonly SubscribePacket[]): Generator<NamedRequest> {
  const { config, metrics } = session.context
  const { subscribeFiltersMax } = config
  for (const { filters, identifier } of packets) {
    if (filters.length > subscribeFiltersMax) metrics.limits.subscribe_filters.add(1)
    for (const [at, request] of filters.entries()) {
      yield at < subscribeFiltersMax
        ? nameRequest(session, request, identifier)
        : { request, exclusive: false, identifier, refusal: REASON.quotaExceeded }
    }
  }
}

/** What a subscription costs at most, with a filter of usual length. */
const SUBSCRIPTION_BYTES = 2_048

/** Whether the node takes no further subscription. */
export function isNodeFull({ context, access }: SessionCore): boolean {
  const { table, shares, config, metrics, heapRoom, refusals } = context
  const isFull = table.size + shares.memberCount >= config.subscriptionsTotalMax
  if (!isFull && heapRoom.take(SUBSCRIPTION_BYTES)) return false
  metrics.limits[isFull ? 'subscriptions_total' : 'heap'].add(1)
  const reason = isFull
    ? 'the node has as many as it may have (mqtt.subscriptions_total_max)'
    : 'the heap has no room for it (--max-old-space-size)'
  refusals.refused(access.principal, `a subscription is refused: ${reason}`)
  return true
}
