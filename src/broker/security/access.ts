// SPDX-License-Identifier: Apache-2.0
// The permissions of one connected client. Cached decisions are discarded when the ACL changes.
import { BoundedMap } from '#base/collection/bounded-map'
import { DEFAULT_ADMISSION, type ListenerAdmission } from '#base/config/listener'
import { hasWildcard, isInternalTopic } from '#base/topic-filter'
import { beforeRescue, isCopyTopic, originsOf } from '#contract/record/copy-origin'
import type { AccessList } from './access-list.ts'
import type { Principal } from './access-rule.ts'
import { type ClientPermissions, PUBLISH_ALL, PUBLISH_NONE, type PublishMask, publishBit, TOPICS_MAX } from './client-permissions.ts'
import type { Grants } from './grants.ts'
import { IMPLIED_QOS } from './resource-names.ts'
import { RestrictedPermissions } from './restricted-permissions.ts'
import type { Account } from './user-table.ts'

const SHARE_PREFIX = '$share/'
const EXCLUSIVE_PREFIX = '$exclusive/'
const REPLAY_PREFIX = '$replay/'
/** The topic of a Mosquitto bridge's state and will message. */
const BRIDGE_STATE = /^\$SYS\/broker\/connection\/[^/]+\/state$/
const NO_TAGS: readonly string[] = Object.freeze([])

export class Access {
  /** The admission settings of the client's listener. */
  readonly admission: ListenerAdmission
  readonly #list: AccessList
  #principal: Principal
  #account: Account | undefined
  #permissions: ClientPermissions | undefined
  #version = -1
  /** Caches the last decision, because clients usually publish to the same topic repeatedly. */
  #topic = ''
  #mask: PublishMask = PUBLISH_NONE
  /** The decisions of `mayReceive`, by QoS and name. Exists once a subscription was accepted that is not allowed in full. */
  #receivable: readonly Map<string, boolean>[] | undefined
  #hasExclusive = false
  /** The decisions of `isUnlisted`, by name. */
  #unlisted: Readonly<Record<'read' | 'write', Map<string, boolean>>> | undefined

  /** `account` is undefined for an anonymous client. */
  constructor(list: AccessList, principal: Principal, account: Account | undefined, admission = DEFAULT_ADMISSION) {
    this.admission = admission
    this.#principal = withGroups(principal, account)
    this.#list = list
    this.#account = account
  }

  get principal(): Principal {
    return this.#principal
  }

  get account(): Account | undefined {
    return this.#account
  }

  /** The user's RabbitMQ tags. A user who is limited to localhost has none elsewhere. */
  get tags(): readonly string[] {
    return this.grants?.isApplicable === false ? NO_TAGS : (this.#account?.tags ?? NO_TAGS)
  }

  /** Undefined unless RabbitMQ permissions restrict the user. A grant alone allows nothing: pass it to `mayPerform`. */
  get grants(): Grants | undefined {
    this.#refresh()
    return this.#permissions instanceof RestrictedPermissions ? this.#permissions.grants : undefined
  }

  /** Whether any rule, list of a source, RabbitMQ permission or default limits this client. */
  get isRestricted(): boolean {
    this.#refresh()
    return this.#permissions !== undefined
  }

  /** Called when the account has changed or the client has reauthenticated. */
  renew(account: Account | undefined): void {
    this.#account = account
    this.#principal = withGroups(this.#principal, account)
    this.#version = -1
  }

  /** `delayedName` is the full name of a delayed publish, such as '$delayed/5/topic'. */
  mayPublish(topic: string, qos: number, retain: boolean, delayedName?: string): boolean {
    if (delayedName !== undefined) return (this.#publishMask(topic, delayedName) & publishBit(qos, retain)) !== 0
    if (topic !== this.#topic || this.#version !== this.#list.version) {
      this.#mask = this.#publishMask(topic)
      this.#topic = topic
    }
    return (this.#mask & publishBit(qos, retain)) !== 0
  }

  /**
   * A shared or exclusive subscription is checked against rules for its inner filter and for its prefix. `exclusive` means that the
   * prefix was already stripped.
   */
  maySubscribe(filter: string, qos: number, exclusive = false): boolean {
    return !this.#isClosedToSubscribe(exclusive ? EXCLUSIVE_PREFIX + filter : filter, qos) && this.allowsFilter(filter, qos, exclusive)
  }

  /** Like `maySubscribe`, but ignores the topics that Kafka ACLs have closed. */
  protected allowsFilter(filter: string, qos: number, exclusive: boolean): boolean {
    if (filter.startsWith('$') && isInternalTopic(innerFilter(filter))) return false
    if (this.bindingDeniesSubscribe(innerFilter(filter))) return false
    this.#refresh()
    if (this.#permissions === undefined) return true
    // The common case.
    if (!exclusive && !filter.startsWith('$')) return this.#permissions.maySubscribe(filter, qos)
    const name = exclusive ? EXCLUSIVE_PREFIX + filter : filter
    if (this.#permissions.maySubscribe(innerFilter(name), qos, name)) return true
    // Rescued topics have the permissions of their originals, unless a rule spells out the prefix.
    const original = beforeRescue(name)
    return original !== name && this.#permissions.ruleOnPrefixed(name, qos) === undefined && this.#permissions.maySubscribe(original, qos)
  }

  /**
   * Decides an AMQP operation that ACL rules know as `action` on `name`. Such a name loses what RabbitMQ's patterns need, so the caller
   * asks `grants` and passes the answer as `isGranted`, which counts only for a restricted user.
   */
  mayPerform(action: 'publish' | 'subscribe', name: string, qos: number, isGranted: boolean): boolean {
    this.#refresh()
    const permissions = this.#permissions
    if (!(permissions instanceof RestrictedPermissions))
      return action === 'publish' ? this.mayPublish(name, qos, false) : this.maySubscribe(name, qos)
    const isDenied =
      action === 'publish'
        ? isReserved(name) || this.#bindingDeniesPublish(name)
        : isInternalTopic(name) || this.bindingDeniesSubscribe(name)
    return !isDenied && permissions.mayPerform(action, name, qos, isGranted)
  }

  /**
   * Decides an MQTT subscription. With security.denied_subscribe = "filter", or if a wildcard matches a closed topic, it may be accepted
   * although `maySubscribe` is false. The caller must then check every message with `mayReceive`.
   */
  admitSubscription(filter: string, qos: number, exclusive = false, isReplay = false): boolean {
    if (isReplay && !this.mayReplay(filter, qos)) return false
    if (filter.startsWith(SHARE_PREFIX) && !this.#mayJoin(filter, qos)) return false
    if (this.maySubscribe(filter, qos, exclusive)) {
      this.#hasExclusive ||= exclusive
      return true
    }
    if (exclusive || !this.#maySubscribePartly(filter, qos)) return false
    this.#receivable ??= [0, 1, 2].map(() => new BoundedMap(TOPICS_MAX))
    return true
  }

  #maySubscribePartly(filter: string, qos: number): boolean {
    const inner = innerFilter(filter)
    const isClosed = this.#isClosedToSubscribe(filter, qos)
    // Otherwise the first Kafka ACL would disconnect every subscriber of '#'.
    if (isClosed && hasWildcard(inner) && this.allowsFilter(filter, qos, false)) return true
    if (!this.#list.filtersDelivery || isInternalTopic(inner)) return false
    this.#refresh()
    if (this.#permissions?.deniesFilter(inner, qos, filter) === true) return false
    if (inner === filter) return true
    // A member of a shared subscription that may read none of it would only take messages away from the others.
    if ((isClosed && !hasWildcard(inner)) || this.bindingDeniesSubscribe(inner)) return false
    return this.#permissions?.maySubscribePartly(inner, qos, filter) !== false
  }

  /** False while all of the client's subscriptions are allowed in full, so that delivery needs no check. */
  get isFiltered(): boolean {
    return this.#receivable !== undefined
  }

  /**
   * Whether a message that matches an admitted subscription may be delivered: the client could subscribe to exactly its topic. `qos` is
   * the subscription's, and `shared` its full name if it is shared.
   */
  mayReceive(topic: string, qos: number, shared?: string): boolean {
    const decisions = this.#receivable?.[qos]
    if (decisions === undefined) return true
    this.#refresh()
    const name = shared === undefined ? topic : shared.slice(0, -innerFilter(shared).length) + topic
    let isAllowed = decisions.get(name)
    if (isAllowed === undefined) {
      isAllowed = this.maySubscribe(name, qos)
      decisions.set(name, isAllowed)
    }
    // Rules can allow a topic to exclusive subscriptions only.
    return isAllowed || (this.#hasExclusive && shared === undefined && this.maySubscribe(topic, qos, true))
  }

  /**
   * Whether a record that the client may otherwise read is also readable as a copy of another message. True for a record that is no copy.
   * `isGranted`: something other than the ACL rules has given the client these copies explicitly.
   */
  mayReadCopy(topic: string, headers: Buffer, qos: number, isGranted = false): boolean {
    return !isCopyTopic(topic) || originsOf(topic, headers).every((origin) => this.mayReadOrigin(origin, topic, qos, isGranted))
  }

  /** An explicit grant of the copies overrides a default denial, but not one that names the origin. */
  protected mayReadOrigin(origin: string, copy: string, qos: number, isGranted: boolean): boolean {
    if (this.bindingDeniesSubscribe(origin) || this.#isClosedToSubscribe(origin, qos)) return false
    this.#refresh()
    const permissions = this.#permissions
    if (permissions === undefined || permissions.maySubscribe(origin, qos)) return true
    return (isGranted || permissions.allowsExplicitly(copy, qos)) && !permissions.deniesExplicitly(origin, qos)
  }

  /** Whether a subscription may start in the past. Only rules that spell out '$replay' apply, and the default is to allow (D-1863). */
  mayReplay(filter: string, qos: number): boolean {
    this.#refresh()
    const isDenied = (name: string): boolean => this.#permissions?.ruleOnPrefixed(REPLAY_PREFIX + name, qos) === false
    return this.#list.allowsReplay && !isDenied(filter) && !isDenied(beforeRescue(filter))
  }

  /** Whether a Kafka ACL binding denies reading a topic that the filter matches. */
  bindingDeniesSubscribe(filter: string): boolean {
    return this.#account?.superuser !== true && this.#list.bindings.deniesSubscribe(this.principal, filter)
  }

  /** Whether the filter matches a topic that has Kafka ACLs, but none for this client. security.acl_default does not open such a topic. */
  isUnlisted(operation: 'read' | 'write', filter: string): boolean {
    if (!this.#list.hasClosedTopics || this.#account?.superuser === true) return false
    // Kafka's topic names have one level.
    if (filter.includes('/') && !filter.endsWith('/#')) return false
    this.#refresh()
    this.#unlisted ??= { read: new BoundedMap(TOPICS_MAX), write: new BoundedMap(TOPICS_MAX) }
    let isUnlisted = this.#unlisted[operation].get(filter)
    if (isUnlisted === undefined) {
      isUnlisted = this.#list.bindings.isUnlisted(this.principal, operation, filter)
      this.#unlisted[operation].set(filter, isUnlisted)
    }
    return isUnlisted
  }

  /** `name` includes any '$share/GROUP/' or '$exclusive/'. */
  #isClosedToSubscribe(name: string, qos: number): boolean {
    const filter = innerFilter(name)
    return this.isUnlisted('read', filter) && this.#permissions?.ruleOnSubscribe(filter, qos, name) !== true
  }

  #isClosedToPublish(topic: string): boolean {
    return this.isUnlisted('write', topic) && this.#permissions?.ruleOnPublish(topic, IMPLIED_QOS) !== true
  }

  /** Whether the first matching rule allows subscribing; undefined if none matches. Ignores bindings and the default. */
  ruleOnSubscribe(filter: string, qos: number): boolean | undefined {
    this.#refresh()
    return isInternalTopic(filter) ? false : this.#permissions?.ruleOnSubscribe(filter, qos)
  }

  /** Like `ruleOnSubscribe`, for publishing a message that is not retained. */
  ruleOnPublish(topic: string, qos: number): boolean | undefined {
    this.#refresh()
    return isReserved(topic) ? false : this.#permissions?.ruleOnPublish(topic, qos)
  }

  /** Like `ruleOnSubscribe`, for a resource named like '$protocol/thing'. Only rules that spell out the first level match. */
  ruleOnResource(name: string): boolean | undefined {
    this.#refresh()
    return this.#permissions?.ruleOnResource(name)
  }

  /** Whether the first rule on subscribing that matches `name` is a deny rule that spells it out. Wildcard denials and the default do not count. */
  deniesByName(name: string, qos: number): boolean {
    this.#refresh()
    return this.#permissions?.deniesByName(name, qos) ?? false
  }

  /** Whether groups and other resources are open without a rule that names them. A denial of all topics closes them too (D-4131). */
  allowsByDefault(action: 'publish' | 'subscribe', qos: number = IMPLIED_QOS): boolean {
    this.#refresh()
    return this.#list.allowsByDefault && this.#permissions?.deniesRest(action, qos) !== true
  }

  #mayJoin(sharedName: string, qos: number): boolean {
    return this.allowsByDefault('subscribe', qos) || (this.#permissions?.allowsGroup(sharedName, qos) ?? true)
  }

  /** Whether Kafka ACLs or the first matching rule close the topic. A denial of all topics does not count, nor does the default. */
  deniesSpecifically(action: 'publish' | 'subscribe', topic: string, qos: number): boolean {
    this.#refresh()
    const isBound = action === 'publish' ? this.#bindingDeniesPublish(topic) : this.bindingDeniesSubscribe(topic)
    const isClosed = action === 'publish' ? this.#isClosedToPublish(topic) : this.#isClosedToSubscribe(topic, qos)
    return isBound || isClosed || this.#permissions?.deniesSpecifically(action, topic, qos) === true
  }

  #bindingDeniesPublish(topic: string): boolean {
    return this.#list.bindings.deniesPublish(this.principal, topic) && this.#account?.superuser !== true
  }

  #publishMask(topic: string, delayedName?: string): PublishMask {
    this.#refresh()
    if (topic.startsWith('$') && isReserved(topic)) return PUBLISH_NONE
    if (this.#bindingDeniesPublish(topic) || (this.#list.allowsByDefault && this.#isClosedToPublish(topic))) return PUBLISH_NONE
    if (this.#permissions === undefined) return PUBLISH_ALL
    return delayedName === undefined ? this.#permissions.publishMask(topic) : this.#permissions.delayedPublishMask(topic, delayedName)
  }

  #refresh(): void {
    const { version } = this.#list
    if (this.#version === version) return
    this.#version = version
    this.#topic = ''
    this.#unlisted = undefined
    for (const decisions of this.#receivable ?? []) decisions.clear()
    this.#permissions =
      this.#account?.superuser === true ? undefined : this.#list.permissionsOf(this.principal, this.#account?.outside?.rules)
  }
}

function withGroups(principal: Principal, account: Account | undefined): Principal {
  const groups = account?.outside?.groups
  return groups === principal.groups ? principal : { ...principal, groups }
}

/** Only the broker publishes to internal topics and to $SYS, except for the connection state of bridges. */
const isReserved = (topic: string): boolean =>
  isInternalTopic(topic) || ((topic === '$SYS' || topic.startsWith('$SYS/')) && !BRIDGE_STATE.test(topic))

export function innerFilter(filter: string): string {
  if (filter.startsWith(EXCLUSIVE_PREFIX)) return filter.slice(EXCLUSIVE_PREFIX.length)
  const slash = filter.startsWith(SHARE_PREFIX) ? filter.indexOf('/', SHARE_PREFIX.length) : -1
  return filter.slice(slash + 1)
}
