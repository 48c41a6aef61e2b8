// SPDX-License-Identifier: Apache-2.0
// The routes of a link: which topics cross in one direction, under which names, and how urgently.
import * as z from 'zod'
import { filterLevels, overlaps } from '#base/filter-relation'
import { countLevels, isValidFilter, isValidTopic, matches } from '#base/topic-filter'
import { RecordError } from '../sink/record-error.ts'
import { LEVELS_MAX, replacePrefix } from '../sink/topic-name.ts'

export const ROUTES_MAX = 32
const TEXT_LENGTH_MAX = 256

/** Topics that begin with "$" belong to one cluster. */
export const isLinkable = (topic: string): boolean => isValidTopic(topic, LEVELS_MAX) && !topic.startsWith('$')

const PREFIX = z.string().max(TEXT_LENGTH_MAX)

const ROUTE = z
  .strictObject({
    filter: z
      .string()
      .max(TEXT_LENGTH_MAX)
      .refine(
        (filter) => isValidFilter(filter) && countLevels(filter) <= LEVELS_MAX && !filter.startsWith('$'),
        'expected a topic filter that does not begin with "$"',
      )
      .describe('The topics, by their names on the sending side.'),
    strip_prefix: PREFIX.optional().describe('Removed from the start of the topic.'),
    prefix: PREFIX.refine((prefix) => isLinkable(`${prefix}x`), 'expected the start of a topic, without "+", "#" or a leading "$"')
      .optional()
      .describe('Then added to the start of the topic.'),
    priority: z.number().int().min(0).max(9).default(0).describe('Routes with a higher priority are sent first.'),
  })
  .refine(({ filter, strip_prefix = '' }) => filter.startsWith(strip_prefix) && !/[+#]/.test(strip_prefix), {
    path: ['strip_prefix'],
    message: 'expected the start of the filter, before any wildcard',
  })

export type Route = z.output<typeof ROUTE>

export const ROUTES = z
  .array(ROUTE)
  .max(ROUTES_MAX)
  .superRefine((routes, check) => {
    for (const [at, { filter }] of routes.entries()) {
      const earlier = routes.slice(0, at).find((other) => filtersOverlap(other.filter, filter))
      if (earlier !== undefined) check.addIssue(`the filters ${earlier.filter} and ${filter} overlap, so a message would be sent twice`)
    }
  })

export const filtersOverlap = (a: string, b: string): boolean => overlaps(filterLevels(a), filterLevels(b))

/** A topic's name on the receiving side. Throws a RecordError. */
export function renamed(routes: readonly Route[], topic: string): string {
  const route = routes.find(({ filter }) => matches(filter, topic))
  if (route === undefined) throw new RecordError('no route matches the topic')
  const { prefix = '', strip_prefix = '' } = route
  const name = replacePrefix(topic, strip_prefix, prefix)
  if (!isLinkable(name)) throw new RecordError(`'${name}' is not a topic that a link may publish to`)
  return name
}

/** The filters of an unvalidated list of routes. */
export const filtersIn = (routes: unknown): readonly string[] =>
  Array.isArray(routes) ? routes.flatMap((route) => (typeof route?.filter === 'string' ? route.filter : [])) : []
