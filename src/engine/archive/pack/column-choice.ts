// SPDX-License-Identifier: Apache-2.0
// Uses a pack's directory to select the columns that may contain a matching topic.

import { partitionPoint } from '#base/collection/binary-search'
import { literalPrefix, matches } from '#base/topic-filter'
import type { FilterSet } from '../../log/read/filter-set.ts'
import { BOUND_LENGTH_MAX, boundOf, type ColumnBounds, type PackDirectory } from './format/pack-directory.ts'
import { STEP_ITEMS, type Steps } from './steps.ts'

/** Returns column indexes in ascending order. */
export function* chooseColumns({ columns, bloom }: PackDirectory, filters: FilterSet): Steps<number[]> {
  if (filters.all) return [...columns.keys()]
  const chosen = new Set<number>()
  let scanned = 0
  const chooseTopic = (topic: string): void => {
    if (!bloom.mayHave(topic)) return
    const bound = boundOf(topic)
    for (let at = firstReaching(columns, bound); at < columns.length && (columns[at] as ColumnBounds).first <= bound; at++) chosen.add(at)
  }
  for (const topic of filters.exact) {
    chooseTopic(topic)
    if (++scanned % STEP_ITEMS === 0) yield
  }
  for (const filter of filters.wildcards) {
    const prefix = literalPrefix(filter)
    // 'a/#' matches 'a', which is not sorted among the topics that begin with 'a/'.
    if (prefix !== '' && filter === `${prefix}#`) chooseTopic(prefix.slice(0, -1))
    const bound = boundOf(prefix)
    for (let at = firstReaching(columns, bound); at < columns.length; at++) {
      const column = columns[at] as ColumnBounds
      if (column.first > bound && !column.first.startsWith(bound)) break
      if (!chosen.has(at) && mayMatch(filter, column)) chosen.add(at)
      if (++scanned % STEP_ITEMS === 0) yield
    }
    if (++scanned % STEP_ITEMS === 0) yield
  }
  return [...chosen].sort((a, b) => a - b)
}

/** The first column that does not end before `bound`. */
function firstReaching(columns: readonly ColumnBounds[], bound: string): number {
  return partitionPoint(0, columns.length, (at) => (columns[at] as ColumnBounds).last < bound)
}

/** Compares the filter with the levels that all topics of the column begin with. */
function mayMatch(filter: string, { first, last }: ColumnBounds): boolean {
  if (filter === '#') return !(first.startsWith('$') && last.startsWith('$'))
  if (first === last && first.length < BOUND_LENGTH_MAX) return matches(filter, first)
  let sharedLength = 0
  while (sharedLength < first.length && first[sharedLength] === last[sharedLength]) sharedLength++
  const shared = first.slice(0, sharedLength).split('/').slice(0, -1)
  const levels = filter.split('/')
  for (const [at, level] of shared.entries()) {
    if (levels[at] === '#') return true
    if (levels[at] !== '+' && levels[at] !== level) return false
  }
  return levels.length > shared.length
}
