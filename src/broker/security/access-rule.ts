// SPDX-License-Identifier: Apache-2.0
// One rule of [[security.acl]]: which clients it applies to, and how its topic placeholders resolve for each.
import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { type FilterLevels, filterLevels } from '#base/filter-relation'
import { type IpNetwork, isInNetwork, parseIpAddress, parseIpNetwork } from '#base/ip-network'
import { LinearRegex } from '#base/text/linear-regex'
import { userNameOf } from '#base/text/saslprep'

/** A client's identity. */
export interface Principal {
  readonly clientId: string
  /** The client id is only a label that any number of clients can use at once, so allow rules do not trust it. */
  readonly isIdLabel?: boolean
  /** Undefined unless authenticated, whatever name the client sent. */
  readonly userName: string | undefined
  /** IP address, without a port. */
  readonly address: string
  /** The name of the client's [[listener]] or [[kafka.listener]], if it uses one. */
  readonly listener?: string | undefined
  /** The groups in the client's token. With 'unknown', every allow rule on groups applies, and no deny rule does. */
  readonly groups?: readonly string[] | 'unknown' | undefined
}

export interface TopicPattern {
  readonly filter: string
  readonly levels: FilterLevels
  /** The pattern starts with '$share/', '$exclusive/' or '$delayed/', so it is matched against the name including that prefix. */
  readonly hasModePrefix: boolean
}

/** A rule resolved for one client, with client conditions evaluated and placeholders substituted. */
export interface ClientRule {
  readonly allows: boolean
  readonly publish: boolean
  readonly subscribe: boolean
  /** Undefined: every topic, those that begin with '$' too. */
  readonly patterns: readonly TopicPattern[] | undefined
  /** The listed patterns, kept even when a denied '#' makes `patterns` undefined. */
  readonly named: readonly TopicPattern[] | undefined
  /** Set for a rule that matches only subscriptions to these filters. Such a rule has no patterns. */
  readonly exact: readonly TopicPattern[] | undefined
  /** One bit per QoS level that the rule applies to. */
  readonly qosMask: number
  readonly retain: boolean | undefined
}

export type RuleSettings = Config['security']['acl'][number]

const ALL_QOS = 0b111
const PLACEHOLDER = /%[cu]/g
const BEFORE_FIRST_LEVEL = /^(\$share\/[^/]*\/|\$exclusive\/)?$/
const MODE_PREFIX = /^\$(share|exclusive|delayed)(\/|$)/
/** Dots separate the levels of a queue's or exchange's name, so a rule may write them either way. */
const DOTTED_NAME = /^(\$amqp\/[^/]*\/[^/]*\/)(.*)/s

export class AccessRule {
  /** Undefined matches all users. */
  readonly users: ReadonlySet<string> | undefined
  readonly clientIds: ReadonlySet<string> | undefined
  readonly #settings: RuleSettings
  readonly #networks: readonly IpNetwork[] | undefined
  readonly #userRegex: LinearRegex | undefined
  readonly #clientIdRegex: LinearRegex | undefined
  /** The resolved rule, if it has no placeholders. */
  readonly #common: ClientRule | undefined

  constructor(settings: RuleSettings) {
    const { exactFilters, topics = exactFilters && [], users, clientIds, ip, userRegex, clientIdRegex } = settings
    this.#settings = settings
    this.users = users && new Set(users.map(userNameOf))
    this.clientIds = clientIds && new Set(clientIds)
    this.#networks = ip?.flatMap((network) => parseIpNetwork(network) ?? [])
    this.#userRegex = compile(userRegex)
    this.#clientIdRegex = compile(clientIdRegex)
    this.#common = topics?.some((topic) => topic.search(PLACEHOLDER) !== -1) ? undefined : this.#rule(topics?.map(patternOf))
  }

  /** The resolved rule, if it applies identically to every client. */
  get forAllClients(): ClientRule | undefined {
    const { users, groups, clientIds, ip, anonymous, listeners, userRegex, clientIdRegex } = this.#settings
    return (users ?? groups ?? clientIds ?? ip ?? anonymous ?? listeners ?? userRegex ?? clientIdRegex) === undefined
      ? this.#common
      : undefined
  }

  /** Undefined when the rule does not apply to the client. */
  forClient(given: Principal): ClientRule | undefined {
    const principal = given.isIdLabel === true && this.#settings.permission === 'allow' ? { ...given, clientId: '' } : given
    if (!this.#appliesTo(principal)) return undefined
    if (this.#common !== undefined) return this.#common
    const { permission, topics, multiLevelPlaceholders = false } = this.#settings
    const fillIn = permission === 'allow' ? fillInAllowed : fillInDenied
    const patterns = topics?.flatMap((topic) => fillIn(topic, principal, multiLevelPlaceholders) ?? []).map(patternOf)
    return patterns?.length === 0 ? undefined : this.#rule(patterns)
  }

  #appliesTo({ clientId, userName, address, listener, groups }: Principal): boolean {
    const { anonymous, listeners } = this.#settings
    if (anonymous !== undefined && anonymous !== (userName === undefined)) return false
    if (!includesListener(listeners, listener)) return false
    if (this.users !== undefined && (userName === undefined || !this.users.has(userName))) return false
    if (!this.#includesAny(groups)) return false
    if (this.clientIds !== undefined && !this.clientIds.has(clientId)) return false
    if (this.#userRegex !== undefined && (userName === undefined || !this.#userRegex.test(userName))) return false
    if (this.#clientIdRegex !== undefined && (clientId === '' || !this.#clientIdRegex.test(clientId))) return false
    if (this.#networks === undefined) return true
    const from = parseIpAddress(address)
    return from !== undefined && this.#networks.some((network) => isInNetwork(network, from))
  }

  #includesAny(groups: Principal['groups'] = []): boolean {
    const { groups: listed, permission } = this.#settings
    if (listed === undefined) return true
    return groups === 'unknown' ? permission === 'allow' : listed.some((group) => groups.includes(group))
  }

  #rule(patterns: readonly TopicPattern[] | undefined): ClientRule {
    const { permission, action, qos, retain, exactFilters } = this.#settings
    const allows = permission === 'allow'
    // In MQTT '#' excludes topics that start with '$', but denying '#' is meant to deny everything.
    const deniesAll = !allows && patterns?.some(({ filter }) => filter === '#') === true
    return {
      allows,
      publish: action !== 'subscribe',
      subscribe: action !== 'publish',
      patterns: deniesAll ? undefined : patterns,
      named: patterns,
      exact: exactFilters?.map(patternOf),
      qosMask: qos === undefined ? ALL_QOS : qos.reduce((mask, level) => mask | (1 << level), 0),
      retain,
    }
  }
}

/** Evaluates the `listeners` key of a rule or user. Without the key, every listener is included. */
export const includesListener = (listeners: readonly string[] | undefined, name: string | undefined): boolean =>
  listeners === undefined || (name !== undefined && listeners.includes(name))

const compile = (regex: string | undefined): LinearRegex | undefined =>
  regex === undefined ? undefined : must(LinearRegex.compile(regex), 'the schema has validated the expression')

function patternOf(written: string): TopicPattern {
  const filter = written.replace(DOTTED_NAME, (_, prefix: string, name: string) => prefix + name.replaceAll('.', '/'))
  return { filter, levels: filterLevels(filter), hasModePrefix: MODE_PREFIX.test(filter) }
}

/**
 * Substitutes the placeholders of an allow rule. Returns undefined if a value would change the filter's structure or give it a leading
 * '$': a client must not gain topics through its choice of id (CVE-2017-7650). `isMultiLevel` lets a value add levels.
 */
function fillInAllowed(topic: string, { clientId, userName }: Principal, isMultiLevel: boolean): string | undefined {
  let fits = true
  const filled = topic.replace(PLACEHOLDER, (placeholder, at: number) => {
    const value = (placeholder === '%c' ? clientId : userName) ?? ''
    if (
      value === '' ||
      (isMultiLevel ? /[+#]/ : /[+#/]/).test(value) ||
      (value.startsWith('$') && BEFORE_FIRST_LEVEL.test(topic.slice(0, at)))
    )
      fits = false
    return value
  })
  return fits ? filled : undefined
}

/**
 * Substitutes the placeholders of a deny rule. Every value is accepted, so no id escapes the rule: a slash adds levels and a wildcard
 * denies more. Returns undefined for '%u' and an anonymous client.
 */
function fillInDenied(topic: string, { clientId, userName }: Principal): string | undefined {
  if (topic.includes('%u') && userName === undefined) return undefined
  const levels = topic.replace(PLACEHOLDER, (placeholder) => (placeholder === '%c' ? clientId : (userName ?? ''))).split('/')
  const end = levels.indexOf('#')
  return (end < 0 ? levels : levels.slice(0, end + 1)).join('/')
}
