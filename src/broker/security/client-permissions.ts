// SPDX-License-Identifier: Apache-2.0
// Evaluates one client's ACL rules. Publish decisions are cached by topic.

import { LazyMap } from '#base/collection/lazy-map'
import { covers, type FilterLevels, filterLevels, overlaps } from '#base/filter-relation'
import { hasWildcard, matches } from '#base/topic-filter'
import type { ClientRule, TopicPattern } from './access-rule.ts'
import { RuleIndex } from './rule-index.ts'

/** A bit for each QoS, without and with retain: see `publishBit`. */
export type PublishMask = number

export const PUBLISH_NONE: PublishMask = 0
export const PUBLISH_ALL: PublishMask = 0b111111

export const publishBit = (qos: number, retain: boolean): number => 1 << (retain ? qos + 3 : qos)

/** The cache is cleared when it reaches this size. */
export const TOPICS_MAX = 1024
/** From this many distinct topics, indexing the rules is cheaper than scanning them. */
const INDEX_FROM = 64

export class ClientPermissions {
  readonly #rules: readonly ClientRule[]
  readonly #fallback: boolean
  readonly #masks = new LazyMap<string, PublishMask>()
  /** Shared with the clients that have the same rules, or made for a client that has many topics. */
  #index: RuleIndex | undefined

  /** `fallback` applies when no rule matches. `index` is an existing index of `rules`, if any. */
  constructor(rules: readonly ClientRule[], fallback: boolean, index?: RuleIndex) {
    this.#rules = rules
    this.#fallback = fallback
    this.#index = index
  }

  publishMask(topic: string): PublishMask {
    const known = this.#masks.get(topic)
    if (known !== undefined) return known
    if (this.#masks.size >= TOPICS_MAX) this.#masks.clear()
    if (this.#masks.size >= INDEX_FROM) this.#index ??= new RuleIndex(this.#rules)
    const mask = this.#index === undefined ? this.#decidePublish(topic) : this.#maskOf(this.#index.find(topic))
    this.#masks.set(topic, mask)
    return mask
  }

  /** For a delayed publish. `name` includes the '$delayed/SECONDS/' prefix. */
  delayedPublishMask(topic: string, name: string): PublishMask {
    return this.#decidePublish(topic, name)
  }

  /**
   * Whether the client may receive every topic that the filter matches. An allow rule must cover the filter, while a deny rule need
   * only overlap it, so delivery needs no further check. `name` is the filter with its '$share/GROUP/' or '$exclusive/' prefix, if
   * any.
   */
  maySubscribe(filter: string, qos: number, name = filter): boolean {
    return this.ruleOnSubscribe(filter, qos, name) ?? this.#fallback
  }

  /** Like `maySubscribe`, but undefined if no rule matches. */
  ruleOnSubscribe(filter: string, qos: number, name = filter): boolean | undefined {
    const levels = filterLevels(filter)
    const whole = name === filter ? levels : filterLevels(name)
    const isTopic = name === filter && !hasWildcard(filter)
    const candidates = (isTopic ? this.#index?.find(filter) : undefined) ?? this.#rules
    const rule = candidates.find((candidate) => decidesSubscribe(candidate, levels, whole, qos))
    return rule?.allows
  }

  /** Whether the first matching rule denies this very filter, rather than topics that it matches. */
  deniesFilter(filter: string, qos: number, name: string): boolean {
    const [levels, whole] = [filterLevels(filter), filterLevels(name)]
    const first = this.#rules.find((rule) => decidesSubscribe(rule, levels, whole, qos, covers))
    return first?.allows === false && first.exact !== undefined
  }

  /** Like `maySubscribe`, but an allow rule need only overlap the filter, and a deny rule must cover it. */
  maySubscribePartly(filter: string, qos: number, name: string): boolean {
    const [levels, whole] = [filterLevels(filter), filterLevels(name)]
    return this.#rules.find((rule) => decidesSubscribe(rule, levels, whole, qos, rule.allows ? overlaps : covers))?.allows ?? this.#fallback
  }

  /** See `Access.ruleOnPublish`. */
  ruleOnPublish(topic: string, qos: number): boolean | undefined {
    const applies = (rule: ClientRule): boolean =>
      rule.publish && (maskOf(rule) & publishBit(qos, false)) !== 0 && (rule.patterns?.some(({ filter }) => matches(filter, topic)) ?? true)
    return (this.#index?.find(topic) ?? this.#rules).find(applies)?.allows
  }

  /** See `Access.ruleOnResource`. */
  ruleOnResource(name: string): boolean | undefined {
    const root = name.slice(0, name.indexOf('/'))
    const applies = ({ subscribe, named }: ClientRule): boolean =>
      subscribe && named?.some(({ filter, levels }) => levels[0] === root && matches(filter, name)) === true
    return this.#rules.find(applies)?.allows
  }

  /** Like `ruleOnSubscribe`, for a filter that begins with '$'. Rules for all topics do not count. */
  ruleOnPrefixed(filter: string, qos: number): boolean | undefined {
    const levels = filterLevels(filter)
    return this.#rules.find((rule) => decidesSubscribe({ ...rule, patterns: rule.named ?? [] }, levels, levels, qos))?.allows
  }

  /** Whether an allow rule spells out the topic's first level, for plain or shared subscriptions. */
  allowsExplicitly(topic: string, qos: number): boolean {
    const levels = filterLevels(topic)
    const names = ({ levels: written }: TopicPattern): boolean => {
      const inner = written[0] === '$share' ? written.slice(2) : written
      return inner[0] === levels[0] && covers(inner, levels)
    }
    return this.#hasPattern(true, qos, names)
  }

  /** Whether a deny rule overlaps the filter by a pattern other than '#'. */
  deniesExplicitly(filter: string, qos: number): boolean {
    const levels = filterLevels(filter)
    const names = (pattern: TopicPattern): boolean => pattern.filter !== '#' && overlaps(pattern.levels, levels)
    return this.#hasPattern(false, qos, names)
  }

  /** Whether an allow rule that spells out '$share' overlaps the shared subscription. */
  allowsGroup(sharedName: string, qos: number): boolean {
    const whole = filterLevels(sharedName)
    return this.#hasPattern(true, qos, ({ levels }) => overlaps(levels, whole))
  }

  /** See `Access.deniesSpecifically`. */
  deniesSpecifically(action: 'publish' | 'subscribe', topic: string, qos: number): boolean {
    const fits = ({ filter }: TopicPattern): boolean => matches(filter, topic)
    const first = (this.#index?.find(topic) ?? this.#rules).find(
      (rule) => concerns(rule, action, qos) && (rule.patterns?.some(fits) ?? true),
    )
    return first?.allows === false && first.named?.some((pattern) => pattern.filter !== '#' && fits(pattern)) === true
  }

  /** Whether the first rule for all topics is a denial. */
  deniesRest(action: 'publish' | 'subscribe', qos: number): boolean {
    return this.#rules.find((rule) => rule.patterns === undefined && concerns(rule, action, qos))?.allows === false
  }

  /** See `Access.deniesByName`. */
  deniesByName(name: string, qos: number): boolean {
    const levels = filterLevels(name)
    const counts = ({ allows, named }: ClientRule): boolean => allows || named?.some(({ filter }) => filter === name) === true
    return this.#rules.find((rule) => counts(rule) && decidesSubscribe(rule, levels, levels, qos))?.allows === false
  }

  #hasPattern(allows: boolean, qos: number, fits: (pattern: TopicPattern) => boolean): boolean {
    return this.#rules.some((rule) => rule.allows === allows && concernsSubscribe(rule, qos) && rule.named?.some(fits))
  }

  #decidePublish(topic: string, name = topic): PublishMask {
    const applies = ({ patterns }: ClientRule): boolean =>
      patterns?.some(({ filter, hasModePrefix }) => matches(filter, hasModePrefix ? name : topic)) ?? true
    return this.#maskOf(this.#rules, applies)
  }

  /** `applies` selects the rules that match the topic; by default, all do. */
  #maskOf(rules: readonly ClientRule[], applies?: (rule: ClientRule) => boolean): PublishMask {
    let allowed = 0
    let open = PUBLISH_ALL
    for (const rule of rules) {
      if (!rule.publish || applies?.(rule) === false) continue
      const decided = open & maskOf(rule)
      if (rule.allows) allowed |= decided
      open &= ~decided
      if (open === 0) return allowed
    }
    return this.#fallback ? allowed | open : allowed
  }
}

/** Whether the rule matches the subscription. `whole` is the filter including its prefix. */
function decidesSubscribe(
  rule: ClientRule,
  levels: FilterLevels,
  whole: FilterLevels,
  qos: number,
  relation = rule.allows ? covers : overlaps,
): boolean {
  if (!concernsSubscribe(rule, qos)) return false
  if (rule.exact !== undefined) return rule.exact.some((pattern) => isSame(pattern.levels, pattern.hasModePrefix ? whole : levels))
  const fits = ({ levels: written, hasModePrefix }: TopicPattern): boolean => {
    if (!hasModePrefix) return relation(written, levels)
    // Behind a prefix too, only an allow rule that spells it out grants a first level that begins with '$'.
    const isSpelledOut = !levels[0]?.startsWith('$') || written[whole.length - levels.length] === levels[0]
    return (isSpelledOut || !rule.allows) && relation(written, whole)
  }
  return rule.patterns?.some(fits) ?? true
}

const isSame = (a: FilterLevels, b: FilterLevels): boolean => covers(a, b) && covers(b, a)

const concernsSubscribe = ({ subscribe, qosMask }: ClientRule, qos: number): boolean => subscribe && (qosMask & (1 << qos)) !== 0

const concerns = (rule: ClientRule, action: 'publish' | 'subscribe', qos: number): boolean =>
  action === 'subscribe' ? concernsSubscribe(rule, qos) : rule.publish && (maskOf(rule) & publishBit(qos, false)) !== 0

function maskOf({ qosMask, retain }: ClientRule): PublishMask {
  return (retain === true ? 0 : qosMask) | (retain === false ? 0 : qosMask << 3)
}
