// SPDX-License-Identifier: Apache-2.0
// The stored subscriptions that a change of access denies, and whose backlogs are therefore at stake.
import { LoopShare } from '#base/async/loop-share'
import { isSame } from '#base/config/same-value'
import type { RuleRow } from '#base/config/security-table'
import type { Clock } from '#base/port/clock'
import type { Effect } from '#contract/change/effect'
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import { canSuspend } from '#contract/record/backlog-start'
import { type SessionKey, type Subscription, TENANT } from '#contract/record/session'
import { AccessPolicy } from './access-policy.ts'
import { changedPlaces, haveOtherDefaults } from './rule-effects.ts'
import type { SecuritySettings } from './security-settings.ts'
import type { TenantClaims } from './tenant-claims.ts'

const PAGE = 200
const SESSIONS_MAX = 5_000

export const UNCHECKED_SESSIONS: Effect = {
  kind: 'backlog-loss',
  message: 'not all persistent sessions were checked; a subscription that is denied now gets its backlog only if it is allowed again',
}

/** Each broker keeps its own, so they are not in the scan. */
export const UNCHECKED_MEMORY_SESSIONS: Effect = {
  kind: 'backlog-loss',
  message: 'memory sessions were not checked; a subscription of theirs that is denied now ends with its backlog when its client connects',
}

export interface SubscriptionScanDeps {
  readonly clock: Clock
  readonly claims: TenantClaims
  readonly meta: Pick<MetaClient, 'subscribers'>
}

/** Whether the change could deny any subscription. */
export function mayDenySubscriptions(before: SecuritySettings, after: SecuritySettings): boolean {
  const { removed, added } = changedPlaces(before.acl, after.acl)
  const is = (permission: RuleRow['permission'], rule: RuleRow | undefined): boolean =>
    rule?.permission === permission && rule.action !== 'publish'
  const superusersOf = ({ users }: SecuritySettings) => users.flatMap(({ userName, superuser }) => (superuser ? userName : []))
  return (
    removed.some((place) => is('allow', before.acl[place])) ||
    added.some((place) => is('deny', after.acl[place])) ||
    haveOtherDefaults(before, after) ||
    before.deniedSubscribe !== after.deniedSubscribe ||
    (before.overridingCount ?? 0) > (after.overridingCount ?? 0) ||
    // A request either adds Kafka ACLs or deletes them.
    (before.bindings?.length ?? 0) !== (after.bindings?.length ?? 0) ||
    !isSame(before.permissions ?? [], after.permissions ?? []) ||
    !isSame(superusersOf(before), superusersOf(after))
  )
}

export async function subscriptionEffects(
  deps: SubscriptionScanDeps,
  before: SecuritySettings,
  after: SecuritySettings,
): Promise<readonly Effect[]> {
  const { clock, claims, meta } = deps
  const was = await AccessPolicy.inTurns(clock, withoutConnectionConditions(before), claims)
  const is = await AccessPolicy.inTurns(clock, withoutConnectionConditions(after, before), claims)
  const share = new LoopShare(clock)
  const losses: Record<'suspended' | 'ended', string[]> = { suspended: [], ended: [] }
  let last: SessionKey = { tenant: TENANT, clientId: '' }
  for (let count = 0; count < SESSIONS_MAX; count += PAGE) {
    const page = (await meta.subscribers(last, PAGE)).filter(({ session }) => session.tenant === TENANT)
    await share.each(page, (stored) => {
      const denied = deniedSubscriptions(stored, was, is)
      const ended = denied.find((one) => !canSuspend(stored.session, one))
      const shown = ended ?? denied[0]
      if (shown !== undefined)
        losses[ended ? 'ended' : 'suspended'].push(`the subscription of '${stored.session.clientId}' to '${shown.filter}'`)
    })
    const next = page.at(-1)?.session
    if (next === undefined) return describeLosses(losses)
    last = next
  }
  return [...describeLosses(losses), UNCHECKED_SESSIONS]
}

function deniedSubscriptions({ session, subscriptions }: StoredSession, was: AccessPolicy, is: AccessPolicy): readonly Subscription[] {
  const principal = { clientId: session.clientId, userName: session.user?.userName, address: '' }
  const [before, after] = [was.accessOf(principal), is.accessOf(principal)]
  return subscriptions.filter(
    ({ filter, qos, exclusive, replay }) =>
      before.admitSubscription(filter, qos, exclusive, replay) &&
      (!after.admitSubscription(filter, qos, exclusive, replay) ||
        (before.maySubscribe(filter, qos, exclusive) && !after.maySubscribe(filter, qos, exclusive))),
  )
}

/**
 * A stored session has no address, listener or groups. Rules on those are taken to apply to it if they allow, and, after the change, if
 * they are new and deny.
 */
function withoutConnectionConditions(settings: SecuritySettings, before?: SecuritySettings): SecuritySettings {
  const added = new Set(before && changedPlaces(before.acl, settings.acl).added)
  const acl = settings.acl.map((rule, place) => {
    const { ip, listeners, groups, ...rest } = rule
    const applies = rule.permission === 'allow' || added.has(place)
    return applies && (ip ?? listeners ?? groups) !== undefined ? rest : rule
  })
  return { ...settings, acl }
}

function describeLosses({ suspended, ended }: Record<'suspended' | 'ended', readonly string[]>): readonly Effect[] {
  const subjectOf = ([first, ...others]: readonly string[]): string =>
    `${first}${others.length === 0 ? '' : `, like those of ${others.length} more persistent sessions,`} is denied`
  const kind = 'backlog-loss' as const
  return [
    ...(suspended.length > 0 ? [{ kind, message: `${subjectOf(suspended)}; it gets its backlog only if it is allowed again` }] : []),
    ...(ended.length > 0 ? [{ kind, message: `${subjectOf(ended)}; it ends with its backlog when its client next connects` }] : []),
  ]
}
