// SPDX-License-Identifier: Apache-2.0
// Chooses the topics whose publishers are refused. As with the dynamic thresholds of a switch's shared buffer, a filter may grow only while
// the room that is left exceeds a fraction of its own backlog. So the largest stops first, and leaves room for all smaller ones (D-4042).
import { groupBy } from '#base/collection/group-by'
import { hasWildcard } from '#base/topic-filter'
import { REFUSED_FILTER_CHARS_MAX, REFUSED_FILTERS_MAX, type RefusedFilter } from '#contract/client/cluster/disk-pressure'
import type { Backlog } from './unread-usage.ts'

/** Publishers resume once the room is this multiple of what has stopped them. */
const RESUME_FACTOR = 1.25
/** Every backlog leaves this multiple of the smallest one, since history is deleted a file at a time. */
const RESERVE_MIN = 2
/** More small filters of one form than this count as one, as when each device has its own. */
const SEPARATE_FILTERS_MAX = 8
/** A filter with less than this part of all backlogs is small. */
const SMALL_PART = 1 / 16
/** Where a few topics have most of a filter's backlog, the others go on until this part of its reserve is left. */
const HEAVY = { topicPart: 1 / 8, togetherPart: 3 / 4, reservePart: 1 / 2 } as const

export interface RefusalLimits {
  /** The space that backlogs can still take. */
  readonly roomBytes: number
  /** The room that a filter must leave for each byte of its backlog. */
  readonly reservePart: number
  /** The part of the room that may stay occupied. The largest backlog must leave it in addition. */
  readonly slackBytes: number
  /** A smaller backlog is never a reason. */
  readonly backlogBytesMin: number
}

/** The backlogs that a filter holds. */
export interface FilterBacklog extends RefusedFilter {
  readonly backlogs: ReadonlySet<Backlog>
  readonly bytes: number
}

export const keyOf = ({ tenant, filter, isPartitioned }: RefusedFilter): string => `${tenant} ${isPartitioned} ${filter}`

/** The largest first. */
export function backlogsByFilter(backlogs: readonly Backlog[]): readonly FilterBacklog[] {
  const each = backlogs.flatMap((backlog) =>
    backlog.holders.map(({ filter }) => joined({ ...backlog, filter: shortened(filter) }, [backlog])),
  )
  const filters = groupsOf(each, keyOf).map((group) => joined(group[0], group.flatMap(backlogsOf)))
  const smallBytes = SMALL_PART * sumOf(backlogs)
  const isSmall = ({ bytes, isPartitioned }: FilterBacklog): boolean => bytes < smallBytes && !isPartitioned
  // First the filters with the same first level, then those with only the same depth.
  const merged = [1, 0].reduce((all, levels) => [...all.filter((one) => !isSmall(one)), ...widened(all.filter(isSmall), levels)], filters)
  return merged.sort((a, b) => b.bytes - a.bytes)
}

export function chooseRefusals(
  filters: readonly FilterBacklog[],
  { roomBytes, slackBytes, reservePart, backlogBytesMin }: RefusalLimits,
  current: readonly RefusedFilter[],
): readonly RefusedFilter[] {
  const refused = new Set(current.map(keyOf))
  const chosen = new Map<string, RefusedFilter>()
  for (const backlog of filters) {
    const { tenant, filter, isPartitioned, bytes } = backlog
    const usableBytes = backlog === filters[0] ? roomBytes - slackBytes : roomBytes
    const isDue = (candidate: RefusedFilter, part: number): boolean =>
      bytes >= backlogBytesMin &&
      usableBytes <
        Math.max(bytes * reservePart * part, RESERVE_MIN * backlogBytesMin) * (refused.has(keyOf(candidate)) ? RESUME_FACTOR : 1)
    const heavy = heavyTopicsOf(backlog).map((topic) => ({ tenant, filter: shortened(topic), isPartitioned }))
    const whole = { tenant, filter, isPartitioned }
    const due = isDue(whole, heavy.length === 0 ? 1 : HEAVY.reservePart) ? [whole] : heavy.filter((topic) => isDue(topic, 1))
    for (const one of due) if (chosen.size < REFUSED_FILTERS_MAX) chosen.set(keyOf(one), one)
  }
  return [...chosen].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, one]) => one)
}

function heavyTopicsOf({ filter, backlogs, bytes }: FilterBacklog): readonly string[] {
  if (!hasWildcard(filter)) return []
  const heavy = groupsOf([...backlogs], ({ topic }) => topic).filter((group) => sumOf(group) >= bytes * HEAVY.topicPart)
  return sumOf(heavy.flat()) >= bytes * HEAVY.togetherPart ? heavy.map(([{ topic }]) => topic) : []
}

/** Joins the filters that have the same depth and agree in their first `levels`, with '+' where they differ. */
function widened(filters: readonly FilterBacklog[], levels: number): readonly FilterBacklog[] {
  const formOf = ({ tenant, filter }: FilterBacklog): string => {
    const parts = filter.split('/')
    // '+' would not match a first level with '$'.
    return `${tenant} ${parts.length} ${filter.endsWith('#')} ${levels > 0 || filter.startsWith('$') ? parts[0] : ''}`
  }
  return groupsOf(filters, formOf).flatMap((group) => {
    if (group.length <= SEPARATE_FILTERS_MAX) return group
    const common = group.map(({ filter }) => filter.split('/')).reduce((a, b) => a.map((level, at) => (level === b[at] ? level : '+')))
    return joined({ ...group[0], filter: common.join('/') }, group.flatMap(backlogsOf))
  })
}

/** A filter that covers this one and is short enough to announce. */
function shortened(filter: string): string {
  if (filter.length <= REFUSED_FILTER_CHARS_MAX) return filter
  return `${filter.slice(0, filter.lastIndexOf('/', REFUSED_FILTER_CHARS_MAX - 2) + 1)}#`
}

function joined({ tenant, filter, isPartitioned }: RefusedFilter, backlogs: readonly Backlog[]): FilterBacklog {
  const distinct = new Set(backlogs)
  return { tenant, filter, isPartitioned, backlogs: distinct, bytes: sumOf([...distinct]) }
}

const backlogsOf = ({ backlogs }: FilterBacklog): Backlog[] => [...backlogs]

const sumOf = (backlogs: readonly Backlog[]): number => backlogs.reduce((sum, { bytes }) => sum + bytes, 0)

const groupsOf = <Item>(items: readonly Item[], groupOf: (item: Item) => string) =>
  [...groupBy(items, groupOf).values()] as [Item, ...Item[]][]
