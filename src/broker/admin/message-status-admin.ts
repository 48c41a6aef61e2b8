// SPDX-License-Identifier: Apache-2.0
// The route that shows who has got a stored message.

import * as z from 'zod'
import { hasExpired } from '#base/clock-correction'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Clock, expiryTime } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { requireKnown } from '#contract/client/confirmation'
import type { LogDescription } from '#contract/client/engine-client'
import { type MessagePlace, READER_KINDS, READER_STATES, type ReaderSource, readRecordAt } from '#contract/client/message-readers'
import { type ApiRoute, MISSING_NODES, missingIn, PAGE_QUERY, TIME, tenantRoute } from '#contract/http/route'
import { sharedFieldsOf } from '#contract/record/shared-record'
import type { ShardStore } from '#messaging'

type Store = Pick<ShardStore, 'confirm' | 'extent' | 'describe' | 'read'>

/** A wildcard does not match a first level that begins with '$'. */
const ALL_TOPICS: readonly string[] = ['#', '$dlq/#']

/** A connector's record id has the cluster's prefix in front. */
const ID = z.string().regex(/^(?:[\da-f]{10}-)?\d{1,9}-\d{1,15}(?:\.\d+)?$/, 'expected the id of a stored message, such as 4-1027')

const READER = z
  .object({
    kind: z.enum(READER_KINDS),
    name: z.string(),
    via: z.string().describe('The filter, the topic and partition, or the virtual host.'),
    state: z
      .enum(READER_STATES)
      .describe(
        'passed: the reader has moved beyond the message, having acknowledged or skipped it. in-flight: sent and not acknowledged. ' +
          'expired: it will be skipped. untracked: QoS 0 leaves no record.',
      ),
  })
  .meta({ id: 'MessageReader' })

const REPLY = z.object({
  data: z.array(READER),
  meta: z.object({
    topic: z.string(),
    storedAt: TIME,
    next: z.string().optional().describe('Pass as `after` to get the next page. Absent on the last page.'),
    ...MISSING_NODES,
  }),
})

export const messageStatusRoute = (store: Store, clock: Clock, sources: () => readonly ReaderSource[]): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/message-status/{id}',
      tag: 'Messages',
      summary: 'List the readers of a stored message, and whether they have got it',
      role: 'viewer',
      params: z.object({ id: ID }),
      query: z.object({ ...PAGE_QUERY, kind: z.enum(READER_KINDS).optional() }),
      reply: REPLY,
      failures: [ERROR_CODES.notFound],
    },
    async ({ params: { id }, query: { kind, after, limit } }) => {
      const { place, storedMs } = await locate(store, clock, id)
      const chosen = READER_KINDS.flatMap((one) => sources().filter((source) => source.kind === one && (kind ?? one) === one))
      const { data, next, missing } = await readersOf(chosen, place, after, limit)
      return { data, meta: { topic: place.topic, storedAt: formatRfc3339(storedMs), next, ...missingIn([...missing]) } }
    },
  )

/** A cursor is the index of a source, followed by that source's own cursor, if any. */
async function readersOf(sources: readonly ReaderSource[], place: MessagePlace, after: string | undefined, limit: number) {
  const [first = '0', own] = after?.split('.') ?? []
  const data: z.input<typeof READER>[] = []
  const missing = new Set<number>()
  for (const [at, source] of sources.entries()) {
    if (at < Number(first)) continue
    if (data.length === limit) return { data, missing, next: String(at) }
    const cursor = at === Number(first) && own !== undefined ? Buffer.from(own, 'base64url').toString() : undefined
    const page = await source.page(place, cursor, limit - data.length)
    data.push(...page.readers.map((reader) => ({ kind: source.kind, ...reader })))
    for (const node of page.missing ?? []) missing.add(node)
    if (page.next !== undefined) return { data, missing, next: `${at}.${Buffer.from(page.next).toString('base64url')}` }
  }
  return { data, missing, next: undefined }
}

async function locate(store: Store, clock: Clock, id: string): Promise<{ readonly place: MessagePlace; readonly storedMs: number }> {
  const [log = 0, position = 0] = id
    .split('-')
    .slice(-2)
    .map((part) => Number.parseInt(part, 10))
  await requireKnown(store, [log])
  const description = store.describe(log)
  const found = description && (await readRecordAt(store, { log, position }, ALL_TOPICS))
  if (description === undefined || found === undefined)
    throw new PlatformError(ERROR_CODES.notFound, `the message ${id} is not stored, or is on a system topic; retention may have removed it`)
  const { topic, batch, record } = found
  const { qos, publisher, expiryMs } = record
  const isExpired = hasExpired(clock, expiryTime(clock), expiryMs)
  const partition = await partitionOf(store, description, position)
  const place = { log, position, topic, qos, publisher, isExpired, isDurable: description.storage !== 'memory', partition }
  return { place, storedMs: batch.appendTimeMs }
}

async function partitionOf(store: Store, { id: log, partition, holdsPartitions }: LogDescription, position: number) {
  if (partition !== undefined) return { topicId: partition.topicId, index: partition.index, offset: position }
  const packed = holdsPartitions === true ? await readRecordAt(store, { log, position }, ALL_TOPICS, true) : undefined
  if (packed === undefined) return undefined
  const { topicId, index, offset, trimmed } = sharedFieldsOf(packed.batch, packed.record)
  return { topicId, index, offset: offset + trimmed + position - packed.record.position }
}
