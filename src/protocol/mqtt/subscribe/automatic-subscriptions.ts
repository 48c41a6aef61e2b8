// SPDX-License-Identifier: Apache-2.0
// Adds the configured automatic subscriptions at CONNECT. They behave like a SUBSCRIBE, but without rewrite rules or SUBACK.

import { isFailure, REASON } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'
import { parseFilterName } from '../topic/filter-name.ts'
import { type Prepared, prepareSubscriptions } from './subscribe.ts'

/** Returns undefined if there are none. Refused ones, for example by the ACL, are skipped. */
export async function prepareAutomatic(session: SessionCore): Promise<Prepared | undefined> {
  const { context, access } = session
  const wanted = context.autoSubscriber.subscriptions(access.principal)
  if (wanted.length === 0) return undefined
  const requests = wanted.map((request) => {
    const { prefix, filter, exclusive } = parseFilterName(request.filter)
    return { request: { ...request, filter: exclusive ? filter : prefix + filter }, exclusive, identifier: 0, refusal: REASON.success }
  })
  const prepared = await prepareSubscriptions(session, requests)
  const refused = prepared.reasonCodes.filter(isFailure).length
  if (refused > 0) context.logger.log('debug', 'automatic subscriptions were refused', { client: session.clientId, refused })
  return prepared
}
