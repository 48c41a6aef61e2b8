// SPDX-License-Identifier: Apache-2.0
// Describes how a change of the topic settings ends the order across topics: by another ordering key, or by sending some topics of a key
// to other logs than the rest.
import { covers, filterLevels } from '#base/filter-relation'
import { stripeSetKeyOf } from '../client/stripe-set.ts'
import { formatOrderBy, type OrderBy, SPARKPLUG } from './order-key.ts'
import type { Placements } from './placement.ts'
import { changedFilters, filtersOf } from './policy-difference.ts'
import { regionsOf } from './regions.ts'
import { about, type Finding, merge, type TopicEffect } from './topic-effects.ts'
import type { TopicPolicy } from './topic-policy.ts'

/** Topics that are meant to keep their order if they agree in the levels of `orderBy`. */
interface Scope {
  readonly filter: string
  readonly orderBy: OrderBy
}

const ALL_TOPICS: Scope = { filter: '#', orderBy: [] }

export function orderEffects(
  before: TopicPolicy,
  after: TopicPolicy,
  placementsOf: (policy: TopicPolicy) => Placements,
  hasOneStripe: boolean,
): readonly TopicEffect[] {
  const [was, is] = [new Layout(before, placementsOf(before), hasOneStripe), new Layout(after, placementsOf(after), hasOneStripe)]
  const findingsIn = (region: string): readonly Finding[] => {
    if (ignoresKey(after, region) && !ignoresKey(before, region))
      return [about(region, 'no-effect', 'order_by does not apply with model = "independent"')]
    const [previous, current] = [before.orderOf(region), after.orderOf(region)]
    const isKept = (hasOneStripe && is.logsOf(region) !== undefined) || current?.every((level) => previous?.includes(level))
    if (previous !== undefined && !isKept)
      return [about(region, 'order-changes', `the order across topics that ${formatOrderBy(previous)} gives them ends`)]
    const known = was.separatedFrom(region)
    const scope = is.separatedFrom(region).find((filter) => !known.includes(filter))
    return scope === undefined
      ? []
      : [about(region, 'order-changes', `they use other logs than the rest of '${scope}', and are not ordered with it`)]
  }
  // Other effects report a change with too many regions.
  return merge((regionsOf(changedFilters(before, after), filtersOf([before, after])) ?? []).flatMap(findingsIn))
}

function ignoresKey(policy: TopicPolicy, region: string): boolean {
  const settings = policy.resolve(region)
  return settings.own('orderBy') !== undefined && settings.value('model') === 'independent'
}

class Layout {
  readonly #policy: TopicPolicy
  readonly #placements: Placements
  readonly #scopes: readonly Scope[]

  constructor(policy: TopicPolicy, placements: Placements, hasOneStripe: boolean) {
    const filters = [...policy.inputs.rows.filter(({ orderBy }) => orderBy !== undefined), SPARKPLUG].map(({ filter }) => filter)
    const keyed = filters.flatMap((filter) => {
      const orderBy = policy.orderOf(filter)
      return orderBy === undefined ? [] : { filter, orderBy }
    })
    this.#policy = policy
    this.#placements = placements
    this.#scopes = hasOneStripe ? [...keyed, ALL_TOPICS] : keyed
  }

  /** Equal for regions that share their logs. Undefined if each topic has its own. */
  logsOf(region: string): string | undefined {
    const { storage, model, set } = this.#placements.of(region)
    if (model === 'independent') return undefined
    return storage === 'memory' || !this.#policy.resolve(region).value('offline') ? 'memory' : `${storage} ${stripeSetKeyOf(set)}`
  }

  /** The filters of the scopes in which a key has topics both in the region and in other logs. */
  separatedFrom(region: string): readonly string[] {
    const levels = filterLevels(region)
    return this.#scopes
      .filter((scope) => covers(filterLevels(scope.filter), levels) && !hasWholeKeys(region, scope))
      .filter(({ filter }) => this.logsOf(filter) !== this.logsOf(region))
      .map(({ filter }) => filter)
  }
}

/** Whether a region narrows its scope only in the levels of the key. */
function hasWholeKeys(region: string, { filter, orderBy }: Scope): boolean {
  const [inner, outer] = [region.split('/'), filter.split('/')]
  if (filter.endsWith('#') && !region.endsWith('#')) return false
  return inner.every((level, at) => level === '+' || level === '#' || level === outer[at] || orderBy.includes(at + 1))
}
