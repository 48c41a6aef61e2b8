// SPDX-License-Identifier: Apache-2.0
// Adapts saved progress to the filters that a connector or site has now. The cursor of a removed filter is kept while its change is
// held, and a filter that overlaps it later resumes from it.

import { AUDIT_FILTER, type AuditFeed } from '#contract/client/audit'
import { type Definition, isAuditFilter } from '../../definition/definition.ts'
import { type Cursor, earliest, isCovered, type Offsets, passedBeyond } from '../../link/cursor.ts'
import { withRoutes } from '../../link/link-state.ts'
import { filtersOverlap, type Route } from '../../link/routes.ts'
import { withinAudit } from '../audit-store.ts'
import { countBacklog } from '../backlog.ts'
import { mayHold } from '../log-reader.ts'
import { allCursorsOf, cursorsOf, type HeldCursor, heldCursorsOf, type Progress } from '../progress-store.ts'
import type { RunServices } from '../sink-run.ts'
import { offsetsAt, type StartStore, startOffsets, withNewLogs } from '../start-offsets.ts'
import type { ConnectorHolds } from './connector-holds.ts'

/** How long an edit may delay the connector to count the backlog. */
const COUNT_MS_MAX = 2_000

export interface EditDeps {
  readonly store: StartStore
  readonly audit: AuditFeed
  readonly holds: Pick<ConnectorHolds, 'keeps' | 'sync'>
  readonly services: Pick<RunServices, 'ports' | 'store' | 'logger' | 'counters'>
}

export async function withLinkRoutes(deps: EditDeps, key: string, before: Progress, routes: readonly Route[]): Promise<Progress> {
  const filters = routes.map(({ filter }) => filter)
  const added = filters.filter((filter) => before.link?.routes.some((route) => route.filter === filter) !== true)
  const latest = added.length === 0 ? [] : await offsetsAt(deps, key, added, 'latest')
  // A new link's start offsets are saved as those of a sink.
  const others = before.link === undefined ? allCursorsOf(before) : heldCursorsOf(before)
  const link = withRoutes(before.link, routes, latest, ({ filter, places }) => withNewLogs(deps.store, [filter], places), others)
  return {
    ...before,
    ...(await holdRemoved(deps, key, before, filters)),
    filters,
    places: [],
    link,
    catchUp: undefined,
    isSource: undefined,
  }
}

/** For every connector but a link. `generation` has not been used by this connector. */
export async function withFilters(deps: EditDeps, before: Progress, definition: Definition, generation: number): Promise<Progress> {
  const { name, filters, source } = definition
  const edited = { ...before, filters, link: undefined, isSource: undefined }
  if (source !== undefined) {
    const isSource = before.link === undefined && before.places.length === 0
    return { ...edited, ...(await holdRemoved(deps, name, { ...before, isSource }, [])), places: [], catchUp: undefined, isSource: true }
  }
  const isSame = before.link === undefined && before.isSource !== true && before.filters.join('\0') === filters.join('\0')
  const { places, catchUp } = isSame ? before : await offsetsAfterEdit(deps, before, definition, generation)
  const held = await holdRemoved(deps, name, before, filters)
  const adapted = { ...edited, ...held, catchUp, places }
  return isAuditFilter(filters) ? await withAuditOffsets(deps.audit, adapted) : adapted
}

/** An open batch must not wait for entries that a recovery has lost, nor take those that reuse their positions. */
async function withAuditOffsets(audit: AuditFeed, progress: Progress): Promise<Progress> {
  const { places, table } = progress
  const batch = table?.batch && { ...table.batch, ends: await withinAudit(audit, table.batch.ends) }
  return { ...progress, places: await withinAudit(audit, places), table: table && { ...table, batch } }
}

/** The logs that the earlier filters matched keep their backlog. Those that only the new filters match start at their end. */
async function offsetsAfterEdit(deps: EditDeps, before: Progress, definition: Definition, generation: number) {
  const { filters } = definition
  const wasSink = before.link === undefined && before.isSource !== true
  const readsLogs = wasSink && ![before.filters, filters].some(isAuditFilter)
  const kept = new Map(readsLogs ? withNewLogs(deps.store, before.filters, before.places) : before.places)
  const latest = await startOffsets(deps, definition, 'latest')
  const added = wasSink ? filters.filter((filter) => !before.filters.includes(filter)) : filters
  const returning = [...(before.link?.routes ?? []), ...heldCursorsOf(before)].filter((cursor) => overlapsAny(cursor, added))
  const rewound = returning.reduce<Offsets>(
    (offsets, { filter, places }) => earliest(offsets, filter === AUDIT_FILTER ? places : withNewLogs(deps.store, [filter], places), true),
    latest.map(([log, end]) => [log, kept.get(log) ?? end]),
  )
  const places: Offsets = [...new Map([...kept, ...rewound])]
  if (returning.length === 0) return { places, catchUp: before.catchUp }
  const passed = passedBeyond(rewound, allCursorsOf(before))
  return { places, catchUp: passed && { passed, generation } }
}

/** Keeps the cursors that `filters` do not cover, and counts the backlog of those whose hold has ended as lost. */
async function holdRemoved({ holds, services }: EditDeps, key: string, before: Progress, filters: readonly string[]) {
  const { clock } = services.ports
  const deadlineMs = clock.monotonic() + COUNT_MS_MAX
  const added = filters.filter((filter) => !before.filters.includes(filter))
  const except = [...filters]
  const held: HeldCursor[] = []
  let lost = 0
  for (const { cursor, backlog: counted } of [
    ...(before.held ?? []),
    ...cursorsOf(before).map((cursor) => ({ cursor, backlog: undefined })),
  ]) {
    if (isCovered(cursor.filter, filters)) continue
    const isCurrent = counted !== undefined && !overlapsAny(cursor, added)
    const backlog = isCurrent ? counted : (await countBacklog([cursor], { store: services.store, clock, deadlineMs, except })).backlog
    if (counted === undefined) except.push(cursor.filter)
    if (holds.keeps(key, cursor.filter)) held.push({ cursor: withOwnLogs(services.store, cursor), backlog })
    else lost += backlog
  }
  return {
    held: held.length === 0 ? undefined : held,
    totals: lost === 0 ? before.totals : { ...before.totals, lost: before.totals.lost + lost },
  }
}

/** A sink's filters share their offsets, which may be those of thousands of partitions. */
function withOwnLogs(store: Pick<StartStore, 'logs'>, cursor: Cursor): Cursor {
  const others = new Set(store.logs().flatMap((log) => (mayHold(log, [cursor.filter]) ? [] : log.id)))
  return { ...cursor, places: cursor.places.filter(([log]) => !others.has(log)) }
}

const overlapsAny = (cursor: Cursor, filters: readonly string[]): boolean => filters.some((filter) => filtersOverlap(cursor.filter, filter))

/** Whether the progress must be adapted again, to give up a cursor. */
export const hasEndedHold = ({ holds }: EditDeps, key: string, progress: Progress): boolean =>
  heldCursorsOf(progress).some(({ filter }) => !holds.keeps(key, filter))

/** Called once the adapted progress is saved. */
export function reportGivenUp({ services }: EditDeps, key: string, before: Progress, after: Progress): void {
  if (after.totals === before.totals) return
  const count = after.totals.lost - before.totals.lost
  services.counters.lost.add(count)
  services.logger.log('warn', 'a connector has given up the backlog of a removed filter', { connector: key, count })
}
