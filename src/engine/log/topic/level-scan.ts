// SPDX-License-Identifier: Apache-2.0
// Lists one level of a log's topics by a skip scan: a child costs at most one seek, however many topics lie below it.
//
// Rows are not quite in the order of the children. Characters such as '-' sort before '/', so 'a-b' lies between 'a' and 'a/x'. Once
// it has enough names, the scan therefore seeks to the subtrees that are still ahead although their names are not.
import { childOf, type LevelRange, mergeChildren, sortKeyOf, type TopicChild } from '#contract/client/directory/topic-level'
import { AFTER_SEPARATOR, type TopicRows } from '../store/topic-rows.ts'
import type { TopicRow } from './topic.ts'

/** Pages grow until one ends deep inside a subtree. */
const PAGE_ROWS = { min: 4, max: 256 } as const

export async function scanLevel(
  rows: Pick<TopicRows, 'scan'>,
  range: LevelRange,
  isListed: (row: TopicRow) => boolean,
): Promise<readonly TopicChild[]> {
  const { parent, count } = range
  const to = parent === '' ? undefined : parent.slice(0, -1) + AFTER_SEPARATOR
  const fromKey = sortKeyOf(range.from)
  const found = new Map<string, TopicChild>()
  let limit: number = PAGE_ROWS.min
  /** Where the scan continues, relative to `parent`. */
  let next: string | undefined = range.from
  while (next !== undefined) {
    const page: readonly TopicRow[] = await rows.scan(parent + next, to, limit)
    for (const row of page) {
      const child = childOf(parent, row.name)
      if (isListed(row) && sortKeyOf(child.name) >= fromKey) found.set(child.name, child)
    }
    if (page.length < limit) break
    const last = page.at(-1) as TopicRow
    const { name, hasChildren } = childOf(parent, last.name)
    const skipsSubtree = hasChildren && isListed(last)
    const isLargeSubtree = skipsSubtree && childOf(parent, (page[limit / 2] as TopicRow).name).name === name
    limit = isLargeSubtree ? PAGE_ROWS.min : Math.min(2 * limit, PAGE_ROWS.max)
    next = skipsSubtree ? name + AFTER_SEPARATOR : `${last.name.slice(parent.length)}\0`
    if (found.size >= count) next = nextSubtree((mergeChildren(found.values(), range).at(-1) as TopicChild).name, next)
  }
  return mergeChildren(found.values(), range)
}

/** The first position from `position` on that is inside the subtree of `lastName` or of an earlier name, which must be a prefix of it. */
function nextSubtree(lastName: string, position: string): string | undefined {
  let shared = 0
  while (shared < lastName.length && lastName[shared] === position[shared]) shared++
  for (let end = shared; end >= 0; end--) {
    if (position[end] === '/') return position
    if (position.charAt(end) < '/') return `${position.slice(0, end)}/`
  }
  return undefined
}
