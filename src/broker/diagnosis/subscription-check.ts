// SPDX-License-Identifier: Apache-2.0
// Decides whether a client's subscriptions get a topic, with the calls that SUBSCRIBE and delivery make, and names what denies them.
import { matches } from '#base/topic-filter'
import type { Subscription } from '#contract/record/session'
import { isShared } from '#messaging'
import { type Access, innerFilter } from '../security/access.ts'
import { decideAccess, describeDecider } from '../security/access-decision.ts'
import { type ManagedSecurity, ruleNamesOf } from '../security/managed-security.ts'
import type { Security } from '../security/security.ts'
import type { Denial, SubscriptionRequest } from './delivery-facts.ts'

export interface SubscriptionCheckDeps {
  readonly security: Pick<Security, 'policy' | 'accessOf'>
  readonly managed: Pick<ManagedSecurity, 'stored'>
}

type Login = Pick<Access, 'principal' | 'account' | 'admission'>

/** The subscriptions that share one copy of a message, which is checked at their highest QoS [MQTT-3.3.4-2]. */
const isMerged = ({ filter, replay }: SubscriptionRequest): boolean => replay !== true && !isShared(filter)

const admits = (access: Access, { filter, qos, exclusive, replay }: SubscriptionRequest): boolean =>
  access.admitSubscription(filter, qos, exclusive, replay)

function receives(access: Access, request: SubscriptionRequest, topic: string, others: readonly Subscription[]): boolean {
  const { filter } = request
  if (!admits(access, request)) return false
  if (!matches(innerFilter(filter), topic)) return true
  const merged = isMerged(request) ? others.filter((other) => isMerged(other) && admits(access, other)) : []
  return access.mayReceive(topic, Math.max(request.qos, ...merged.map(({ qos }) => qos)), isShared(filter) ? filter : undefined)
}

/** Undefined if `request` gets the messages of `topic`. `others` are the client's subscriptions that match the topic. */
export function denialOf(
  { security, managed }: SubscriptionCheckDeps,
  { principal, account, admission }: Login,
  request: SubscriptionRequest,
  topic: string,
  others: readonly Subscription[] = [],
): Denial | undefined {
  // Admitting a subscription changes an Access, so the connection's own is not used.
  const access = security.accessOf(principal, account, admission)
  if (receives(access, request, topic, others)) return undefined
  const isAdmitted = admits(access, request)
  const { allows, decider } = decideAccess(security.policy, principal, (_, reduced) => receives(reduced, request, topic, others))
  if (allows) return { isAdmitted, by: "its authentication source or the application's authorizer" }
  if (decider.kind === 'fixed' && request.replay === true) return { isAdmitted, by: 'security.allow_replay' }
  const name = isAdmitted ? topic : innerFilter(request.filter)
  const reason = decider.kind === 'permissions' ? access.grants?.explainSubscribe(name, request.qos) : undefined
  return { isAdmitted, by: describeDecider(decider, principal, ruleNamesOf(managed.stored)), reason }
}
