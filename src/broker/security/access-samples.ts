// SPDX-License-Identifier: Apache-2.0
// The clients and names with which a preview probes the access check. A request that a change newly allows matches a changed rule, and
// at most one other rule that decided it before. So each sample meets the conditions of two rules, and as few others as possible (D-3503).
import type { RuleRow } from '#base/config/security-table'
import { type FilterLevels, filterLevels, intersection, overlaps } from '#base/filter-relation'
import { formatIpAddress, parseIpNetwork } from '#base/ip-network'
import { LinearRegex } from '#base/text/linear-regex'
import { userNameOf } from '#base/text/saslprep'
import type { Principal } from './access-rule.ts'
import { ANONYMOUS_USER } from './acl-bindings.ts'
import type { PermissionRecord } from './permission-record.ts'
import type { SecuritySettings } from './security-settings.ts'

/** These stand for whatever no rule names. */
export const OTHER = Object.freeze({ user: '_user_', restrictedUser: '_restricted_', clientId: '_client_', level: '_-_' })

const CONDITIONS = ['users', 'groups', 'clientIds', 'ip', 'listeners', 'userRegex', 'clientIdRegex'] as const

/** What a rule asks of a client. */
export type Conditions = Pick<RuleRow, (typeof CONDITIONS)[number]>

/** One filter for each kind of name that the protocols check. */
const NAMESPACES = ['#', '$SYS/#', '$share/+/#', '$replay/#', '$amqp/+/queue/#', '$amqp/+/exchange/#', '$rocketmq/group/+'].concat(
  ['group/+', 'transaction/+', 'manage/+', 'cluster'].map((kind) => `$kafka/${kind}`),
  ['queue', 'exchange'].map((kind) => `$amqp/+/configure-${kind}/#`),
)

/** The number of levels that precede the topic in a prefixed name. */
const PREFIX_LEVELS: ReadonlyMap<string | undefined, number> = new Map(
  Object.entries({ $share: 2, $delayed: 2, $exclusive: 1, $replay: 1 }),
)
/** Deeper than any rule without '#' is likely to reach. */
const DEEP_LEVELS = 12
const BOTH_REGEXES = '_regexes_'
const PLACEHOLDER_NAMES_MAX = 100

/** A name that a regular expression matches cannot be derived from it, so `withSamples` makes each one accept this name too. */
const sampleOfRegex = (regex: string): string => `_regex_${Buffer.from(regex).toString('hex').slice(0, 64)}`

export const isRegexSample = (name: string): boolean => name.startsWith('_regex')

/** The settings in the form that is probed: without users, and with every RabbitMQ permission as wide as its patterns could be. */
export function withSamples(settings: SecuritySettings): SecuritySettings {
  const accepting = (regex: string): string => {
    const extended = `${regex}|^${sampleOfRegex(regex)}$|^${BOTH_REGEXES}$`
    return LinearRegex.compile(extended) === undefined ? regex : extended
  }
  const acl = settings.acl.map((rule) => {
    const { userRegex, clientIdRegex } = rule
    if ((userRegex ?? clientIdRegex) === undefined) return rule
    return {
      ...rule,
      ...(userRegex && { userRegex: accepting(userRegex) }),
      ...(clientIdRegex && { clientIdRegex: accepting(clientIdRegex) }),
    }
  })
  const records = settings.permissions ?? []
  const vhosts = new Set(['/', OTHER.level, ...records.flatMap(({ permissions }) => permissions.map(({ vhost }) => vhost))])
  const permissions = Array.from(vhosts, (vhost) => ({ vhost, configure: '.*', write: '.*', read: '.*' }))
  const widest = (userName: string): PermissionRecord => ({ userName, permissions, topicPermissions: [], isLoopbackOnly: false })
  const named = new Set(settings.acl.flatMap(({ users = [] }) => users.map(userNameOf)))
  const restricted = records.flatMap(({ userName }) => (named.has(userName) ? userName : []))
  return { ...settings, users: [], acl, permissions: records.length === 0 ? [] : [OTHER.restrictedUser, ...restricted].map(widest) }
}

/** The distinct ways in which the settings tell clients apart. The first has no condition. */
export function conditionsIn(versions: readonly SecuritySettings[]): readonly Conditions[] {
  const rules = versions.flatMap(({ acl }) => acl)
  const ofUser = (name: string): Conditions => (name === '*' || name === ANONYMOUS_USER ? {} : { users: [name] })
  const all: readonly Conditions[] = [
    {},
    ...(versions.some(({ permissions = [] }) => permissions.length > 0) ? [ofUser(OTHER.restrictedUser)] : []),
    ...versions.flatMap(({ clusterAdmins }) => clusterAdmins.map(ofUser)),
    ...namesInPlaceholders(rules),
    ...versions.flatMap(({ bindings = [] }) =>
      bindings.map(({ user, host }) => ({ ...ofUser(user), ...(host !== '*' && { ip: [host] }) })),
    ),
    ...rules,
  ]
  return [...new Map(all.map((one) => [JSON.stringify(CONDITIONS.map((key) => one[key])), one])).values()]
}

/** The users and client ids with which the placeholder of one rule becomes a level that another rule spells out. */
function namesInPlaceholders(rules: readonly RuleRow[]): readonly Conditions[] {
  const topics = [...new Set(rules.flatMap(({ topics = [] }) => topics))].map((topic) => topic.split('/'))
  const places = topics.flatMap((levels) => levels.flatMap((level, at) => (/%[cu]/.test(level) ? `${at}/${level}` : [])))
  return [...new Set(places)].slice(0, PLACEHOLDER_NAMES_MAX).flatMap((place): Conditions[] => {
    const [, at, head = '', kind, tail = ''] = /^(\d+)\/(.*?)%([cu])(.*)$/s.exec(place) ?? []
    const literals = new Set(topics.flatMap((levels) => levels[Number(at)] ?? []))
    const fitting = [...literals].filter((level) => !/[+#%]/.test(level) && level.startsWith(head) && level.endsWith(tail))
    const names = fitting.slice(0, PLACEHOLDER_NAMES_MAX).map((level) => level.slice(head.length, level.length - tail.length))
    return names.length === 0 ? [] : [kind === 'u' ? { users: names } : { clientIds: names }]
  })
}

/** Clients that meet both conditions. Some may not: the caller asks the rule. */
export function* samplePrincipals(a: Conditions, b: Conditions, admitsAnonymous: boolean): Iterable<Principal> {
  const both = (one?: readonly string[], other?: readonly string[]) =>
    one && other ? one.filter((name) => other.includes(name)) : (one ?? other)
  const matching = (one?: string, other?: string) => {
    const regex = one ?? other
    return regex === undefined ? undefined : [regex === (other ?? regex) ? sampleOfRegex(regex) : BOTH_REGEXES]
  }
  const anyone = admitsAnonymous ? [OTHER.user, undefined] : [OTHER.user]
  const userNames = both(a.users?.map(userNameOf), b.users?.map(userNameOf)) ?? matching(a.userRegex, b.userRegex) ?? anyone
  const clientIds = both(a.clientIds, b.clientIds) ?? matching(a.clientIdRegex, b.clientIdRegex) ?? [OTHER.clientId]
  const addresses = (a.ip ?? b.ip) === undefined ? [''] : [...(a.ip ?? []), ...(b.ip ?? [])].flatMap(endsOfNetwork)
  const groupSets = (a.groups ?? [undefined]).flatMap((one) => (b.groups ?? [undefined]).map((other) => [one ?? [], other ?? []].flat()))
  for (const userName of userNames)
    for (const clientId of clientIds)
      for (const address of addresses)
        for (const listener of both(a.listeners, b.listeners) ?? [undefined])
          for (const groups of groupSets) yield { userName, clientId, address, listener, groups }
}

function endsOfNetwork(text: string): readonly string[] {
  const network = parseIpNetwork(text)
  if (network === undefined) return []
  const hostBitsOf = (at: number): number => 0xff >> Math.min(8, Math.max(0, network.prefixBits - 8 * at))
  const first = network.address.map((byte, at) => byte & ~hostBitsOf(at))
  return [formatIpAddress(first), formatIpAddress(first.map((byte, at) => byte | hostBitsOf(at)))]
}

/** The filters of a changed rule, or all names if it has none, each followed by its overlaps with the `others`. */
export function* sampleFilters(own: readonly string[] | undefined, others: readonly string[]): Iterable<string> {
  const distinct = [...new Set([...NAMESPACES, ...others])]
  const roots = own ?? distinct
  yield* roots
  const parts = distinct.map(splitPrefix)
  // All names of a namespace overlap the other filters in just those filters, unless a prefix combines with them.
  for (const root of (own ?? distinct.filter((filter) => splitPrefix(filter).prefix.length > 0)).map(splitPrefix))
    for (const { prefix, levels } of parts) {
      if (!overlaps(root.levels, levels)) continue
      const isCommon = prefix.length === root.prefix.length && prefix.length > 0 && overlaps(prefix, root.prefix)
      const head = isCommon ? intersection(prefix, root.prefix) : root.prefix.length > 0 ? root.prefix : prefix
      yield [...head, ...intersection(root.levels, levels)].join('/')
    }
}

function splitPrefix(filter: string): { readonly prefix: FilterLevels; readonly levels: FilterLevels } {
  const all = filter.split('/')
  const count = PREFIX_LEVELS.get(all[0]) ?? 0
  const prefix = Array.from({ length: count }, (_, at) => (all[at] === undefined || all[at] === '#' ? '+' : all[at]))
  return { prefix, levels: filterLevels(all.slice(count).join('/') || '#') }
}

/** Names that a filter matches: for '#', one of the least depth and a deep one. */
export function sampleNames(filter: string): readonly string[] {
  const { prefix, levels } = splitPrefix(filter)
  const filled = [...prefix, ...levels].map((level) => (level === '+' ? OTHER.level : level))
  if (filled.at(-1) !== '#') return [filled.join('/')]
  const head = filled.slice(0, -1)
  return [head, [...head, OTHER.level], [...head, ...Array<string>(DEEP_LEVELS).fill(OTHER.level)]].map((name) => name.join('/'))
}
