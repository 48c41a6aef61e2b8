// SPDX-License-Identifier: Apache-2.0
// The admin route that explains why a client receives no messages on a topic.
import * as z from 'zod'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type ApiRoute, MISSING_NODES, missingIn, TIME, tenantRoute } from '#contract/http/route'
import { FINDING_KINDS } from '../connection/client-inspector.ts'
import type { ClientDiagnosis } from '../diagnosis/client-diagnosis.ts'

const SECONDS_MAX = 60

const FINDING = z
  .object({
    kind: z
      .enum(FINDING_KINDS)
      .describe('"cause": it keeps messages from the client. "hint": it may, or it explains. "good": so far all is well.'),
    code: z.string().describe('Names the finding for programs.'),
    text: z.string(),
    advice: z.string().optional().describe('What to do.'),
    since: TIME.optional(),
  })
  .meta({ id: 'Finding' })

export const diagnosisRoute = (check: ClientDiagnosis, protocols: readonly string[]): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/diagnosis',
      tag: 'Clients',
      summary: 'Find out why a client gets no messages of a topic or queue',
      role: 'viewer',
      query: z.object({
        clientId: z
          .string()
          .min(1)
          .describe('A client id, the name of an AMQP connection, or an id under /connections.')
          .meta({ examples: ['CLIENT-ID'] }),
        topic: z
          .string()
          .min(1)
          .describe('A topic without wildcards, or an AMQP queue.')
          .meta({ examples: ['plant/line1'] }),
        protocol: z.enum(protocols).optional().describe('By default, the protocol in which the client is found.'),
        vhost: z.string().optional().describe("The virtual host of a queue; by default the client's."),
        seconds: z.coerce
          .number()
          .int()
          .min(0)
          .max(SECONDS_MAX)
          .default(1)
          .describe('How long to listen for messages of the topic; the answer comes then.'),
      }),
      reply: z.object({
        data: z.array(FINDING).describe('The causes first.'),
        meta: z.object({
          delivers: z.boolean().describe('Nothing was found that keeps messages from the client.'),
          protocol: z.string(),
          ...MISSING_NODES,
        }),
      }),
    },
    async ({ query: { seconds, ...request } }) => {
      const { findings, missing, protocol } = await check.explain({ ...request, listenMs: seconds * 1000 })
      return {
        data: findings.map(({ sinceMs, ...finding }) => ({ ...finding, ...(sinceMs !== undefined && { since: formatRfc3339(sinceMs) }) })),
        meta: { delivers: findings.every(({ kind }) => kind !== 'cause'), protocol, ...missingIn(missing) },
      }
    },
  )
