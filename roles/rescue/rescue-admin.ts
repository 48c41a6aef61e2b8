// SPDX-License-Identifier: Apache-2.0
// The admin routes that start a rescue, and that upload its backup file. The move's routes show its progress.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { RESCUE_PART_BYTES } from '#contract/client/rescue'
import { MOVE, moveJson } from '#contract/http/move'
import { type ApiRoute, COUNT_PARAM, FLAG_PARAM, RequestProblem, route, TYPED_TIME_FORMS, typedTime } from '#contract/http/route'
import { DEFAULT_TENANT_NAME } from '#contract/record/tenant'
import type { RescueCommand } from './rescue-job.ts'
import type { Rescues } from './rescues.ts'

const text = (description: string) => z.string().min(1).max(4096).optional().describe(description)

const RESCUE = z
  .strictObject({
    queue: text('The queue or stream to rescue.'),
    vhost: text("The queue's virtual host; `/` by default."),
    kafkaTopic: text('The Kafka topic to rescue.'),
    topic: text('A filter of the MQTT topics to rescue.'),
    at: text(`Takes the last point that was completed by this time: ${TYPED_TIME_FORMS}. By default the last before the deletion.`),
    point: text('The id of the recovery point to take.'),
    fileBytes: z.number().int().min(1).optional().describe('Takes a backup file of this size, which the caller uploads next.'),
    as: text('Another name for the copy, or a prefix for MQTT topics.'),
    merge: z.boolean().default(false).describe('Appends to the queue or the rescued topics that exist.'),
  })
  .meta({ examples: [{ queue: 'refunds' }] })

const TENANT = { tenant: z.string().max(63).default(DEFAULT_TENANT_NAME).describe('The tenant of the object.') }

export function rescueRoutes(rescues: Rescues, clock: Clock): readonly ApiRoute[] {
  const common = { tag: 'Storage', role: 'admin', risk: 'none' } as const
  return [
    route(
      {
        ...common,
        method: 'post',
        path: '/backups/rescues',
        summary: 'Bring back a queue, a stream, a Kafka topic or MQTT topics from a backup',
        query: z.object({ ...TENANT, dryRun: FLAG_PARAM.optional().describe('Only count the messages, and check the target.') }),
        body: RESCUE,
        reply: MOVE,
        failures: [ERROR_CODES.conflict, ERROR_CODES.notFound, ERROR_CODES.diskFull, ERROR_CODES.notReady],
      },
      async ({ query: { tenant, dryRun = false }, body, caller }) =>
        moveJson(await rescues.begin(tenant, commandOf(body, dryRun, clock.realtime()), caller.name)),
    ),
    route(
      {
        ...common,
        method: 'put',
        path: '/backups/rescues/{id}/file',
        audit: 'event',
        summary: "Upload the next part of a rescue's backup file",
        params: z.object({ id: z.string() }),
        query: z.object({ ...TENANT, offset: COUNT_PARAM.describe('The number of bytes that were uploaded before.') }),
        body: z.unknown().meta({ type: 'string', format: 'binary', description: 'Up to 4 MiB of the file.', examples: [''] }),
        hasRawBody: true,
        bodyBytesMax: 4 * RESCUE_PART_BYTES,
        failures: [ERROR_CODES.conflict, ERROR_CODES.notFound],
      },
      ({ params: { id }, query: { offset }, body }) => rescues.feed(id, offset, body as Buffer),
    ),
  ]
}

function commandOf(body: z.output<typeof RESCUE>, isDryRun: boolean, nowMs: number): RescueCommand {
  const { queue, vhost, kafkaTopic, topic, at, point, fileBytes, as, merge } = body
  const problem = (field: string, message: string): RequestProblem => new RequestProblem([{ field, message }])
  const count = (...values: readonly unknown[]): number => values.filter((value) => value !== undefined).length
  if (count(queue, kafkaTopic, topic) !== 1) throw problem('body', 'name one queue, Kafka topic or filter of MQTT topics')
  if (count(at, point, fileBytes) > 1) throw problem('body', 'name only one of a time, a point and a file')
  if (vhost !== undefined && queue === undefined) throw problem('body.vhost', 'only a queue has a virtual host')
  if (merge && as !== undefined) throw problem('body.as', 'a merge keeps the name')
  const timeMs = at === undefined ? 0 : typedTime(at)?.(nowMs)
  if (timeMs === undefined || timeMs > nowMs) throw problem('body.at', `expected a time in the past, as 2026-01-31T09:30:00Z or now-1h`)
  const kind = queue !== undefined ? 'queue' : kafkaTopic !== undefined ? 'kafka-topic' : 'topic'
  const request = { kind, name: queue ?? kafkaTopic ?? topic ?? '', vhost: queue && (vhost ?? '/'), as, isMerge: merge } as const
  return { request, at: at === undefined ? undefined : { text: at, timeMs }, point, fileBytes, isDryRun }
}
