// SPDX-License-Identifier: Apache-2.0
// Checks the permissions of one connection, and refuses with RabbitMQ's texts.
import type { Access, ClientScope, ResourceKind } from '#broker'
import { AmqpError, describeResource } from '../codec/amqp-error.ts'
import { type FieldTable, stringOf } from '../codec/field-table.ts'
import { isPermitted, mayInspect, type Permission, type ResourceType } from '../permissions.ts'
import { TOPIC_EXCHANGE, TOPIC_VHOST } from '../topic/names.ts'
import { authorizeTopicBinding, mayPublishKey } from '../topic/topic-permissions.ts'
import type { Catalog } from '../topology/catalog.ts'
import type { BindingDeclaration } from '../topology/model.ts'

const KINDS: Readonly<Record<ResourceType, ResourceKind<Permission>>> = {
  queue: { decide: (access, permission, name, vhost = '') => isPermitted(access, permission, 'queue', vhost, name) },
  exchange: { decide: (access, permission, name, vhost = '') => isPermitted(access, permission, 'exchange', vhost, name) },
}

export class Authorizer {
  /** The authenticated name, or the one that an anonymous client has given. */
  readonly userName: string
  readonly scope: ClientScope
  readonly #vhost: string

  constructor(scope: ClientScope, userName: string, vhost: string) {
    this.scope = scope
    this.userName = userName
    this.#vhost = vhost
  }

  get access(): Access {
    return this.scope.access
  }

  may(permission: Permission, type: ResourceType, name: string): boolean {
    return this.scope.may(permission, KINDS[type], name, this.#vhost)
  }

  require(permission: Permission, type: ResourceType, name: string): void {
    if (!this.may(permission, type, name)) throw this.#refusal(permission, type, name)
  }

  /** For a passive declaration. */
  requireAny(type: ResourceType, name: string): void {
    if (!mayInspect(this.access, type, this.#vhost, name)) throw this.#refusal('read', type, name)
  }

  /**
   * A dead-letter or alternate exchange passes messages on, so it takes the same permissions as a binding. As in RabbitMQ, a restricted
   * user does not need them to repeat the route in the `existing` arguments.
   */
  requireDeclaration(type: ResourceType, name: string, table: FieldTable, existing?: FieldTable): void {
    this.require('configure', type, name)
    const argument = type === 'queue' ? 'x-dead-letter-exchange' : 'alternate-exchange'
    const target = stringOf(table.get(argument))
    const isRepeated = (key: string): boolean => stringOf(table.get(key)) === stringOf(existing?.get(key))
    if (target === undefined || (this.access.grants !== undefined && isRepeated(argument) && isRepeated('x-dead-letter-routing-key')))
      return
    this.require('read', type, name)
    this.require('write', 'exchange', target)
  }

  /** Any dead-letter exchange may lead to amq.topic one day. A new queue whose dead letters could never be delivered is refused. */
  isDeadLetterKeyDenied(table: FieldTable, isNewQueue: boolean): boolean {
    const key = stringOf(table.get('x-dead-letter-routing-key'))
    if (key === undefined || this.#vhost !== TOPIC_VHOST || mayPublishKey(this.scope, key)) return false
    if (isNewQueue && stringOf(table.get('x-dead-letter-exchange')) === TOPIC_EXCHANGE)
      throw this.topicRefusal('write', TOPIC_EXCHANGE, key)
    return true
  }

  /** For adding or removing the binding. */
  requireBinding(binding: BindingDeclaration, catalog: Pick<Catalog, 'exchange'>): void {
    const { vhost, source, routingKey } = binding
    this.require('write', binding.destinationKind, binding.destination)
    this.require('read', 'exchange', source)
    if (source === TOPIC_EXCHANGE && vhost === TOPIC_VHOST) authorizeTopicBinding(this, binding)
    // An exchange that this node does not know yet may turn out to be a topic exchange.
    else if (
      this.access.grants?.allowsKey('read', vhost, source, routingKey) === false &&
      (catalog.exchange(vhost, source)?.type ?? 'topic') === 'topic'
    )
      throw this.topicRefusal('read', source, routingKey)
  }

  /** `userId` is the message's property, on which consumers rely. */
  requirePublish(exchange: string, userId: string | undefined): void {
    this.require('write', 'exchange', exchange)
    if (userId !== undefined && userId !== this.userName && !this.access.tags.includes('impersonator'))
      throw new AmqpError('PRECONDITION_FAILED', `user_id property set to '${userId}' but authenticated user was '${this.userName}'`)
  }

  topicRefusal(permission: Permission, exchange: string, key: string): AmqpError {
    return this.#refusal(permission, 'exchange', exchange, `topic '${key}' in `)
  }

  #refusal(permission: Permission, type: ResourceType, name: string, part = ''): AmqpError {
    this.scope.countDenial(permission === 'read' ? 'subscribe' : 'publish')
    const resource = describeResource(type, this.#vhost, name || 'amq.default')
    return new AmqpError('ACCESS_REFUSED', `${permission} access to ${part}${resource} refused for user '${this.userName}'`)
  }
}
