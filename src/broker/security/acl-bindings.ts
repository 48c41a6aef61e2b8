// SPDX-License-Identifier: Apache-2.0
// Kafka's ACL bindings, which are unordered and in which a denial always wins. They live here rather than in the Kafka protocol because
// those on topics restrict every protocol (D-1230).
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import { filterLevels } from '#base/filter-relation'
import { isInNetwork, parseIpAddress, parseIpNetwork } from '#base/ip-network'
import { userNameOf } from '#base/text/saslprep'
import { ACL_ENUMS } from '#contract/resource/kafka-acls'
import type { Principal } from './access-rule.ts'

export type AclBinding = { readonly [Field in keyof typeof ACL_ENUMS]: (typeof ACL_ENUMS)[Field][number] } & {
  /** The literal name '*' matches every resource of the type. */
  readonly name: string
  /** A user name, ANONYMOUS_USER or '*'. */
  readonly user: string
  /** An IP address, a network or '*'. */
  readonly host: string
}

export type AclResourceType = AclBinding['resourceType']
export type AclOperation = Exclude<AclBinding['operation'], 'all'>

/** 'unlisted': the resource has bindings, but none for this client and operation. 'unbound': the resource has none. */
export type BindingVerdict = 'allow' | 'deny' | 'unlisted' | 'unbound'

export function readBinding(value: unknown): AclBinding | undefined {
  const fields = (value ?? {}) as Readonly<Record<string, unknown>>
  const hasEnums = Object.entries<readonly unknown[]>(ACL_ENUMS).every(([field, values]) => values.includes(fields[field]))
  return hasEnums && ['name', 'user', 'host'].every((field) => typeof fields[field] === 'string') ? (value as AclBinding) : undefined
}

/** Kafka's name for a client that has not authenticated. */
export const ANONYMOUS_USER = 'ANONYMOUS'

/** The operation that an allow binding grants besides its own. */
const IMPLIED: Readonly<Partial<Record<AclBinding['operation'], AclOperation>>> = Object.freeze({
  read: 'describe',
  write: 'describe',
  delete: 'describe',
  alter: 'describe',
  alterConfigs: 'describeConfigs',
})

type ByUser = Map<string, AclBinding[]>
/** The bindings of one resource type, by pattern type and name. */
type Patterns = Readonly<Record<AclBinding['patternType'], Map<string, ByUser>>>

export class AclBindings {
  readonly #byType = new Map<AclResourceType, Patterns>()
  /** A look-up tries only the prefixes of these lengths. */
  readonly #prefixLengths = new Set<number>()
  readonly #topicDenials: ByUser = new Map()
  /** The `sampleNameOf` each pattern on topics. */
  readonly #topicSamples = new Set<string>()

  add(binding: AclBinding): void {
    const { resourceType, patternType, name, permission } = binding
    const patterns = this.#byType.get(resourceType) ?? { literal: new Map(), prefixed: new Map() }
    this.#byType.set(resourceType, patterns)
    patterns[patternType].set(name, addByUser(patterns[patternType].get(name) ?? new Map(), binding))
    if (patternType === 'prefixed') this.#prefixLengths.add(name.length)
    if (resourceType === 'topic') this.#topicSamples.add(sampleNameOf(binding))
    if (resourceType === 'topic' && permission === 'deny') addByUser(this.#topicDenials, binding)
  }

  decide(principal: Principal, operation: AclOperation, type: AclResourceType, name: string): BindingVerdict {
    const ofType = this.#byType.get(type)
    if (ofType === undefined) return 'unbound'
    const candidates = [ofType.literal.get(name), ofType.literal.get('*')]
    for (const length of this.#prefixLengths) if (length <= name.length) candidates.push(ofType.prefixed.get(name.slice(0, length)))
    const patterns = candidates.filter((byUser) => byUser !== undefined)
    if (patterns.length === 0) return 'unbound'
    const matching = patterns.flatMap((byUser) => select(byUser, principal, operation))
    if (matching.length === 0) return 'unlisted'
    return matching.some(({ permission }) => permission === 'deny') ? 'deny' : 'allow'
  }

  deniesPublish(principal: Principal, topic: string): boolean {
    return this.#hasTopicDenials(principal) && this.#deniesTopic(principal, 'write', topic)
  }

  /** Whether the filter overlaps a Kafka topic name, which is a single level, that the client is denied to read. */
  deniesSubscribe(principal: Principal, filter: string): boolean {
    if (!this.#hasTopicDenials(principal)) return false
    const [first = '', second = '#'] = filterLevels(filter)
    if (second !== '#') return false
    return first === '+' ? select(this.#topicDenials, principal, 'read').length > 0 : this.#deniesTopic(principal, 'read', first)
  }

  get hasTopics(): boolean {
    return this.#topicSamples.size > 0
  }

  /** Whether the filter overlaps a Kafka topic name that has bindings, none of which is for this client and operation. */
  isUnlisted(principal: Principal, operation: 'read' | 'write', filter: string): boolean {
    const [first = '', second = '#'] = filterLevels(filter)
    if (second !== '#') return false
    const verdictOn = (name: string): BindingVerdict => this.decide(principal, operation, 'topic', name)
    if (first !== '+') return KAFKA_TOPIC_NAME.test(first) && verdictOn(first) === 'unlisted'
    if (verdictOn('*') === 'allow') return false
    for (const name of this.#topicSamples) if (verdictOn(name) === 'unlisted') return true
    return false
  }

  #hasTopicDenials({ userName = ANONYMOUS_USER }: Principal): boolean {
    return this.#topicDenials.size > 0 && (this.#topicDenials.has(userName) || this.#topicDenials.has('*'))
  }

  #deniesTopic(principal: Principal, operation: AclOperation, name: string): boolean {
    return KAFKA_TOPIC_NAME.test(name) && this.decide(principal, operation, 'topic', name) === 'deny'
  }
}

/** A name that the binding's pattern matches, and no narrower pattern does. */
export const sampleNameOf = ({ patternType, name }: AclBinding): string => (patternType === 'prefixed' ? `${name}*` : name)

function addByUser(byUser: ByUser, binding: AclBinding): ByUser {
  const user = userNameOf(binding.user)
  const bindings = byUser.get(user) ?? []
  bindings.push(binding)
  return byUser.set(user, bindings)
}

function select(byUser: ByUser, { userName = ANONYMOUS_USER, address }: Principal, wanted: AclOperation): readonly AclBinding[] {
  return [...(byUser.get(userName) ?? []), ...(byUser.get('*') ?? [])].filter(
    ({ operation, permission, host }) =>
      (operation === 'all' || operation === wanted || (permission === 'allow' && IMPLIED[operation] === wanted)) &&
      matchesHost(host, address),
  )
}

function matchesHost(host: string, address: string): boolean {
  if (host === '*') return true
  const [network, from] = [parseIpNetwork(host), parseIpAddress(address)]
  return network !== undefined && from !== undefined && isInNetwork(network, from)
}
