// SPDX-License-Identifier: Apache-2.0
// What one connected client may do. Follows the rules when they change: what was decided under others counts no more.
import { ADMISSION_OF_NODE, type ListenerAdmission } from '#base/config/listener'
import type { AccessList } from './access-list.ts'
import type { Principal } from './access-rule.ts'
import { type ClientRights, PUBLISH_ALL, PUBLISH_NONE, type PublishMask, publishBit } from './client-rights.ts'
import type { Account } from './user-table.ts'

const SHARE_PREFIX = '$share/'
const EXCLUSIVE_PREFIX = '$exclusive/'
/** Where Mosquitto's bridges publish their state, and have their will. */
const BRIDGE_STATE = /^\$SYS\/broker\/connection\/[^/]+\/state$/

export class Access {
  readonly principal: Principal
  /** What the listener says by which the client has come in. */
  readonly admission: ListenerAdmission
  readonly #list: AccessList
  #account: Account | undefined
  #rights: ClientRights | undefined
  #version = -1
  /** The topic asked about last, and what was said: clients repeat themselves. */
  #topic = ''
  #mask: PublishMask = PUBLISH_NONE

  /** `account`: with which the client has logged in; undefined for an anonymous one. */
  constructor(list: AccessList, principal: Principal, account: Account | undefined, admission = ADMISSION_OF_NODE) {
    this.admission = admission
    this.principal = principal
    this.#list = list
    this.#account = account
  }

  get account(): Account | undefined {
    return this.#account
  }

  /** The account has changed, or the client has proven itself again. */
  renew(account: Account | undefined): void {
    this.#account = account
    this.#version = -1
  }

  /** `laterName`: of a message that is to be published later, what the client asked for: '$delayed/5/topic'. */
  mayPublish(topic: string, qos: number, retain: boolean, laterName?: string): boolean {
    if (laterName !== undefined) return (this.#publishMask(topic, laterName) & publishBit(qos, retain)) !== 0
    if (topic !== this.#topic || this.#version !== this.#list.version) {
      this.#mask = this.#publishMask(topic)
      this.#topic = topic
    }
    return (this.#mask & publishBit(qos, retain)) !== 0
  }

  /** Of a shared or exclusive subscription the filter inside counts, and rules about such subscriptions. `exclusive`: the prefix was taken off it. */
  maySubscribe(filter: string, qos: number, exclusive = false): boolean {
    this.#refresh()
    if (this.#rights === undefined) return true
    // Nearly all.
    if (!exclusive && !filter.startsWith('$')) return this.#rights.maySubscribe(filter, qos)
    const name = exclusive ? EXCLUSIVE_PREFIX + filter : filter
    return this.#rights.maySubscribe(innerFilter(name), qos, name)
  }

  /**
   * Of something that is no topic, and that a protocol names like one below a level of its own: '$protocol/thing'. It is allowed unless a rule on subscribing
   * that names this level says otherwise: rules about all topics, and the default, are not about it.
   */
  mayUse(name: string): boolean {
    this.#refresh()
    return this.#rights?.mayUse(name) ?? true
  }

  /** Whether the first rule on subscribing that matches `name` is a deny rule that spells it out. Wildcard denials and the default do not count. */
  deniesByName(name: string, qos: number): boolean {
    this.#refresh()
    return this.#rights?.deniesByName(name, qos) ?? false
  }

  #publishMask(topic: string, laterName?: string): PublishMask {
    this.#refresh()
    // What the server says of itself, nobody else may say; bridges say there whether they are connected.
    if (topic.startsWith('$SYS') && (topic.length === 4 || topic[4] === '/') && !BRIDGE_STATE.test(topic)) return PUBLISH_NONE
    if (this.#rights === undefined) return PUBLISH_ALL
    return laterName === undefined ? this.#rights.publishMask(topic) : this.#rights.publishMaskLater(topic, laterName)
  }

  #refresh(): void {
    const { version } = this.#list
    if (this.#version === version) return
    this.#version = version
    this.#topic = ''
    this.#rights = this.#account?.superuser === true ? undefined : this.#list.rightsOf(this.principal, this.#account?.outside?.rules)
  }
}

function innerFilter(filter: string): string {
  if (filter.startsWith(EXCLUSIVE_PREFIX)) return filter.slice(EXCLUSIVE_PREFIX.length)
  const slash = filter.startsWith(SHARE_PREFIX) ? filter.indexOf('/', SHARE_PREFIX.length) : -1
  return filter.slice(slash + 1)
}
