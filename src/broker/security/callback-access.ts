// SPDX-License-Identifier: Apache-2.0
// The permissions of a client of an embedded node: what both the ACL and the application's `authorize` callback allow.
import type { AuthorizationRequest, Authorizer } from '#base/port/authorizer'
import type { Clock } from '#base/port/clock'
import { Access, innerFilter } from './access.ts'

/** Per action. The cache is cleared when full. */
const GRANTS_MAX = 4096
/** Every timeout stalls the node, so a connection may cause only this many before it is denied outright for `TIMEOUT_BACKOFF_MS`. */
const TIMEOUTS_MAX = 2
const TIMEOUT_BACKOFF_MS = 30_000

export class CallbackAccess extends Access {
  readonly #authorizer: Authorizer
  readonly #clock: Clock
  /** Denials are not cached, because a callback may fail only once. */
  readonly #grants = { publish: new Set<string>(), subscribe: new Set<string>() }
  #timeouts = 0
  #backoffUntilMs = 0

  constructor(authorizer: Authorizer, clock: Clock, ...access: ConstructorParameters<typeof Access>) {
    super(...access)
    this.#authorizer = authorizer
    this.#clock = clock
  }

  override mayPublish(topic: string, qos: number, retain: boolean, delayedName?: string): boolean {
    return super.mayPublish(topic, qos, retain, delayedName) && this.#allows('publish', topic)
  }

  protected override allowsFilter(filter: string, qos: number, exclusive: boolean): boolean {
    return super.allowsFilter(filter, qos, exclusive) && this.#allows('subscribe', innerFilter(filter))
  }

  override mayPerform(action: AuthorizationRequest['action'], name: string, qos: number, isGranted: boolean): boolean {
    return super.mayPerform(action, name, qos, isGranted) && this.#allows(action, name)
  }

  override ruleOnPublish(topic: string, qos: number): boolean | undefined {
    return this.#restrict(super.ruleOnPublish(topic, qos), 'publish', topic)
  }

  override ruleOnSubscribe(filter: string, qos: number): boolean | undefined {
    return this.#restrict(super.ruleOnSubscribe(filter, qos), 'subscribe', filter)
  }

  override ruleOnResource(name: string): boolean | undefined {
    return this.#restrict(super.ruleOnResource(name), 'subscribe', name)
  }

  protected override mayReadOrigin(origin: string, copy: string, qos: number, isGranted: boolean): boolean {
    return super.mayReadOrigin(origin, copy, qos, isGranted) && this.#allows('subscribe', origin)
  }

  #restrict(rule: boolean | undefined, action: AuthorizationRequest['action'], topic: string): boolean | undefined {
    return rule !== false && this.#allows(action, topic) ? rule : false
  }

  #allows(action: AuthorizationRequest['action'], topic: string): boolean {
    const grants = this.#grants[action]
    if (grants.has(topic)) return true
    if (this.#clock.monotonic() >= this.#backoffUntilMs) this.#timeouts = 0
    if (this.#timeouts >= TIMEOUTS_MAX) return false
    const { userName: username, clientId, address } = this.principal
    const decision = this.#authorizer.decide({ action, topic, username, clientId, address })
    if (decision === 'timeout') {
      this.#timeouts++
      this.#backoffUntilMs = this.#clock.monotonic() + TIMEOUT_BACKOFF_MS
    }
    if (decision !== 'allow') return false
    if (grants.size >= GRANTS_MAX) grants.clear()
    grants.add(topic)
    return true
  }
}
