// SPDX-License-Identifier: Apache-2.0
// Marks: the ranges of recovery points that need an object which cannot be read. They are part of the backup's row.
import type { LogId } from '#contract/client/engine-client'
import type { ObjectFlaw } from '#contract/client/object-flaw'

export interface Mark {
  readonly first: number
  /** Absent until a point has been written that does not need the object. */
  readonly last?: number | undefined
  /** The first such object that was found. There may be more. */
  readonly object: string
  readonly problem: string
  /** Set for an object of the backup itself. */
  readonly flaw?: ObjectFlaw | undefined
  /** Set for a pack or an intake object. */
  readonly log?: LogId | undefined
}

const MARKS_MAX = 32

export const markOf = (marks: readonly Mark[] | undefined, number: number): Mark | undefined =>
  marks?.find(({ first, last = number }) => first <= number && number <= last)

export const isOpen = ({ last }: Mark): boolean => last === undefined

/** Beyond the limit, the oldest closed marks are joined, which also marks the points between them. */
export function withMarks(marks: readonly Mark[], added: readonly Mark[]): readonly Mark[] {
  const isNew = ({ object, last }: Mark): boolean => last !== undefined || !marks.some((mark) => isOpen(mark) && mark.object === object)
  const all = [...marks, ...added.filter(isNew)]
  const closed = all.filter((mark) => !isOpen(mark)).sort((a, b) => a.first - b.first)
  const joined = closed.splice(0, Math.max(0, closed.length - MARKS_MAX + 1))
  const oldest = joined.slice(0, 1).map((mark) => ({ ...mark, last: Math.max(...joined.map(({ last = 0 }) => last)) }))
  return [...oldest, ...closed, ...all.filter(isOpen).slice(0, MARKS_MAX)]
}

/** Ends the open marks of `objects` before the point with this number. */
export const closeMarks = (marks: readonly Mark[], objects: ReadonlySet<string>, number: number): readonly Mark[] =>
  marks.flatMap((mark) => {
    if (!isOpen(mark) || !objects.has(mark.object)) return mark
    return mark.first < number ? { ...mark, last: number - 1 } : []
  })
