// SPDX-License-Identifier: Apache-2.0
// Limits on the filters of one SUBSCRIBE and on the subscriptions of a node.
import { countLevels } from '#base/topic-filter'
import { REASON, type SubscribePacket } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import type { SessionCore } from '../session/session-core.ts'
import { type ResolvedRequest, resolveRequest } from './subscription-name.ts'

/** Every level is a node in the subscription tries, so a few thousand very deep filters would fill the heap. */
const LEVEL_BYTES = 512
const ORDINARY_LEVELS = 16
/** Levels beyond the ordinary ones, summed over the filters of one SUBSCRIBE. */
const EXTRA_LEVELS_MAX = 65_536

/** The packets' requests, in order. Those beyond a packet's filter or level limit are refused without further checks. */
export function* requestsOf(session: SessionCore, packets: readonly SubscribePacket[]): Generator<ResolvedRequest> {
  const { config, metrics, refusals } = session.context
  for (const { filters, identifier } of packets) {
    let extraLevels = 0
    let excess: string | undefined
    for (const [at, request] of filters.entries()) {
      if (excess === undefined) {
        extraLevels += Math.max(0, countLevels(request.filter) - ORDINARY_LEVELS)
        excess = excessOf(at >= config.subscribeFiltersMax, extraLevels)
      }
      yield excess === undefined
        ? resolveRequest(session, request, identifier)
        : { request, exclusive: false, identifier, refusal: REASON.quotaExceeded }
    }
    if (excess === undefined) continue
    metrics.limits.subscribe_filters.add(1)
    refusals.refused(session.access.principal, `a subscription is refused: its SUBSCRIBE has ${excess}`)
  }
}

function excessOf(hasTooManyFilters: boolean, extraLevels: number): string | undefined {
  if (hasTooManyFilters) return 'more filters than mqtt.subscribe_filters_max'
  return extraLevels > EXTRA_LEVELS_MAX
    ? `more than ${EXTRA_LEVELS_MAX} levels beyond the first ${ORDINARY_LEVELS} of each filter`
    : undefined
}

/** A count is reused for 1 ms per this many sessions, which bounds the CPU time of counting. */
const SESSIONS_PER_MS = 1_000

/** Counts the subscriptions that exist only in this process, for the tenant's quota. */
export function unstoredSubscriptionsOf({ clock, sessions, memorySessions }: MqttContext): () => number {
  let [connected, validUntilMs] = [0, 0]
  return () => {
    if (clock.monotonic() >= validUntilMs) {
      connected = sessions.countUnstoredSubscriptions()
      validUntilMs = clock.monotonic() + Math.floor(sessions.connected / SESSIONS_PER_MS)
    }
    return connected + memorySessions.held.subscriptionCount
  }
}

/** The reason code for a new subscription under the tenant's quotas. */
export function checkQuotas(session: SessionCore, filter: string, isCountReached: boolean): number {
  if (isCountReached) return refuseForQuota(session, 'subscriptions')
  return isTenantFull(session, filter) ? refuseForQuota(session, 'storedBytes') : REASON.success
}

function refuseForQuota({ context, access }: SessionCore, key: 'subscriptions' | 'storedBytes'): number {
  context.refusals.refused(access.principal, `a subscription is refused: ${context.quota?.refuse(key)}`)
  return REASON.quotaExceeded
}

/** Whether the tenant has no space to store one more subscription of the session. Its row holds the filter twice. */
const isTenantFull = ({ context, clientId, isOnDisk }: SessionCore, filter: string): boolean =>
  isOnDisk && context.quota?.storage.admitsSessionState(2 * (clientId.length + filter.length)) === false

/** Upper bound on the heap per subscription with an ordinary filter. */
const SUBSCRIPTION_BYTES = 2_048

/** Whether the node has reached its subscription or heap limit. Otherwise reserves heap for one more. */
export function isNodeFull({ context, access }: SessionCore, filter: string): boolean {
  const { table, shares, config, metrics, heapBudget, refusals } = context
  const isFull = table.size + shares.memberCount >= config.subscriptionsTotalMax
  if (!isFull && heapBudget.take(Math.max(SUBSCRIPTION_BYTES, filter.length + LEVEL_BYTES * countLevels(filter)))) return false
  metrics.limits[isFull ? 'subscriptions_total' : 'heap'].add(1)
  const reason = isFull
    ? 'the node has as many as it may have (mqtt.subscriptions_total_max)'
    : 'not enough heap memory (--max-old-space-size)'
  refusals.refused(access.principal, `a subscription is refused: ${reason}`)
  return true
}
