// SPDX-License-Identifier: Apache-2.0
// Admin routes for bans.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseIpNetwork } from '#base/ip-network'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { widening } from '#contract/http/preview'
import { type ApiRoute, EXPIRY_PARAM, firstOf, LIMIT_QUERY, listOf, RequestProblem, TIME, tenantRoute } from '#contract/http/route'
import { BAN_KINDS, type Ban } from '../security/ban-list.ts'
import type { ManagedSecurity } from '../security/managed-security.ts'
import type { Security } from '../security/security.ts'

const KIND = z.enum(BAN_KINDS)
const VALUE = z.string().min(1).max(1024)
const BAN = z
  .object({
    kind: KIND,
    value: z.string(),
    reason: z.string(),
    by: z.string().describe('Who made it.'),
    createdAt: TIME,
    until: TIME.optional().describe('Missing for no end.'),
  })
  .meta({ id: 'Ban' })

const NEW_BAN = z.strictObject({
  kind: KIND,
  value: VALUE.describe('Client id, user name, address, or network in CIDR notation.'),
  reason: z.string().max(1024).default(''),
  until: EXPIRY_PARAM.optional().describe('Omit for a permanent ban.'),
})

export function banRoutes(managed: ManagedSecurity, security: Pick<Security, 'unmatchableUser'>, clock: Clock): readonly ApiRoute[] {
  const common = { tag: 'Bans' } as const
  return [
    tenantRoute(
      { ...common, method: 'get', path: '/bans', summary: 'List bans', role: 'viewer', query: z.object(LIMIT_QUERY), reply: listOf(BAN) },
      async ({ query: { limit } }) => {
        const inForce = [...managed.bans.entries.values()].filter((ban) => ban.untilMs === 0 || ban.untilMs > clock.realtime())
        return firstOf(inForce, limit, shownOf)
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'post',
        path: '/bans',
        summary: 'Ban clients, and disconnect those that are connected',
        role: 'operator',
        body: NEW_BAN,
        reply: BAN,
        risk: 'access',
        preview: async ({ body: { kind, value, ...ban } }) => {
          const until = ban.until?.(clock.realtime())
          checkValue(security, kind, value)
          const before = managed.bans.entries.get(nameOf(kind, value))?.untilMs
          const isShorter = before !== undefined && until !== undefined && (before === 0 || before > until)
          return isShorter ? widening(`the existing ban of '${value}' ends sooner, at ${formatRfc3339(until)}`) : []
        },
      },
      async ({ body: { kind, value, reason, until }, caller }) => {
        checkValue(security, kind, value)
        const ban: Ban = {
          kind,
          value,
          reason,
          by: caller.name,
          createdMs: Math.floor(clock.realtime()),
          untilMs: until?.(clock.realtime()) ?? 0,
        }
        await managed.bans.put(nameOf(kind, value), ban)
        await managed.applyEverywhere()
        return shownOf(ban)
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'delete',
        path: '/bans/{kind}/{value}',
        allowsNul: true,
        summary: 'End a ban',
        role: 'operator',
        params: z.object({ kind: KIND, value: VALUE }),
        failures: [ERROR_CODES.notFound],
        risk: 'access',
        preview: async ({ params: { kind, value } }) => {
          if (!managed.bans.entries.has(nameOf(kind, value))) throw noSuchBan()
          return widening(`'${value}' is no longer banned`)
        },
      },
      async ({ params: { kind, value } }) => {
        if (!(await managed.bans.remove(nameOf(kind, value)))) throw noSuchBan()
        await managed.applyEverywhere()
      },
    ),
  ]
}

function checkValue(security: Pick<Security, 'unmatchableUser'>, kind: Ban['kind'], value: string): void {
  if (kind === 'address' && parseIpNetwork(value) === undefined)
    throw new RequestProblem([{ field: 'body.value', message: 'expected an address or network: 192.0.2.1, 192.0.2.0/24, 2001:db8::/32' }])
  const problem = kind === 'username' ? security.unmatchableUser(value) : undefined
  if (problem !== undefined) throw new RequestProblem([{ field: 'body.value', message: problem }])
}

const noSuchBan = (): PlatformError => new PlatformError(ERROR_CODES.notFound, 'there is no such ban')

const nameOf = (kind: Ban['kind'], value: string): string => `${kind}/${value}`

const shownOf = ({ kind, value, reason, by, createdMs, untilMs }: Ban) => ({
  kind,
  value,
  reason,
  by,
  createdAt: formatRfc3339(createdMs),
  ...(untilMs !== 0 && { until: formatRfc3339(untilMs) }),
})
