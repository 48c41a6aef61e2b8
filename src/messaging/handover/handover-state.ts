// SPDX-License-Identifier: Apache-2.0
// A tenant's placement plan, its handover in progress and the boundaries of earlier ones. Every transition is one
// compare-and-set of the whole state.
import { arrayOf, isCount, isString, objectOf, optional } from '#base/text/json-shape'
import type { ConfirmedExtent, HandoverBoundaries, LogId, Position } from '#contract/client/engine-client'
import type { Boundary, SealedLogs } from '#contract/client/handover-client'
import type { PlacementPlan } from '#contract/topic/placement'
import { TopicMove } from '#contract/topic/topic-move'
import type { PagedFormat, PagedState } from '../settings/paged-state.ts'

/** Repeats are looked up in a boundary's sources, so it outlasts their records by the time that retransmissions may take. */
const BOUNDARY_AGE_MIN_MS = 600_000

export interface HandoverState<Plan = PlacementPlan, Cut = Boundary> {
  /** What all nodes route by. */
  readonly plan: Plan
  /** The number of attempts so far, which identifies the latest and its boundary. */
  readonly attempts: number
  /** Set while topics are paused. Any node abandons the attempt once it has lasted `limitMs`. */
  readonly pending?: { readonly plan: Plan; readonly limitMs: number } | undefined
  /** The oldest first. */
  readonly boundaries: readonly Cut[]
}

export type HandoverTable = PagedState<HandoverState, HandoverState<string, string>>

export const HANDOVER_FORMAT: PagedFormat<HandoverState, HandoverState<string, string>> = {
  table: 'topic-placement',
  isStored: objectOf({
    plan: isString,
    attempts: isCount,
    pending: optional(objectOf({ plan: isString, limitMs: isCount })),
    boundaries: arrayOf(isString),
  }),
  encode: ({ plan, attempts, pending, boundaries }, nameOf) => ({
    plan: nameOf(plan),
    attempts,
    pending: pending && { ...pending, plan: nameOf(pending.plan) },
    boundaries: boundaries.map(nameOf),
  }),
  decode: ({ plan, attempts, pending, boundaries }, partNamed) => ({
    plan: partNamed(plan),
    attempts,
    pending: pending && { ...pending, plan: partNamed(pending.plan) },
    boundaries: boundaries.map(partNamed<Boundary>),
  }),
}

export const hasSources = ({ sources }: Boundary): boolean => sources.length > 0

export const isAbout = ({ move }: Boundary, filters: readonly string[]): boolean => {
  const moved = new TopicMove(move)
  return filters.some((filter) => moved.concerns(filter))
}

/** Topics without earlier messages get no boundary, which is the usual case. */
export function withBoundary(
  { boundaries, attempts: id }: HandoverState,
  move: TopicMove,
  sealed: SealedLogs & Pick<Boundary, 'timeMs'>,
  logs: Pick<HandoverBoundaries, 'offsetOf'>,
): readonly Boundary[] {
  const { description } = move
  const related = boundaries.filter((boundary) => description.movesOthers || isAbout(boundary, move.filters))
  if (sealed.sources.length === 0 && related.length === 0 && !move.leavesMemory) return boundaries
  const ends = new Map(sealed.ends)
  const offsets = sealed.sources.length + related.length === 0 ? [] : sealed.ends.map(([log, end]) => logs.offsetOf(log, end))
  const firstOffset = Math.max(0, ...offsets, ...related.map((boundary) => boundary.firstOffset))
  return [...boundaries.map((boundary) => lowered(boundary, ends)), { ...sealed, id, move: description, firstOffset }]
}

/** Drops the sources whose earlier records are gone, and the boundaries that nothing needs any more. Unchanged ones keep their identity. */
export function withoutExpired(
  boundaries: readonly Boundary[],
  extents: ReadonlyMap<LogId, ConfirmedExtent>,
  nowMs: number,
): readonly Boundary[] {
  const ends = new Map([...extents].flatMap(([log, extent]) => (extent.kind === 'current' ? [[log, extent.end] as const] : [])))
  const isOld = ({ timeMs }: Boundary): boolean => Math.abs(nowMs - timeMs) > BOUNDARY_AGE_MIN_MS
  const current = boundaries.map((boundary) => lowered(isOld(boundary) ? withLiveSources(boundary, extents) : boundary, ends))
  // Of the expired boundaries with the same targets, only the last decides offsets. One behind a live boundary passes that one's order on.
  const firstLive = current.findIndex((boundary) => hasSources(boundary) || !isOld(boundary))
  const expired = firstLive < 0 ? current : current.slice(0, firstLive)
  const last = new Set(
    new Map(
      expired.filter(({ firstOffset }) => firstOffset > 0).map((boundary) => [new TopicMove(boundary.move).targetsKey, boundary]),
    ).values(),
  )
  return [...expired.filter((boundary) => last.has(boundary)), ...current.slice(expired.length)]
}

/** The sources that `after` no longer lists although their logs exist, each with its end at the boundary. */
export function droppedSources(
  before: readonly Boundary[],
  after: readonly Boundary[],
  extents: ReadonlyMap<LogId, ConfirmedExtent>,
): ReadonlyMap<LogId, Position> {
  const kept = new Map(after.map(({ id, sources }) => [id, new Set(sources)]))
  return new Map(
    before.flatMap(({ id, sources, ends }) => {
      const dropped = new Set(sources.filter((log) => extents.get(log)?.kind === 'current' && kept.get(id)?.has(log) !== true))
      return ends.filter(([log]) => dropped.has(log))
    }),
  )
}

function withLiveSources(boundary: Boundary, extents: ReadonlyMap<LogId, ConfirmedExtent>): Boundary {
  const ends = new Map(boundary.ends)
  const sources = boundary.sources.filter((log) => {
    const extent = extents.get(log)
    return extent?.kind === 'current' ? extent.first < (ends.get(log) ?? 0) : extent?.kind !== 'removed'
  })
  return sources.length === boundary.sources.length ? boundary : { ...boundary, sources }
}

/** A recovery can leave a log shorter than it was at a handover, and readers would wait for records that no longer exist. */
function lowered(boundary: Boundary, ends: ReadonlyMap<LogId, Position>): Boundary {
  if (boundary.ends.every(([log, end]) => end <= (ends.get(log) ?? end))) return boundary
  return { ...boundary, ends: boundary.ends.map(([log, end]) => [log, Math.min(end, ends.get(log) ?? end)]) }
}
