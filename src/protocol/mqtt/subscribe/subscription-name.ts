// SPDX-License-Identifier: Apache-2.0
// Resolves a requested filter to the effective one: applies rewrite rules and strips '$exclusive/'.

import { REASON, type SubscriptionRequest } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'
import { hasPrefix, parseFilterName } from '../topic/filter-name.ts'

export interface ResolvedRequest {
  readonly request: SubscriptionRequest
  /** No other session may have the filter exclusively. */
  readonly exclusive: boolean
  /** The subscription identifier of its packet; 0 for none. */
  readonly identifier: number
  /** REASON.success, or the reason for refusing the request. */
  readonly refusal: number
}

/** Returns undefined if the result is not a valid filter. */
export function resolveFilter(
  { context, access }: SessionCore,
  name: string,
): { readonly filter: string; readonly exclusive: boolean } | undefined {
  const { prefix, filter, exclusive } = parseFilterName(name)
  if (exclusive && (filter === '' || hasPrefix(filter))) return undefined
  const rewritten = context.rewriter.filter(filter, access.principal)
  if (rewritten === undefined) return undefined
  return { filter: exclusive ? rewritten : prefix + rewritten, exclusive }
}

export function resolveRequest(session: SessionCore, request: SubscriptionRequest, identifier: number): ResolvedRequest {
  const named = resolveFilter(session, request.filter)
  if (named === undefined || (named.exclusive && !session.context.config.exclusiveAvailable)) {
    return { request, exclusive: false, identifier, refusal: REASON.topicFilterInvalid }
  }
  return { request: { ...request, filter: named.filter }, exclusive: named.exclusive, identifier, refusal: REASON.success }
}
