// SPDX-License-Identifier: Apache-2.0
// Serves bans. A change is answered once it applies to the clients of all brokers.
import { parseIpNetwork } from '#base/ip-network'
import type { Clock } from '#base/port/clock'
import { formatRfc3339, parseRfc3339 } from '#base/text/rfc3339'
import type { Effect } from '#contract/change/effect'
import { widening } from '#contract/http/preview'
import { type ApiRoute, firstOf, invalidField, typedTime } from '#contract/http/route'
import { BANS } from '#contract/resource/bans'
import { type Row, tableStore } from '#contract/resource/binding'
import { resourceRoutes } from '#contract/resource/resource-routes'
import type { Ban } from '../security/ban-list.ts'
import type { ManagedSecurity } from '../security/managed-security.ts'
import type { Security } from '../security/security.ts'

const nameOf = ({ kind, value }: Pick<Ban, 'kind' | 'value'>): string => `${kind}/${value}`

const itemOf = ([, { kind, value, reason, untilMs }]: Row<Ban>) => ({
  kind,
  value,
  reason,
  ...(untilMs !== 0 && { until: formatRfc3339(untilMs) }),
})

const show = (row: Row<Ban>) => ({ ...itemOf(row), by: row[1].by, createdAt: formatRfc3339(row[1].createdMs) })

export function banRoutes(managed: ManagedSecurity, security: Pick<Security, 'unmatchableUser'>, clock: Clock): readonly ApiRoute[] {
  const store = tableStore(managed.bans, nameOf)
  const hasExpired = ({ until }: { readonly until?: string | undefined }): boolean =>
    (parseRfc3339(until ?? '') ?? Number.POSITIVE_INFINITY) <= clock.realtime()
  return resourceRoutes(BANS, {
    ...store,
    itemOf,
    show,
    hasExpired,
    list: ({ limit }) =>
      firstOf(
        [...store.all()].filter((row) => !hasExpired(itemOf(row))),
        limit,
        show,
      ),
    check: ({ until = 'never', ...ban }) => {
      if (ban.kind === 'address' && parseIpNetwork(ban.value) === undefined)
        throw invalidField('body.value', 'expected an address or network: 192.0.2.1, 192.0.2.0/24, 2001:db8::/32')
      const untilMs = typedTime(until)?.(clock.realtime())
      return untilMs === undefined ? ban : { ...ban, until: formatRfc3339(untilMs) }
    },
    plan: ({ until, ...fields }, current, { caller }) => {
      if (hasExpired({ until })) throw invalidField('body.until', 'expected a time in the future')
      const problem = fields.kind === 'username' ? security.unmatchableUser(fields.value) : undefined
      if (problem !== undefined) throw invalidField('body.value', problem)
      const untilMs = parseRfc3339(until ?? '') ?? 0
      const before = current?.[1]
      const isUnchanged = before?.untilMs === untilMs && before.reason === fields.reason
      const ban = isUnchanged ? before : { ...fields, by: caller.name, createdMs: Math.floor(clock.realtime()), untilMs }
      return { effects: () => effectsOf(ban, before), commit: store.writing(nameOf(ban), ban) }
    },
    planDeletion: ([name, { value }]) => ({
      effects: () => widening(`'${value}' is no longer banned`),
      commit: store.writing(name, undefined),
    }),
    afterWrite: () => managed.applyEverywhere(),
  })
}

function effectsOf({ value, untilMs }: Ban, before: Ban | undefined): readonly Effect[] {
  const isShorter = before !== undefined && untilMs !== 0 && (before.untilMs === 0 || before.untilMs > untilMs)
  const padded: Effect = { kind: 'notice', message: `'${value}' begins or ends with white space, so '${value.trim()}' is not banned` }
  return [
    ...(isShorter ? widening(`the existing ban of '${value}' ends sooner, at ${formatRfc3339(untilMs)}`) : []),
    ...(value === value.trim() ? [] : [padded]),
  ]
}
