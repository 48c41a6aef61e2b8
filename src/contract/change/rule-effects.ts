// SPDX-License-Identifier: Apache-2.0
// What a change of the ordered ACL rules allows that was denied, and which new rules can never decide. Rules are compared in pairs, and
// in doubt they overlap and do not cover each other. So a widening may be reported in vain, but a rule is never wrongly called shadowed.
import { isSame } from '#base/config/reload'
import type { RuleRow } from '#base/config/security-table'
import { covers, type FilterLevels, filterLevels, overlaps } from '#base/filter-relation'
import { userNameOf } from '#base/text/saslprep'
import type { Effect } from './effect.ts'

export interface RuleList {
  /** In evaluation order. */
  readonly rules: readonly RuleRow[]
  /** Names the rule at an index in a sentence. */
  readonly nameOf: (index: number) => string
}

/** What can happen to a request that no rule matches. Kafka ACLs and RabbitMQ permissions make both possible. */
export interface Fallback {
  readonly mayAllow: boolean
  readonly mayDeny: boolean
}

/** Bounds the pairs of rules and of their entries that one change compares, because a file may have a hundred thousand rules. */
const COMPARISONS_MAX = 200_000
const TOO_LARGE: Effect = {
  kind: 'access-widens',
  message: 'the change of the ACL rules is too large to check, and may allow what was denied',
}

/** Resources that can be open although security.acl_default is "deny". */
const OPEN_BY_DEFAULT = /^\$(kafka|replay)\//
/** Rules on these names are evaluated apart, so that a rule for all topics does not stand in for them. */
const SPELLED_OUT = /^(\$(kafka|replay|share|dlq)\/|%DLQ%)/
const MODE_PREFIX = /^\$(share|exclusive|delayed)(\/|$)/
const PLACEHOLDER = /%[cu]/

export function ruleEffects(before: RuleList, after: RuleList, fallback: Fallback): readonly Effect[] {
  const [removed, added] = changedRanges(before.rules, after.rules)
  if (removed.length + added.length === 0) return []
  const changed = [...removed, ...added].map(({ rule }) => rule)
  if (weightOf(changed) * Math.max(weightOf(before.rules), weightOf(after.rules)) > COMPARISONS_MAX) return [TOO_LARGE]
  const effects: Effect[] = []
  for (const { rule, index } of removed) {
    if (rule.permission === 'allow' || shadowOf(before.rules, rule, index) >= 0) continue
    const isOpen = fallback.mayAllow || rule.topics?.some((topic) => OPEN_BY_DEFAULT.test(topic)) === true
    if (decidesOtherwise(after.rules, rule, before.rules.slice(0, index)) ?? isOpen)
      effects.push({ kind: 'access-widens', message: `${before.nameOf(index)} no longer denies all ${describe(rule)}` })
  }
  for (const { rule, index } of added) {
    const shadow = shadowOf(after.rules, rule, index)
    if (shadow >= 0) {
      const message = `${after.nameOf(index)} never decides, because ${after.nameOf(shadow)} comes first and matches all that it does`
      effects.push({ kind: 'no-effect', message })
    } else if (rule.permission === 'allow' && (decidesOtherwise(before.rules, rule, after.rules.slice(0, index)) ?? fallback.mayDeny))
      effects.push({ kind: 'access-widens', message: `${after.nameOf(index)} allows ${describe(rule)}` })
  }
  return effects
}

/** The rules of each list between the start and the end that both have in common. */
function changedRanges(before: readonly RuleRow[], after: readonly RuleRow[]) {
  const shorter = Math.min(before.length, after.length)
  let [head, tail] = [0, 0]
  while (head < shorter && isSame(before[head], after[head])) head++
  while (head + tail < shorter && isSame(before.at(-1 - tail), after.at(-1 - tail))) tail++
  const rangeOf = (rules: readonly RuleRow[]) => rules.slice(head, rules.length - tail).map((rule, at) => ({ rule, index: head + at }))
  return [rangeOf(before), rangeOf(after)] as const
}

const weightOf = (rules: readonly RuleRow[]): number =>
  rules.reduce((sum, rule) => sum + Math.max(1, ...Object.values(rule).map((value) => (Array.isArray(value) ? value.length : 1))), 0)

const shadowOf = (rules: readonly RuleRow[], rule: RuleRow, index: number): number =>
  rules.findIndex((earlier, at) => at < index && ruleCovers(earlier, rule))

/**
 * Whether `others` decide some request of `rule` the opposite way; undefined if they leave some to the fallback. The requests of the
 * rules that precede it in its own list were never its to decide.
 */
function decidesOtherwise(others: readonly RuleRow[], rule: RuleRow, preceding: readonly RuleRow[]): boolean | undefined {
  let known: ReadonlySet<string> | undefined
  for (const other of others) {
    if (other.permission === rule.permission) {
      if (ruleCovers(other, rule)) return false
    } else if (rulesOverlap(other, rule)) {
      known ??= new Set(preceding.map((one) => JSON.stringify(one)))
      if (!known.has(JSON.stringify(other))) return true
    }
  }
  return undefined
}

/** Whether `outer` matches every request that `inner` matches. */
function ruleCovers(outer: RuleRow, inner: RuleRow): boolean {
  const includes = (key: 'users' | 'groups' | 'clientIds' | 'listeners' | 'ip' | 'qos' | 'exactFilters'): boolean => {
    const listed: readonly unknown[] | undefined = outer[key]
    return listed === undefined || inner[key]?.every((value) => listed.includes(value)) === true
  }
  return (
    (outer.action === 'all' || outer.action === inner.action) &&
    (['users', 'groups', 'clientIds', 'listeners', 'ip', 'qos', 'exactFilters'] as const).every(includes) &&
    (['userRegex', 'clientIdRegex', 'anonymous', 'retain'] as const).every((key) => (outer[key] ?? inner[key]) === inner[key]) &&
    topicsCover(outer, inner)
  )
}

function topicsCover(outer: RuleRow, inner: RuleRow): boolean {
  const wanted = matchesAllTopics(inner) ? inner.exactFilters : inner.topics
  if (wanted === undefined) return matchesAllTopics(outer)
  const fillsAlike = outer.permission === 'deny' || outer.multiLevelPlaceholders === true || inner.multiLevelPlaceholders !== true
  const coversTopic = (own: string, topic: string): boolean =>
    PLACEHOLDER.test(own) ? fillsAlike && covers(filterLevels(own), filterLevels(topic)) : covers(filterLevels(own), widestOf(topic))
  return wanted.every(
    (topic) => (matchesAllTopics(outer) && !SPELLED_OUT.test(topic)) || outer.topics?.some((own) => coversTopic(own, topic)) === true,
  )
}

function rulesOverlap(a: RuleRow, b: RuleRow): boolean {
  const share = <T>(one: readonly T[] | undefined, other: readonly T[] | undefined, meet = (x: T, y: T): boolean => x === y): boolean =>
    one === undefined || other === undefined || one.some((x) => other.some((y) => meet(x, y)))
  const topicsMeet = (x: string, y: string): boolean => MODE_PREFIX.test(x) || MODE_PREFIX.test(y) || overlaps(widestOf(x), widestOf(y))
  return (
    (a.action === 'all' || b.action === 'all' || a.action === b.action) &&
    share(a.users?.map(userNameOf), b.users?.map(userNameOf)) &&
    share(a.clientIds, b.clientIds) &&
    share(a.listeners, b.listeners) &&
    share(a.qos, b.qos) &&
    (matchesAllTopics(a) || matchesAllTopics(b) || share(a.topics, b.topics, topicsMeet))
  )
}

const matchesAllTopics = ({ topics, permission }: RuleRow): boolean =>
  topics === undefined || (permission === 'deny' && topics.includes('#'))

/** All that a filter can match, whatever fills its placeholders. In the names of AMQP, a dot separates levels too. */
function widestOf(topic: string): FilterLevels {
  const levels = topic.split(topic.startsWith('$amqp/') ? /[./]/ : '/')
  const first = levels.findIndex((level) => PLACEHOLDER.test(level))
  return filterLevels((first < 0 ? levels : [...levels.slice(0, first), '#']).join('/'))
}

const ACTIONS = Object.freeze({ publish: 'publishing', subscribe: 'subscribing', all: 'publishing and subscribing' })

function describe({ action, exactFilters, topics = exactFilters, users }: RuleRow): string {
  return `${ACTIONS[action]} to ${topics === undefined ? 'any topic' : listNames(topics)}${users === undefined ? '' : ` by ${listNames(users)}`}`
}

const NAMES_SHOWN_MAX = 3

/** Quotes the first few names, and counts the rest. */
export function listNames(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_SHOWN_MAX).map((name) => `'${name}'`)
  return shown.join(', ') + (names.length > shown.length ? ` and ${names.length - shown.length} more` : '')
}
