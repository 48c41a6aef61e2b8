// SPDX-License-Identifier: Apache-2.0
// The route that lists the alarms of all nodes.
import * as z from 'zod'
import { ALARM_NAMES, type Alarm, type Alarms } from '#base/alarms'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type ApiRoute, MISSING_NODES, missingIn, NODE_QUERY, route, TIME } from '#contract/http/route'

const ALARM = z
  .object({
    name: z.enum(ALARM_NAMES),
    node: z.number().int().describe('Node that raised it.'),
    severity: z.enum(['warning', 'critical']).describe('"critical": clients are blocked or durability is reduced.'),
    message: z.string().describe('What is wrong, and what to do about it.'),
    raisedAt: TIME,
    clearedAt: TIME.optional().describe('Absent while the alarm is active.'),
  })
  .meta({ id: 'Alarm' })

export function alarmRoute(nodes: ClusterQueries, alarms: Alarms): ApiRoute {
  const service = nodes.share('alarms', { list: async (isCleared: boolean) => (isCleared ? alarms.cleared : alarms.raised) })
  return route(
    {
      method: 'get',
      path: '/alarms',
      tag: 'Node',
      summary: 'List the alarms of all nodes, newest first',
      role: 'viewer',
      query: z.object({
        cleared: z.enum(['true', 'false']).optional().describe('If true, lists recently cleared alarms instead of active ones.'),
        ...NODE_QUERY,
      }),
      reply: z.object({ data: z.array(ALARM), meta: z.object(MISSING_NODES) }),
    },
    async ({ query: { cleared, node } }) => {
      const { answers, missing } = await service.all('list', [cleared === 'true'], { node })
      const all = answers.flatMap(({ node: raiser, value }) => value.map((alarm) => ({ node: raiser, alarm })))
      const ageOf = ({ alarm }: { readonly alarm: Alarm }): number => -(alarm.clearedMs ?? alarm.raisedMs)
      return { data: all.sort((a, b) => ageOf(a) - ageOf(b)).map(alarmResponse), meta: missingIn(missing) }
    },
  )
}

const alarmResponse = ({ node, alarm }: { readonly node: number; readonly alarm: Alarm }): z.input<typeof ALARM> => ({
  name: alarm.name,
  node,
  severity: alarm.severity,
  message: alarm.message,
  raisedAt: formatRfc3339(alarm.raisedMs),
  ...(alarm.clearedMs !== undefined && { clearedAt: formatRfc3339(alarm.clearedMs) }),
})
