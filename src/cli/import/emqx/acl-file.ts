// SPDX-License-Identifier: Apache-2.0
// Translates EMQX's acl.conf into ACL rules. Both take the first rule that matches, so the order is kept.
import { filterLevels, overlaps } from '#base/filter-relation'
import { hasWildcard } from '#base/topic-filter'
import type { Table } from '../../text/toml.ts'
import type { Report } from '../report.ts'
import { clientsOf, type RuleContext } from './acl-clients.ts'
import { type Topics, topicsOf, VERSION_4_PLACEHOLDER, VERSION_5_PLACEHOLDER } from './acl-topics.ts'
import { itemsOf, parseTerms, type Statement, type Term, textOf } from './erlang-terms.ts'

type Version = RuleContext['version']

export interface AclOptions {
  readonly version: Version
  /** What EMQX does when no rule matches, which acl.conf does not say. */
  readonly noMatch: string | undefined
}

interface Action {
  readonly action: 'publish' | 'subscribe' | 'all'
  readonly qos?: readonly number[] | undefined
  readonly retain?: boolean | undefined
}

interface Rule extends Action, Topics {
  readonly at: string
  readonly isDenial: boolean
  readonly clients: readonly Table[]
}

const ALL: Term = { kind: 'atom', text: 'all' }
const ACTIONS: ReadonlyMap<string | undefined, Action['action']> = new Map([
  ['publish', 'publish'],
  ['subscribe', 'subscribe'],
  ['pubsub', 'all'],
  ['all', 'all'],
])

export const isAclFile = (path: string, text: string): boolean => /\.conf$/i.test(path) || /^\s*(%|\{\s*'?(allow|deny)\b)/.test(text)

/** One rule matches everything, so the result does not depend on `security.acl_default`. */
export function translateAcl(path: string, text: string, options: AclOptions, report: Report): readonly Table[] {
  const statements = parseTerms(path, text, report)
  if (statements.length === 0 && report.errors === 0) report.error(path, 'the file has no rules')
  const version = options.version ?? versionOf(path, statements, report)
  const rules = statements.flatMap((statement) => ruleOf(statement, version, report) ?? [])
  if (report.errors > 0) return []
  const end = rules.findIndex(matchesEverything)
  for (const { at } of end < 0 ? [] : rules.splice(end + 1)) report.warn(at, 'not imported: an earlier rule matches everything')
  if (end < 0) rules.push(catchAll(path, options.noMatch !== 'allow'))
  if (end < 0 && options.noMatch === undefined)
    report.warn(path, "whatever matches no rule is denied; pass --no-match allow if that is EMQX's authorization.no_match or acl_nomatch")
  warnOfDenials(rules, report)
  warnOfGrants(path, rules, version, report)
  const covered = coverDollarTopics(rules, report)
  // A node refuses allow rules alone, unless its default is explicit.
  const isComplete = covered.some(matchesEverything) && covered.some(({ isDenial }) => isDenial)
  const complete = [...covered, ...(isComplete ? [] : [catchAll(path, true)])]
  return [...complete.flatMap(tablesOf), ...(covered.some(deniesAllReads) ? [ANY_GROUP] : [])]
}

/** EMQX lets a reader join any shared subscription, which a denial of all topics would prevent here. As the last rule, this grants no topic. */
const ANY_GROUP: Table = { permission: 'allow', action: 'subscribe', topics: ['$share/#'] }

const deniesAllReads = ({ isDenial, action, filters }: Rule): boolean =>
  isDenial && action !== 'publish' && (filters?.includes('#') ?? true)

const catchAll = (at: string, isDenial: boolean): Rule => ({ at, isDenial, clients: [{}], action: 'all', filters: undefined, exact: [] })

const matchesEverything = ({ clients, action, qos, retain, filters }: Rule): boolean =>
  action === 'all' && (qos ?? retain ?? filters) === undefined && clients.some((client) => Object.keys(client).length === 0)

/** Goes by the keywords that only one version accepts, and then by the placeholders. */
function versionOf(path: string, statements: readonly Statement[], report: Report): Version {
  const leaves = (term: Term): readonly Term[] => ('items' in term ? term.items.flatMap(leaves) : [term])
  const all = statements.flatMap(({ term }) => leaves(term))
  const actions = statements.map(({ term }) => itemsOf(term, 'tuple')?.[2])
  const has = (kind: 'atom' | 'string', pattern: RegExp): boolean => all.some((term) => pattern.test(textOf(term, kind) ?? ''))
  const isKeyword4 = has('atom', /^pubsub$/)
  const isKeyword5 = has('atom', /^(username|clientid|re|qos|retain)$/) || actions.some((action) => textOf(action, 'atom') === 'all')
  if (isKeyword4 !== isKeyword5) return isKeyword4 ? '4' : '5'
  const [has4, has5] = [has('string', VERSION_4_PLACEHOLDER), has('string', VERSION_5_PLACEHOLDER)]
  if (has4 && has5) return report.error(path, 'the file has the placeholders of both EMQX 4 and 5: pass --emqx-version')
  if (has4 === has5) return undefined
  return has4 ? '4' : '5'
}

function ruleOf({ at, term }: Statement, version: Version, report: Report): Rule | undefined {
  const items = itemsOf(term, 'tuple') ?? []
  const [head, who, what = ALL, topics = ALL] = items
  const permission = textOf(head, 'atom')
  const isShort = textOf(who, 'atom') === 'all' || textOf(itemsOf(who, 'tuple')?.[0], 'atom') === 'security_profile'
  if ((permission !== 'allow' && permission !== 'deny') || !(items.length === 4 || (items.length === 2 && isShort)))
    return report.error(at, 'expected {allow | deny, CLIENTS, ACTION, TOPICS} or {allow | deny, all}')
  const isDenial = permission === 'deny'
  const context: RuleContext = { isDenial, version, warn: (text) => report.warn(at, text), error: (text) => report.error(at, text) }
  const action = actionOf(what)
  if (action === undefined)
    return report.error(at, 'expected the action publish, subscribe, pubsub or all, or one such as {publish, [{qos, 1}, {retain, false}]}')
  return { at, isDenial, clients: clientsOf(who, context), ...action, ...topicsOf(topics, context) }
}

function actionOf(term: Term): Action | undefined {
  const [name, list = { kind: 'list', items: [] }, ...rest] = itemsOf(term, 'tuple') ?? [term]
  const action = ACTIONS.get(textOf(name, 'atom'))
  const options = itemsOf(list, 'list')?.map((option) => itemsOf(option, 'tuple') ?? [])
  if (action === undefined || options === undefined || rest.length > 0) return undefined
  const valuesOf = (key: string) =>
    options.flatMap(([tag, ...values]) => (textOf(tag, 'atom') === key && values.length === 1 ? values : []))
  const [levels, flags] = [valuesOf('qos'), valuesOf('retain').map((flag) => textOf(flag, 'atom'))]
  const qos = levels.flatMap((level) => itemsOf(level, 'list') ?? level).map((level) => Number(textOf(level, 'integer')))
  const isValid = qos.every((level) => level <= 2) && flags.every((flag) => flag === 'true' || flag === 'false' || flag === 'all')
  if (!isValid || levels.length + flags.length < options.length) return undefined
  const [flag = 'all'] = flags
  return {
    action,
    qos: levels.length === 0 ? undefined : [...new Set(qos)],
    retain: flag === 'all' || action === 'subscribe' ? undefined : flag === 'true',
  }
}

/** EMQX compares a subscription's filter as if it were a topic, so a wider filter escapes a denial. Here it does not. */
function warnOfDenials(rules: readonly Rule[], report: Report): void {
  const laterGrants = new Set<string>()
  for (const { at, isDenial, action, filters, exact } of rules.toReversed()) {
    if (action === 'publish') continue
    if (!isDenial) {
      for (const filter of [...(filters ?? ['#', '$SYS/#']), ...exact]) if (hasWildcard(filter)) laterGrants.add(filter)
      continue
    }
    const reachable = filters?.find((filter) => !/^(\$[^/]*\/)?#$/.test(filter) && overlapsAny(filter, laterGrants))
    if (reachable !== undefined)
      report.warn(
        at,
        `wildcard subscriptions that include '${reachable}' are refused, although EMQX accepts them; security.denied_subscribe = "filter" accepts them without the denied topics`,
      )
    if (exact.includes('#') !== exact.includes('+/#'))
      report.warn(at, "subscriptions to both '#' and '+/#' are refused, since they are equivalent")
  }
}

function overlapsAny(filter: string, others: Iterable<string>): boolean {
  const levelsOf = (text: string) => filterLevels(text).map((level) => (/%[cu]/.test(level) ? '+' : level))
  const levels = levelsOf(filter)
  for (const other of others) if (overlaps(levels, levelsOf(other))) return true
  return false
}

function warnOfGrants(path: string, rules: readonly Rule[], version: Version, report: Report): void {
  const warn = (text: string, applies: (rule: Rule, filters: readonly string[]) => boolean): void => {
    const found = rules.filter((rule) => !rule.isDenial && applies(rule, rule.filters ?? []))
    if (found.length > 0) report.warn(found[0]?.at ?? path, found.length > 1 ? `${text} (${found.length} rules)` : text)
  }
  const has = (filters: readonly string[], pattern: RegExp): boolean => filters.some((filter) => pattern.test(filter))
  warn(
    'a user name counts only once it is authenticated, so import the users too',
    ({ clients }, filters) => has(filters, /%u/) || clients.some((client) => 'users' in client || 'user_regex' in client),
  )
  warn('a name or id with "+", "#", "/" or a leading "$" gets no access from a placeholder', (_, filters) => has(filters, /%[cu]/))
  warn(
    "a grant of 'a/+' does not allow a subscription to 'a/#', which EMQX may accept",
    ({ action }, filters) => action !== 'publish' && has(filters, /\+(\/#)?$/),
  )
  if (version !== '5')
    warn(
      'a leading wildcard grants no topics that begin with "$", such as $SYS, which it does in EMQX 4',
      (_, filters) => has(filters, /^[+#]/) && !has(filters, /^\$SYS\/#/),
    )
}

/** In EMQX 4 and early versions of 5, a leading wildcard also denies topics that begin with '$'. Here only '#' does. */
function coverDollarTopics(rules: readonly Rule[], report: Report): readonly Rule[] {
  const first = rules.findIndex(({ isDenial, filters }) => isDenial && filters?.some((filter) => filter.startsWith('+')))
  const limited = rules.map((rule, index) => {
    if (first < 0 || index < first || rule.isDenial || rule.filters !== undefined) return rule
    report.warn(rule.at, `of the topics that begin with "$", only $SYS is granted, because ${rules[first]?.at} may deny some others`)
    return { ...rule, filters: ['#', '$SYS/#'] }
  })
  const laterRoots = new Set<string>()
  const covered = limited.toReversed().map((rule) => {
    const { at, isDenial, filters } = rule
    if (!isDenial) for (const filter of filters ?? ['$SYS']) if (filter.startsWith('$')) laterRoots.add(filter.replace(/\/.*/s, ''))
    if (!isDenial || laterRoots.size === 0 || !filters?.some((filter) => /^[+#]/.test(filter))) return rule
    report.warn(
      at,
      `the leading wildcard also denies ${[...laterRoots].join(' and ')}, as it did before EMQX 5; to keep access, allow it earlier`,
    )
    const rooted = filters.flatMap((filter) => (filter.startsWith('+') ? [...laterRoots].map((root) => root + filter.slice(1)) : []))
    return { ...rule, filters: [...new Set([...filters, ...rooted])] }
  })
  return covered.reverse()
}

function tablesOf({ isDenial, clients, action, qos, retain, filters, exact }: Rule): readonly Table[] {
  const permission = isDenial ? 'deny' : 'allow'
  if (qos?.length === 0) return []
  return clients.flatMap((client) => [
    ...(filters?.length === 0 ? [] : [{ permission, action, ...client, topics: filters, qos, retain }]),
    ...(exact.length === 0 || action === 'publish' ? [] : [{ permission, action: 'subscribe', ...client, exact_filters: exact, qos }]),
  ])
}
