// SPDX-License-Identifier: Apache-2.0
// What RabbitMQ permissions grant one client. Queues, exchanges and routing keys are decided as in RabbitMQ, and topics as its MQTT plugin
// decides them (D-1930).
import { isLoopback, unmapped } from '#base/address'
import { BoundedMap } from '#base/collection/bounded-map'
import { escapePattern, NamePattern } from '#base/text/name-pattern'
import type { Principal } from './access-rule.ts'
import type { PermissionRecord, TopicPermission, VhostPermission } from './permission-record.ts'
import { swapSeparators, TOPIC_EXCHANGE, TOPIC_VHOST } from './resource-names.ts'

export type Permission = 'configure' | 'write' | 'read'
type KeyPermission = Exclude<Permission, 'configure'>

const PERMISSIONS: readonly Permission[] = ['configure', 'write', 'read']
const VARIABLE = /\{(username|vhost|client_id)\}/g
const DECISIONS_MAX = 1024
/** Longer names are not cached, and longer client ids are not compiled into a pattern. */
const NAME_LENGTH_MAX = 256

/** Most users have the same few patterns. */
const compiled = new BoundedMap<string, NamePattern>(1024)

/** An empty permission stands for `^$`. */
export function patternOf(source: string): NamePattern {
  const pattern = compiled.get(source) ?? new NamePattern(source || '^$')
  compiled.set(source, pattern)
  return pattern
}

/** Substitutes the variables of a topic permission. A value is literal text, and a variable without one stays as it is. */
export const expandVariables = (source: string, values: Readonly<Record<string, string | undefined>>): string =>
  source.replace(VARIABLE, (variable, name: string) => (values[name] === undefined ? variable : escapePattern(values[name])))

/** A record indexed by virtual host, for all clients of its user. */
export class GrantIndex {
  readonly isLoopbackOnly: boolean
  readonly vhosts = new Map<string, { readonly permission: VhostPermission; readonly exchanges: Map<string, TopicPermission> }>()

  constructor({ permissions, topicPermissions, isLoopbackOnly }: PermissionRecord) {
    this.isLoopbackOnly = isLoopbackOnly
    for (const permission of permissions) this.vhosts.set(permission.vhost, { permission, exchanges: new Map() })
    for (const topic of topicPermissions) this.vhosts.get(topic.vhost)?.exchanges.set(topic.exchange, topic)
  }
}

/** A pattern with its recent decisions. */
class Matcher {
  readonly #pattern: NamePattern
  readonly #decisions = new BoundedMap<string, boolean>(DECISIONS_MAX)

  constructor(pattern: NamePattern) {
    this.#pattern = pattern
  }

  matches(name: string): boolean {
    if (this.#pattern.matchesAll) return true
    let isMatch = this.#decisions.get(name)
    if (isMatch === undefined) {
      isMatch = this.#pattern.matches(name)
      if (name.length <= NAME_LENGTH_MAX) this.#decisions.set(name, isMatch)
    }
    return isMatch
  }
}

export class Grants {
  readonly #principal: Principal
  /** Undefined if the permissions do not apply at the client's address. */
  readonly #vhosts: GrantIndex['vhosts'] | undefined
  readonly #matchers = new Map<VhostPermission | TopicPermission, Partial<Record<Permission, Matcher>>>()
  readonly #publishable = new BoundedMap<string, boolean>(DECISIONS_MAX)

  constructor(index: GrantIndex, principal: Principal) {
    this.#principal = principal
    this.#vhosts = index.isLoopbackOnly && !isLoopback(unmapped(principal.address)) ? undefined : index.vhosts
  }

  /** False if the user is limited to localhost, and the client is elsewhere. */
  get isApplicable(): boolean {
    return this.#vhosts !== undefined
  }

  hasVhost(vhost: string): boolean {
    return this.#vhosts?.has(vhost) === true
  }

  /** `name` is that of a queue or exchange. */
  allows(permission: Permission, vhost: string, name: string): boolean {
    const entry = this.#vhosts?.get(vhost)?.permission
    if (entry === undefined) return false
    const matchers = this.#matchersOf(entry)
    matchers[permission] ??= new Matcher(patternOf(entry[permission]))
    return matchers[permission].matches(name)
  }

  hasTopicPermission(vhost: string, exchange: string): boolean {
    return this.#vhosts?.get(vhost)?.exchanges.has(exchange) === true
  }

  /** True if the exchange has no topic permission. A binding key is matched as text, with its wildcards. */
  allowsKey(permission: KeyPermission, vhost: string, exchange: string, key: string): boolean {
    const entry = this.#vhosts?.get(vhost)?.exchanges.get(exchange)
    if (entry === undefined) return true
    const matchers = this.#matchersOf(entry)
    matchers[permission] ??= new Matcher(this.#keyPatternOf(entry[permission], vhost))
    return matchers[permission].matches(key)
  }

  /** For the amq.topic that is shared with the other protocols, by whatever route a key reaches it. */
  allowsTopicKey(permission: KeyPermission, key: string): boolean {
    return this.allows(permission, TOPIC_VHOST, TOPIC_EXCHANGE) && this.allowsKey(permission, TOPIC_VHOST, TOPIC_EXCHANGE, key)
  }

  /** Authorizes an MQTT, Kafka or RocketMQ publish. */
  allowsPublish(topic: string): boolean {
    let isAllowed = this.#publishable.get(topic)
    if (isAllowed !== undefined) return isAllowed
    isAllowed = !topic.startsWith('$') && this.allowsTopicKey('write', swapSeparators(topic))
    if (topic.length <= NAME_LENGTH_MAX) this.#publishable.set(topic, isAllowed)
    return isAllowed
  }

  allowsSubscribe(filter: string, qos: number): boolean {
    return this.explainSubscribe(filter, qos) === undefined
  }

  /** Why a subscription is not granted, or undefined if it is. RabbitMQ declares a queue for it, binds that and consumes from it. */
  explainSubscribe(filter: string, qos: number): string | undefined {
    if (filter.startsWith('$')) return "they cover no topic that begins with '$'"
    let denial = this.explain('read', TOPIC_VHOST, TOPIC_EXCHANGE)
    const queue = `mqtt-subscription-${this.#principal.clientId}qos${Math.min(qos, 1)}`
    for (const permission of PERMISSIONS) denial ??= this.explain(permission, TOPIC_VHOST, queue)
    const key = swapSeparators(filter).replaceAll('+', '*')
    if (denial !== undefined || this.allowsKey('read', TOPIC_VHOST, TOPIC_EXCHANGE, key)) return denial
    const source = this.#vhosts?.get(TOPIC_VHOST)?.exchanges.get(TOPIC_EXCHANGE)?.read
    return `the read pattern '${source}' of the topic permission on ${TOPIC_EXCHANGE} does not match '${key}'`
  }

  /** Why `allows` is false, or undefined if it is true. */
  explain(permission: Permission, vhost: string, name: string): string | undefined {
    if (this.allows(permission, vhost, name)) return undefined
    if (this.#vhosts === undefined) return 'they apply only to connections from localhost'
    const source = this.#vhosts.get(vhost)?.permission[permission]
    if (source === undefined) return `it has none in vhost '${vhost}'`
    return `the ${permission} pattern '${source}' in vhost '${vhost}' does not match '${name}'`
  }

  #matchersOf(entry: VhostPermission | TopicPermission): Partial<Record<Permission, Matcher>> {
    let matchers = this.#matchers.get(entry)
    if (matchers === undefined) {
      matchers = {}
      this.#matchers.set(entry, matchers)
    }
    return matchers
  }

  /** RabbitMQ knows a client id only in MQTT. */
  #keyPatternOf(source: string, vhost: string): NamePattern {
    const { userName: username, clientId, isIdLabel } = this.#principal
    if (isIdLabel === true || clientId.length > NAME_LENGTH_MAX || !source.includes('{client_id}'))
      return patternOf(expandVariables(source, { username, vhost }))
    return new NamePattern(expandVariables(source, { username, vhost, client_id: clientId }))
  }
}
