// SPDX-License-Identifier: Apache-2.0
// One rule of [[security.acl]]: whom it concerns, and what becomes of its topics for one client.
import type { Config } from '#base/config/schema'
import { type FilterLevels, filterLevels } from '#base/filter-relation'
import { type IpNetwork, isInNetwork, parseIpAddress, parseIpNetwork } from '#base/ip-network'
import { userNameOf } from '#base/text/saslprep'

/** Who a client is, as far as it was verified. */
export interface Principal {
  readonly clientId: string
  /** The id is a mere label: any number of clients can use it at once, and nobody notices. Rules that allow do not see it. */
  readonly isIdLabel?: boolean
  /** Undefined for one that nobody vouched for, whatever name it gave. */
  readonly userName: string | undefined
  /** IP address, without a port. */
  readonly address: string
}

export interface TopicPattern {
  readonly filter: string
  readonly levels: FilterLevels
  /** It begins with '$share/', '$exclusive/' or '$delayed/': it is about the way in which topics are asked for, and compared with the whole name. */
  readonly isOfWay: boolean
}

/** A rule as one client meets it: conditions on the client are gone, placeholders are filled in. */
export interface ClientRule {
  readonly allows: boolean
  readonly publish: boolean
  readonly subscribe: boolean
  /** Undefined: every topic, those that begin with '$' too. */
  readonly patterns: readonly TopicPattern[] | undefined
  /** As they were written, also where one of them makes the rule about every topic. */
  readonly named: readonly TopicPattern[] | undefined
  /** Bit for each QoS that it is about. */
  readonly qosMask: number
  readonly retain: boolean | undefined
}

export type RuleSettings = Config['security']['acl'][number]

const ALL_QOS = 0b111
const PLACEHOLDER = /%[cu]/g
const OF_WAY = /^\$(share|exclusive|delayed)(\/|$)/

export class AccessRule {
  /** Whom it concerns; undefined for all. */
  readonly users: ReadonlySet<string> | undefined
  readonly clientIds: ReadonlySet<string> | undefined
  readonly #settings: RuleSettings
  readonly #networks: readonly IpNetwork[] | undefined
  /** What every client it concerns meets; undefined when that depends on the client. */
  readonly #common: ClientRule | undefined

  constructor(settings: RuleSettings) {
    const { topics, users, clientIds, ip } = settings
    this.#settings = settings
    this.users = users && new Set(users.map(userNameOf))
    this.clientIds = clientIds && new Set(clientIds)
    this.#networks = ip?.flatMap((network) => parseIpNetwork(network) ?? [])
    this.#common = topics?.some((topic) => topic.search(PLACEHOLDER) !== -1) ? undefined : this.#rule(topics?.map(patternOf))
  }

  /** What every client meets, whoever it is; undefined when that depends on the client. */
  get ofEverybody(): ClientRule | undefined {
    return this.users === undefined && this.clientIds === undefined && this.#networks === undefined ? this.#common : undefined
  }

  /** Undefined when the rule does not concern the client. */
  forClient(given: Principal): ClientRule | undefined {
    const principal = given.isIdLabel === true && this.#settings.permission === 'allow' ? { ...given, clientId: '' } : given
    if (!this.#concerns(principal)) return undefined
    if (this.#common !== undefined) return this.#common
    const fillIn = this.#settings.permission === 'allow' ? fillInAllowed : fillInDenied
    const patterns = this.#settings.topics?.flatMap((topic) => fillIn(topic, principal) ?? []).map(patternOf)
    return patterns?.length === 0 ? undefined : this.#rule(patterns)
  }

  #concerns({ clientId, userName, address }: Principal): boolean {
    if (this.users !== undefined && (userName === undefined || !this.users.has(userName))) return false
    if (this.clientIds !== undefined && !this.clientIds.has(clientId)) return false
    if (this.#networks === undefined) return true
    const from = parseIpAddress(address)
    return from !== undefined && this.#networks.some((network) => isInNetwork(network, from))
  }

  #rule(patterns: readonly TopicPattern[] | undefined): ClientRule {
    const { permission, action, qos, retain } = this.#settings
    const allows = permission === 'allow'
    // For MQTT '#' leaves out what begins with '$'; who denies '#' means everything.
    const isAboutAll = !allows && patterns?.some(({ filter }) => filter === '#') === true
    return {
      allows,
      publish: action !== 'subscribe',
      subscribe: action !== 'publish',
      patterns: isAboutAll ? undefined : patterns,
      named: patterns,
      qosMask: qos === undefined ? ALL_QOS : qos.reduce((mask, level) => mask | (1 << level), 0),
      retain,
    }
  }
}

const patternOf = (filter: string): TopicPattern => ({ filter, levels: filterLevels(filter), isOfWay: OF_WAY.test(filter) })

/**
 * Undefined when a value would change the shape of the filter: a client chooses its own id, and must not choose its topics by it (CVE-2017-7650).
 * So must it not reach topics of the server by a value that begins with '$'.
 */
function fillInAllowed(topic: string, { clientId, userName }: Principal): string | undefined {
  let fits = true
  const filled = topic.replace(PLACEHOLDER, (placeholder, at: number) => {
    const value = (placeholder === '%c' ? clientId : userName) ?? ''
    if (value === '' || /[+#/]/.test(value) || (at === 0 && value.startsWith('$'))) fits = false
    return value
  })
  return fits ? filled : undefined
}

/**
 * What is denied stays so whatever a client calls itself: a slash in the value makes levels, and one that is a wildcard by itself takes more away.
 * Undefined when there is no value: the rule is about nobody then.
 */
function fillInDenied(topic: string, { clientId, userName }: Principal): string | undefined {
  if (topic.includes('%u') && userName === undefined) return undefined
  const levels = topic.replace(PLACEHOLDER, (placeholder) => (placeholder === '%c' ? clientId : (userName ?? ''))).split('/')
  const end = levels.indexOf('#')
  return (end < 0 ? levels : levels.slice(0, end + 1)).join('/')
}
