// SPDX-License-Identifier: Apache-2.0
// The methods of the classes exchange and queue: expands the channel's shorthands, checks permissions and calls the topology.

import { AmqpError } from '../codec/amqp-error.ts'
import type { Method } from '../codec/methods.ts'
import { REPLY_QUEUE } from '../reply/direct-replies.ts'
import type { BindingDeclaration } from '../topology/model.ts'
import type { DeclaredQueue } from '../topology/topology.ts'
import { notFound } from '../topology/validation.ts'
import type { ChannelHost } from './host.ts'

/** RabbitMQ removes line breaks from the names in declarations. */
const normalize = (name: string): string => name.replace(/[\r\n]/g, '')

/** Each method resolves with its reply. */
export class Declarations {
  readonly #host: ChannelHost
  #lastQueue = ''

  constructor(host: ChannelHost) {
    this.#host = host
  }

  /** An empty name stands for the queue that the channel declared last. */
  queueName(given: string): string {
    const name = given || this.#lastQueue
    if (name === '') throw new AmqpError('NOT_FOUND', 'no previously declared queue')
    return name
  }

  async declareExchange(method: Method<'exchange.declare'>): Promise<Method> {
    const { deps, vhost, authorizer } = this.#host
    const { type, durable: isDurable, autoDelete: isAutoDelete, internal: isInternal } = method
    const name = normalize(method.exchange)
    if (method.passive) {
      authorizer.requireAny('exchange', name)
      await deps.topology.inspectExchange(vhost, name)
    } else {
      authorizer.requireDeclaration('exchange', name, method.arguments, deps.topology.catalog.exchange(vhost, name)?.arguments)
      await deps.topology.declareExchange({ vhost, name, type, isDurable, isAutoDelete, isInternal, arguments: method.arguments })
    }
    return { name: 'exchange.declare-ok' }
  }

  async deleteExchange({ exchange, ifUnused }: Method<'exchange.delete'>): Promise<Method> {
    const { deps, vhost, authorizer } = this.#host
    const name = normalize(exchange)
    authorizer.require('configure', 'exchange', name)
    await deps.topology.deleteExchange(vhost, name, ifUnused)
    return { name: 'exchange.delete-ok' }
  }

  async declareQueue(method: Method<'queue.declare'>): Promise<Method> {
    if (method.queue.startsWith(REPLY_QUEUE)) return await this.#inspectReplyQueue(method.queue)
    const { queue, messages, consumers } = await (method.passive ? this.#inspectQueue(normalize(method.queue)) : this.#createQueue(method))
    this.#lastQueue = queue.name
    return { name: 'queue.declare-ok', queue: queue.name, messageCount: messages, consumerCount: consumers }
  }

  async deleteQueue({ queue, ifUnused, ifEmpty }: Method<'queue.delete'>): Promise<Method> {
    const { deps, vhost, authorizer, id } = this.#host
    const name = normalize(this.queueName(queue))
    authorizer.require('configure', 'queue', name)
    return { name: 'queue.delete-ok', messageCount: await deps.topology.deleteQueue(vhost, name, { ifUnused, ifEmpty }, id) }
  }

  async purgeQueue({ queue }: Method<'queue.purge'>): Promise<Method> {
    const { deps, vhost, authorizer, id } = this.#host
    const name = this.queueName(queue)
    authorizer.require('read', 'queue', name)
    return { name: 'queue.purge-ok', messageCount: await deps.topology.purgeQueue(vhost, name, id) }
  }

  async changeBinding(method: BindingMethod): Promise<Method> {
    const { deps, authorizer, id } = this.#host
    const binding = this.#bindingOf(method)
    authorizer.requireBinding(binding, deps.topology.catalog)
    if (method.name.endsWith('.bind')) await deps.topology.bind(binding, id)
    else await deps.topology.unbind(binding, id)
    return { name: `${method.name}-ok` }
  }

  #bindingOf(method: BindingMethod): BindingDeclaration {
    const common = { vhost: this.#host.vhost, routingKey: method.routingKey, arguments: method.arguments }
    if ('source' in method)
      return { ...common, source: normalize(method.source), destinationKind: 'exchange', destination: normalize(method.destination) }
    const destination = normalize(this.queueName(method.queue))
    const routingKey = method.queue === '' && method.routingKey === '' ? destination : method.routingKey
    return { ...common, source: normalize(method.exchange), destinationKind: 'queue', destination, routingKey }
  }

  /** Every declaration of a reply address is passive. */
  async #inspectReplyQueue(name: string): Promise<Method> {
    const { deps, vhost } = this.#host
    if (!(await deps.replies.exists(vhost, name))) throw notFound('queue', vhost, name)
    return { name: 'queue.declare-ok', queue: name, messageCount: 0, consumerCount: 1 }
  }

  #inspectQueue(name: string): Promise<DeclaredQueue> {
    const { deps, vhost, authorizer, id } = this.#host
    authorizer.requireAny('queue', name)
    return deps.topology.inspectQueue(vhost, name, id)
  }

  #createQueue(method: Method<'queue.declare'>): Promise<DeclaredQueue> {
    const { deps, vhost, authorizer, id } = this.#host
    const { durable: isDurable, exclusive: isExclusive, autoDelete: isAutoDelete } = method
    const given = normalize(method.queue)
    const name = given || deps.topology.generateQueueName()
    authorizer.requireDeclaration('queue', name, method.arguments, deps.topology.catalog.queue(vhost, name)?.arguments)
    const isDeadLetterKeyDenied = authorizer.isDeadLetterKeyDenied(method.arguments, deps.topology.catalog.queue(vhost, name) === undefined)
    const declaration = { vhost, name, isDurable, isExclusive, isAutoDelete, isDeadLetterKeyDenied, arguments: method.arguments }
    return deps.topology.declareQueue(declaration, id, given === '')
  }
}

type BindingMethod = Method<'queue.bind' | 'queue.unbind' | 'exchange.bind' | 'exchange.unbind'>
