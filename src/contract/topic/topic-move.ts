// SPDX-License-Identifier: Apache-2.0
// The difference between two placement plans: which topics change their logs, and between which locations.
//
//   location := storage ' ' set key          the stripes of one set
//             | storage ' *'                 the independent logs of the moved topics

import { FilterList } from '#base/collection/filter-list'
import { isSame } from '#base/config/same-value'
import { covers, type FilterLevels, filterLevels, overlaps } from '#base/filter-relation'
import { hasWildcard, INTERNAL_TOPIC_PREFIX } from '#base/topic-filter'
import type { LogDescription } from '../client/engine-client.ts'
import { stripeSetKeyOf } from '../client/stripe-set.ts'
import type { Placements } from './placement.ts'
import { changedFilters, filtersOf } from './policy-difference.ts'
import { regionsOf } from './regions.ts'

interface Region {
  readonly filter: string
  readonly isMoved: boolean
}

/** Stored as JSON. */
export interface MoveDescription {
  /** Narrower ones first, so that the first match decides. */
  readonly regions: readonly Region[]
  /** Whether the topics outside all regions move. No filter names all topics that begin with '$'. */
  readonly movesOthers: boolean
  /** Both are absent if the plans have too many regions to compare. Every topic and every log then takes part. */
  readonly from?: readonly string[]
  readonly to?: readonly string[]
}

/** Stands for the topics outside all regions. */
const OTHER_TOPIC = '$'
const INTERNAL_TOPICS = `${INTERNAL_TOPIC_PREFIX}#`
const NAMED_FILTERS_MAX = 3

/** Where a topic's messages can be written. A memory topic can be forced to be durable, and an independent one to share a log. */
export function locationsOf(placements: Placements, topic: string): readonly string[] {
  const { storage, model, set } = placements.of(topic)
  return (storage === 'memory' ? [storage, 'segment'] : [storage]).flatMap((type) => [
    ...(model === 'independent' ? [`${type} *`] : []),
    `${type} ${type === 'memory' ? '' : (stripeSetKeyOf(set) ?? '')}`,
  ])
}

/** Undefined for the logs of partitions and queues, to which no topic is routed. */
export function locationOfLog({ storage, set = '', topic, partition, holdsPartitions, holdsQueues }: LogDescription): string | undefined {
  return partition !== undefined || holdsPartitions || holdsQueues ? undefined : `${storage} ${topic === undefined ? set : '*'}`
}

export class TopicMove {
  readonly description: MoveDescription
  readonly #regions: readonly (Region & { readonly levels: FilterLevels })[]
  readonly #byTopic: FilterList<Region>

  constructor(description: MoveDescription) {
    this.description = description
    this.#regions = description.regions.map((region) => ({ ...region, levels: filterLevels(region.filter) }))
    this.#byTopic = new FilterList(description.regions)
  }

  /** Undefined if no topic changes its log. */
  static between(before: Placements, after: Placements): TopicMove | undefined {
    if (isSame(before.plan, after.plan)) return undefined
    const differs = (topic: string): boolean => locationsOf(before, topic).join() !== locationsOf(after, topic).join()
    const changed = [...changedFilters(before.policy, after.policy), INTERNAL_TOPICS]
    const filters = regionsOf(changed, filtersOf([before.policy, after.policy]))
    if (filters === undefined) return new TopicMove({ regions: [], movesOthers: true })
    const moved = new Set([...filters, OTHER_TOPIC].filter(differs))
    if (moved.size === 0) return undefined
    const locationsIn = (placements: Placements) => [...new Set([...moved].flatMap((filter) => locationsOf(placements, filter)))]
    return new TopicMove({
      regions: filters.map((filter) => ({ filter, isMoved: moved.has(filter) })),
      movesOthers: moved.has(OTHER_TOPIC),
      from: locationsIn(before),
      to: locationsIn(after),
    })
  }

  /** Filters that cover the moved topics, apart from `movesOthers`. */
  get filters(): readonly string[] {
    const filters = this.#regions.filter(({ filter, isMoved }) => isMoved && filter !== INTERNAL_TOPICS).map(({ filter }) => filter)
    return filters.length === 0 ? ['#'] : filters
  }

  /** Equal for moves with the same targets. */
  get targetsKey(): string {
    const { to, regions } = this.description
    return JSON.stringify([to, to?.some((location) => location.endsWith(' *')) && regions])
  }

  get leavesMemory(): boolean {
    return this.description.from?.includes('memory ') !== false
  }

  /** Names the topics in a message. */
  toString(): string {
    const { filters } = this
    const named = filters.slice(-NAMED_FILTERS_MAX).map((filter) => `'${filter}'`)
    return `topics ${named.join(', ')}${filters.length > named.length ? ` and ${filters.length - named.length} more` : ''}`
  }

  /** Whether the topic moves, or some topic under the filter may. */
  concerns(filter: string): boolean {
    const { movesOthers } = this.description
    if (!hasWildcard(filter)) return this.#byTopic.first(filter)?.isMoved ?? movesOthers
    const wanted = filterLevels(filter)
    return this.#regions.find(({ levels, isMoved }) => (isMoved ? overlaps : covers)(levels, wanted))?.isMoved ?? movesOthers
  }

  isSource(log: LogDescription): boolean {
    return this.#isAmong(log, this.description.from)
  }

  isTarget(log: LogDescription): boolean {
    return this.#isAmong(log, this.description.to)
  }

  #isAmong(log: LogDescription, locations: readonly string[] | undefined): boolean {
    const location = locationOfLog(log)
    return location !== undefined && locations?.includes(location) !== false && (log.topic === undefined || this.concerns(log.topic))
  }
}
