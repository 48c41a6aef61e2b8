// SPDX-License-Identifier: Apache-2.0
// Routes that list and replay the dead letters of a connector or a site.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { decodeUtf8Start } from '#base/text/utf8'
import { type ApiRoute, PAGE_QUERY, pageOf, TIME, tenantRoute } from '#contract/http/route'
import { CONNECTORS } from '#contract/resource/connectors'
import type { DeadLetter, DeadLetterPage, DeadLetterQuery } from '../run/dead-letter-reader.ts'

/** Listed payloads are truncated to this size. */
const SHOWN_BYTES_MAX = 4096

const DEAD_LETTER = z
  .object({
    id: z.string().describe('The message id that the sink receives.'),
    topic: z.string(),
    refusedAt: TIME,
    reason: z.string().describe('Why the message was rejected.'),
    payload: z.string().describe(`No more than its first ${SHOWN_BYTES_MAX} bytes.`),
    payloadEncoding: z.enum(['text', 'base64']),
    payloadBytes: z.number().int(),
  })
  .meta({ id: 'DeadLetter' })

const CURSOR = z
  .string()
  .regex(/^\d{1,10}-\d{1,15}$/, 'expected the `meta.next` of an earlier page')
  .transform((text) => {
    const [log = 0, position = 0] = text.split('-').map(Number)
    return { log, position }
  })
  .describe('`meta.next` of the previous page; omit for the first page.')

/** Both methods resolve with undefined for an unknown name. */
interface DeadLetterService {
  deadLetters<T>(name: string, query: DeadLetterQuery, excerptOf: (letter: DeadLetter) => T): Promise<DeadLetterPage<T> | undefined>
  replay(name: string, id: string | undefined): Promise<number | undefined>
}

interface DeadLetterOwner {
  readonly noun: string
  readonly tag: string
  readonly path: `/${string}`
  readonly name: z.ZodType<string, string>
}

const CONNECTOR: DeadLetterOwner = { noun: 'connector', tag: 'Connectors', path: '/connectors/{name}', name: CONNECTORS.key.name }

export const deadLetterRoutes = (service: DeadLetterService, owner = CONNECTOR): readonly ApiRoute[] => {
  const common = { tag: owner.tag, params: z.object({ name: owner.name }) } as const
  const unknown = (name: string): PlatformError => new PlatformError(ERROR_CODES.notFound, `there is no ${owner.noun} '${name}'`)
  return [
    tenantRoute(
      {
        ...common,
        method: 'get',
        path: `${owner.path}/dead-letters`,
        returnsMessages: true,
        summary: 'List dead letters, newest first',
        role: 'viewer',
        query: z.object({ ...PAGE_QUERY, after: CURSOR.optional() }),
        reply: pageOf(DEAD_LETTER),
        failures: [ERROR_CODES.notFound],
      },
      async ({ params: { name }, query }) => {
        const page = await service.deadLetters(name, query, toResponse)
        if (page === undefined) throw unknown(name)
        const { letters, total, next } = page
        return { data: [...letters], meta: { total, next: next && `${next.log}-${next.position}` } }
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'post',
        path: `${owner.path}/replay`,
        summary: 'Replay one dead letter, or all',
        role: 'operator',
        risk: 'none',
        body: z.strictObject({ id: z.string().max(200).optional().describe('The message id. Omit it to replay all.') }),
        reply: z.object({ count: z.number().int().describe('Messages queued for replay. Those rejected again remain dead letters.') }),
        failures: [ERROR_CODES.notFound, ERROR_CODES.notReady, ERROR_CODES.conflict],
      },
      async ({ params: { name }, body: { id } }) => {
        const count = await service.replay(name, id)
        if (count === undefined) throw unknown(name)
        return { count }
      },
    ),
  ]
}

function toResponse({ id, topic, refusedMs, reason, payload }: DeadLetter): z.input<typeof DEAD_LETTER> {
  const start = payload.subarray(0, SHOWN_BYTES_MAX)
  const text = decodeUtf8Start(start, payload.length)
  const shown = text ?? start.toString('base64')
  const payloadEncoding = text === undefined ? 'base64' : 'text'
  return { id, topic, refusedAt: formatRfc3339(refusedMs), reason, payload: shown, payloadEncoding, payloadBytes: payload.length }
}
