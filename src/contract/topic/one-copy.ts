// SPDX-License-Identifier: Apache-2.0
// Which topics can have messages in a shared log with one copy. Those messages stay there when the setting is removed.
import { filterLevels, overlaps } from '#base/filter-relation'
import { changedFilters, filtersOf } from './policy-difference.ts'
import { regionsOf } from './regions.ts'
import type { TopicPolicy } from './topic-policy.ts'
import type { TopicResolver } from './topic-resolver.ts'

/** Keeps the list small beside the stored settings. A longer one becomes `ALL`. */
const FORMER_LENGTH_MAX = 8_000
/** Also stands for the topics that begin with '$'. */
const ALL = '#'

/** A Kafka topic, whose name has one level, can choose one replica by itself. */
const hasOneCopy = (policy: TopicPolicy, region: string): boolean =>
  policy.resolve(region).redundancy(/^[^/]*(\/#)?$/.test(region) ? 1 : undefined).copies === 1

export function mayHaveOneCopy(topics: TopicResolver, filter: string): boolean {
  const levels = filterLevels(filter)
  if (topics.formerOneCopy.some((former) => former === ALL || overlaps(filterLevels(former), levels))) return true
  const policies = [topics, ...topics.holds].map(({ policy }) => policy)
  return topics.regionsWithin([filter])?.some((region) => policies.some((policy) => hasOneCopy(policy, region))) ?? true
}

/** Extends `former` by filters that cover the topics which get more copies in the step from `before` to `after`. */
export function withFormerOneCopy(former: readonly string[], before: TopicPolicy, after: TopicPolicy): readonly string[] {
  const { defaults, rows } = before.inputs
  if (![defaults, ...rows].some(({ copies }) => copies === 1)) return former
  const gainsCopies = (region: string): boolean =>
    [undefined, 1].some(
      (chosen) => before.resolve(region).redundancy(chosen).copies === 1 && after.resolve(region).redundancy(chosen).copies !== 1,
    )
  const added = regionsOf(changedFilters(before, after), filtersOf([before, after]))?.filter(gainsCopies) ?? [ALL]
  const filters = [...new Set([...former, ...added])]
  return filters.join().length > FORMER_LENGTH_MAX ? [ALL] : filters
}
