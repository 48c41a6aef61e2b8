// SPDX-License-Identifier: Apache-2.0
// The admin route that lists one level of the topic tree.
import * as z from 'zod'
import { formatRfc3339 } from '#base/text/rfc3339'
import { PREVIEW_BYTES_MAX, sortKeyOf, type TopicChild } from '#contract/client/directory/topic-level'
import { type ApiRoute, MISSING_NODES, missingIn, PAGE_QUERY, TIME, tenantRoute } from '#contract/http/route'
import type { TopicTree } from '../topic-tree/topic-tree.ts'
import { PAYLOAD, payloadIn } from './payload-admin.ts'

/** Each entry of a page costs a few reads of a log. */
const PAGE_MAX = 200

const ENTRY = z
  .object({
    topic: z.string(),
    hasChildren: z.boolean().describe('List them with the topic and a slash as `prefix`.'),
    isRetained: z.boolean().describe('The topic has a retained message, which may be older than `last`.'),
    rate: z.number().describe('Messages per second over the last 10 to 20 seconds.'),
    subtreeRate: z.number().describe('As `rate`, including all topics below.'),
    last: z
      .object({
        receivedAt: TIME,
        qos: z.number().int(),
        ...PAYLOAD,
        payloadBytes: z.number().int().describe(`Size of the payload, of which the first ${PREVIEW_BYTES_MAX} bytes are shown.`),
      })
      .optional()
      .describe('The newest known message.'),
  })
  .meta({ id: 'TopicTreeEntry' })

const QUERY = z.object({
  prefix: z
    .string()
    .refine((text) => !/[+#\0]/.test(text), 'expected the beginning of a topic, such as plant/, without wildcards or U+0000')
    .default('')
    .describe('"plant/" lists the level below "plant", and "plant/li" its names that begin with "li". By default the top level.'),
  limit: PAGE_QUERY.limit.describe(`Page size. A page has at most ${PAGE_MAX} entries.`),
  after: PAGE_QUERY.after.refine((text = '') => !/[+#/\0]/.test(text), 'expected the `next` of an earlier page'),
})

export const topicTreeRoute = (tree: Pick<TopicTree, 'read'>): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/topic-tree',
      tag: 'Topics',
      summary: 'List one level of topics with last values and rates, and watch the traffic for the next minute',
      role: 'viewer',
      query: QUERY,
      reply: z.object({
        data: z.array(ENTRY).describe('Sorted by name. Rates, and topics that are not stored, are known only since the watch began.'),
        meta: z.object({
          next: z.string().optional().describe('`after` for the next page; absent on the last one.'),
          isSampled: z.boolean().describe('Traffic is heavy: rates are estimates, and last values may lag.'),
          isFull: z.boolean().describe('A broker has reached its limit on watched topics, and adds only those on requested pages.'),
          ...MISSING_NODES,
        }),
      }),
    },
    async ({ query: { prefix, after = '', limit } }) => {
      const parent = prefix.slice(0, prefix.lastIndexOf('/') + 1)
      const stem = prefix.slice(parent.length)
      const size = Math.min(limit, PAGE_MAX)
      const from = sortKeyOf(after) > sortKeyOf(stem) ? after : stem
      const { children, isSampled, isFull, missing } = await tree.read({ parent, from, count: size + 1 })
      const matching = children.filter(({ name }) => name.startsWith(stem))
      const [last, following] = matching.slice(size - 1)
      return {
        data: matching.slice(0, size).map((child) => entryOf(parent, child)),
        meta: { next: last && following && cursorBetween(last.name, following.name), isSampled, isFull, ...missingIn(missing) },
      }
    },
  )

/** The shortest prefix of `following` that sorts after `last`. A whole name could be too long for a URL. */
function cursorBetween(last: string, following: string): string {
  const [before, characters] = [[...last], [...following]]
  return characters.slice(0, characters.findIndex((character, at) => character !== before[at]) + 1).join('')
}

const entryOf = (
  parent: string,
  { name, hasChildren, isRetained = false, rate = 0, subtreeRate = 0, last }: TopicChild,
): z.input<typeof ENTRY> => ({
  topic: parent + name,
  hasChildren,
  isRetained,
  rate: toHundredth(rate),
  subtreeRate: toHundredth(subtreeRate),
  last: last && {
    receivedAt: formatRfc3339(last.timeMs),
    qos: last.qos,
    ...payloadIn('auto', Buffer.from(last.preview, 'latin1'), last.payloadBytes),
  },
})

const toHundredth = (rate: number): number => Math.round(rate * 100) / 100
