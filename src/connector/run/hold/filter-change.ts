// SPDX-License-Identifier: Apache-2.0
// An edit that removed filters from a connector or site, as it is stored and as operators see it.
import * as z from 'zod'
import type { Effect } from '#contract/change/effect'
import { type ConnectorTable, filtersOf } from '../../definition/definition.ts'
import { LINK } from '../../link/link-type.ts'

export const SITE_PREFIX = 'site:'

/** Names the site's progress and dead-letter topic. No connector's name has a colon. */
export const connectorNameOf = (site: string): string => SITE_PREFIX + encodeURIComponent(site)
const FILTER_KEYS = ['type', 'filter', 'topics', 'up']

const FILTERS = z.array(z.string()).readonly()

const SELECTION = z.object({
  filters: FILTERS,
  /** The keys that define `filters`, or a file's whole table without secrets. Absent if only the progress names the filters. */
  settings: z.record(z.string(), z.unknown()).optional(),
})

const CHANGE = z.object({
  id: z.string(),
  changedMs: z.number(),
  /** 'removal' is of a whole table of the file. */
  origin: z.enum(['api', 'file', 'removal', 'site']),
  before: SELECTION,
  after: FILTERS,
  /** The removed filters that have not returned. */
  filters: FILTERS,
  /** An estimate. */
  backlog: z.number(),
})

const ENTRY = z.object({
  current: SELECTION,
  /** The node from whose file `current` comes. Files may differ, so other nodes leave the entry alone while this one lives. */
  fileOf: z.object({ node: z.number(), bootEpoch: z.number() }).optional(),
  changes: z.array(CHANGE).readonly(),
})

/** The local topics that a connector or site reads. */
export type Selection = z.output<typeof SELECTION>
export type FilterChange = z.output<typeof CHANGE>
export type HoldEntry = z.output<typeof ENTRY>

export const readHoldEntry = (value: unknown): HoldEntry | undefined => ENTRY.safeParse(value).data

export const selectionOf = (table: ConnectorTable): Selection => ({
  filters: filtersOf(table),
  settings: Object.fromEntries(Object.entries(table).filter(([key]) => FILTER_KEYS.includes(key))),
})

const subjectOf = (key: string): string =>
  key.startsWith(SITE_PREFIX) ? `the site '${decodeURIComponent(key.slice(SITE_PREFIX.length))}'` : `the connector '${key}'`

export const summaryOf = (key: string, { origin, filters }: FilterChange): string =>
  `${subjectOf(key)} ${origin === 'removal' ? 'was removed from the configuration file' : `no longer reads ${filters.join(', ')}`}`

export const backlogLoss = (key: string, filters: readonly string[], backlog?: number): Effect => ({
  kind: 'backlog-loss',
  message: `the backlog of ${filters.join(', ')} is no longer kept for ${subjectOf(key)}`,
  ...(backlog !== undefined && { estimate: { messages: backlog } }),
})

/** What undoes a change that was made in a file, as TOML. */
export function linesToRestore(key: string, { origin, before: { filters, settings } }: FilterChange): string {
  if (settings === undefined) return `# Give ${subjectOf(key)} these filters again: ${inline(filters)}\n`
  if (origin === 'site') return `# On the edge, in the link of ${subjectOf(key)}:\n${pairsOf(settings).join('\n')}\n`
  const { type, ...keys } = settings
  const note = origin === 'removal' ? '# Fill in any masked secrets.' : '# Keep the other keys of this table.'
  const isLink = type === LINK.type
  return [note, isLink ? '[[link]]' : '[[connector]]', ...pairsOf({ name: key, ...(!isLink && { type }), ...keys }), ''].join('\n')
}

/** The members of a table as lines of TOML. */
export const pairsOf = (table: object): readonly string[] =>
  Object.entries(table).map(([key, value]) => `${/^[\w-]+$/.test(key) ? key : JSON.stringify(key)} = ${inline(value)}`)

function inline(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(inline).join(', ')}]`
  return typeof value === 'object' && value !== null ? `{ ${pairsOf(value).join(', ')} }` : JSON.stringify(value)
}
