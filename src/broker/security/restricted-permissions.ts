// SPDX-License-Identifier: Apache-2.0
// The ACL rules of a client whose user has RabbitMQ permissions. The permissions take the place of the default and of the allow rules,
// so an operation needs a grant and no denial. Only an overriding rule, one with an order below PERMISSIONS_ORDER, can replace the grant.
import type { ClientRule } from './access-rule.ts'
import { ClientPermissions, PUBLISH_ALL, type PublishMask, publishBit } from './client-permissions.ts'
import type { Grants } from './grants.ts'

export class RestrictedPermissions extends ClientPermissions {
  readonly grants: Grants
  readonly #overriding: ClientPermissions

  /** `overriding` are the first of `rules`. */
  constructor(rules: readonly ClientRule[], overriding: readonly ClientRule[], grants: Grants) {
    super(rules, true)
    this.grants = grants
    this.#overriding = new ClientPermissions(overriding, false)
  }

  /** See `Access.mayPerform`. */
  mayPerform(action: 'publish' | 'subscribe', name: string, qos: number, isGranted: boolean): boolean {
    if (action === 'subscribe') return super.ruleOnSubscribe(name, qos) !== false && (isGranted || this.#overriding.maySubscribe(name, qos))
    return (super.publishMask(name) & (isGranted ? PUBLISH_ALL : this.#overriding.publishMask(name)) & publishBit(qos, false)) !== 0
  }

  override publishMask(topic: string): PublishMask {
    return super.publishMask(topic) & (this.grants.allowsPublish(topic) ? PUBLISH_ALL : this.#overriding.publishMask(topic))
  }

  override delayedPublishMask(topic: string, name: string): PublishMask {
    const granted = this.grants.allowsPublish(topic) ? PUBLISH_ALL : this.#overriding.delayedPublishMask(topic, name)
    return super.delayedPublishMask(topic, name) & granted
  }

  override ruleOnPublish(topic: string, qos: number): boolean {
    return (this.publishMask(topic) & publishBit(qos, false)) !== 0
  }

  override ruleOnSubscribe(filter: string, qos: number, name = filter): boolean {
    if (super.ruleOnSubscribe(filter, qos, name) === false) return false
    return this.grants.allowsSubscribe(filter, qos) || this.#overriding.maySubscribe(filter, qos, name)
  }

  override maySubscribePartly(filter: string, qos: number, name: string): boolean {
    if (!super.maySubscribePartly(filter, qos, name)) return false
    return this.grants.allowsSubscribe(filter, qos) || this.#overriding.maySubscribePartly(filter, qos, name)
  }

  /** RabbitMQ has nothing like Kafka's groups and transactional ids, so its permissions grant none. */
  override ruleOnResource(name: string): boolean {
    return this.#overriding.ruleOnResource(name) ?? false
  }
}
