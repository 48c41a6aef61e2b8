// SPDX-License-Identifier: Apache-2.0
// The admin route that reads the audit log. No route changes or deletes an entry.

import * as z from 'zod'
import type { Clock } from '#base/port/clock'
import { parseTime } from '#base/text/time-text'
import { AUDIT_APIS } from '#contract/client/audit'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import { type ApiRoute, PAGE_QUERY, pageOf, RequestProblem, route } from '#contract/http/route'
import { tenantOfRequest } from '../admin/tenant-selector.ts'
import { actionSummaries } from './action-summary.ts'
import type { AuditLog } from './audit-log.ts'
import { AUDIT_ENTRY, type AuditEntry } from './entry.ts'

const TIME_FORMS = '2026-01-31T09:30:00Z, 2026-01-31 or now-1h'

const text = (description: string) => z.string().max(1024).optional().describe(description)

const QUERY = z.object({
  ...PAGE_QUERY,
  after: z
    .string()
    .regex(/^[\da-f]{24}$/, 'expected `meta.next` of the previous page')
    .optional()
    .describe('`meta.next` of the previous page. A page may be short or empty and still have one.'),
  from: text(`Only entries at or after this time: ${TIME_FORMS}.`),
  to: text('Only entries before this time.'),
  tenant: text("Only this tenant. A tenant's administrator reads no other."),
  actor: text('Only this operator or user; "key NAME" for an API key.'),
  api: z.enum(AUDIT_APIS).optional().describe('Only requests to this API.'),
  action: text('Only actions that contain this text, in any case.'),
  summary: text('Only summaries that contain this text, in any case.'),
  target: text('Only targets that contain this text.'),
  outcome: text('Only this outcome, such as "done", "unknown" or "not-permitted".'),
})

const SHOWN_ENTRY = AUDIT_ENTRY.extend({ summary: z.string().describe('The action in words, which may change between releases.') }).meta({
  id: 'AuditEntry',
})

export const auditRoute = (
  log: Pick<AuditLog, 'find'>,
  clock: Pick<Clock, 'realtime'>,
  tenants: Pick<TenantDirectory, 'named'>,
  routes: readonly ApiRoute[] = [],
): ApiRoute =>
  route(
    {
      method: 'get',
      path: '/audit',
      tag: 'Audit',
      summary: 'List audit entries, newest first',
      role: 'admin',
      tenancy: 'aware',
      query: QUERY,
      reply: pageOf(SHOWN_ENTRY),
    },
    async ({ query: given, caller }) => {
      const query = caller.tenant === undefined ? given : { ...given, tenant: tenantOfRequest(caller, given.tenant) }
      const { after, limit } = query
      const [fromMs, toMs] = (['from', 'to'] as const).map((name) => timeIn(name, query[name], clock.realtime()))
      // A deleted tenant may have had the same name.
      const ownId = caller.tenant === undefined ? undefined : tenants.named(caller.tenant)?.id
      const isVisible = ({ tenantId }: AuditEntry): boolean => caller.tenant === undefined || (ownId !== undefined && tenantId === ownId)
      const summaryOf = actionSummaries(routes)
      const words = query.summary?.toLowerCase()
      const { entries, next } = await log.find({
        fromMs,
        toMs,
        after,
        limit,
        matches: (entry) =>
          isVisible(entry) && matches(entry, query) && (words === undefined || summaryOf(entry).toLowerCase().includes(words)),
      })
      return { data: entries.map((entry) => ({ ...entry, summary: summaryOf(entry) })), meta: next === undefined ? {} : { next } }
    },
  )

function timeIn(name: string, given: string | undefined, nowMs: number): number | undefined {
  if (given === undefined) return undefined
  const timeMs = parseTime(given, nowMs)
  if (timeMs === undefined) throw new RequestProblem([{ field: `query.${name}`, message: `expected a time as ${TIME_FORMS}` }])
  return timeMs
}

const matches = (entry: AuditEntry, query: z.output<typeof QUERY>): boolean =>
  (['tenant', 'actor', 'api', 'outcome'] as const).every((name) => query[name] === undefined || query[name] === entry[name]) &&
  entry.action.toLowerCase().includes(query.action?.toLowerCase() ?? '') &&
  entry.target.includes(query.target ?? '')
