// SPDX-License-Identifier: Apache-2.0
// Divides the topics under some filters into regions whose topics all match the same rows, so that a question about any number of topics
// costs one lookup per region. A region is named by a filter, and holds its topics that are in no narrower region.
import { covers, type FilterLevels, filterLevels, intersection, overlaps } from '#base/filter-relation'
import { hasWildcard } from '#base/topic-filter'

/** Crossing wildcards can make exponentially many regions. These bounds keep a call to some tens of milliseconds. */
const COMPARISONS_MAX = 2_000_000
const REGIONS_MAX = 4096

/** The regions that `rows` make within `filters`, narrower ones first. Undefined if there are too many. */
export function regionsOf(filters: Iterable<string>, rows: Iterable<string>): readonly string[] | undefined {
  const regions = new Set<string>()
  let comparisonsLeft = COMPARISONS_MAX
  const divide = (region: FilterLevels, candidates: readonly FilterLevels[], from: number): boolean => {
    const filter = region.join('/')
    regions.add(filter === '+/#' ? '#' : filter)
    const others = hasWildcard(filter) ? candidates.slice(from) : []
    comparisonsLeft -= others.length + region.length
    if (comparisonsLeft < 0 || regions.size > REGIONS_MAX) return false
    const dividing = others.filter((row) => overlaps(row, region) && !covers(row, region))
    return dividing.every((row, at) => divide(intersection(region, row), dividing, at + 1))
  }
  const distinct = [...new Set(filters)]
  const candidates = distinct.some(hasWildcard) ? Array.from(new Set(rows), filterLevels) : []
  if (!distinct.every((filter) => divide(filterLevels(filter), candidates, 0))) return undefined
  const ranked = Array.from(regions, (filter) => ({ filter, rank: narrowness(filter) }))
  return ranked.sort((a, b) => b.rank - a.rank).map(({ filter }) => filter)
}

/** Higher than that of every filter that covers this one. */
const narrowness = (filter: string): number =>
  filterLevels(filter).reduce((sum, level) => sum + (level === '#' ? -1 : level === '+' ? 1 : 2), 0)
