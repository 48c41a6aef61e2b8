// SPDX-License-Identifier: Apache-2.0
// Implements `AmqpGateway` for source connectors. Messages are routed like an operator's, and enter through the connectors' scope.
import type {
  AmqpGateway,
  LocalAddress,
  LocalTarget,
  Obstacle,
  RemoteMessage,
  RemoteQueue,
  StoreResult,
} from '#contract/client/amqp-gateway'
import { decodeMessageProperties } from '#contract/record/message-properties'
import { AmqpError, describeResource } from '../codec/amqp-error.ts'
import { peekHeader } from '../codec/properties.ts'
import type { AmqpMessage } from '../message.ts'
import { withExtraKeys } from '../routing/extra-keys.ts'
import { toTopicMessage } from '../topic/conversion.ts'
import type { TopicSpace } from '../topic/topic-space.ts'
import type { Exchange, Queue } from '../topology/model.ts'
import { OrderedWriter, type Routed, type Stop, type WriterDeps } from './ordered-writer.ts'
import { RemoteConnection } from './remote-consumer.ts'

interface GatewayDeps extends WriterDeps {
  readonly topicSpace: TopicSpace
}

export const createGateway = (deps: GatewayDeps): AmqpGateway => ({
  consume: (queue, listener) => new RemoteConnection(deps, queue, listener),
  openTarget: (address) => new RoutingTarget(deps, address),
  topicFormOf(message) {
    const { topic, headers, expiryMs } = toTopicMessage(message, 0)
    return { topic, properties: decodeMessageProperties(headers), expirySeconds: expiryMs === 0 ? undefined : Math.ceil(expiryMs / 1000) }
  },
})

const obstacleOf = (stop: Stop | undefined): Obstacle | undefined => stop && { kind: 'retry', reason: stop.reason }

class RoutingTarget implements LocalTarget {
  readonly #deps: GatewayDeps
  readonly #address: LocalAddress
  readonly #writer: OrderedWriter

  constructor(deps: GatewayDeps, address: LocalAddress) {
    this.#deps = deps
    this.#address = address
    this.#writer = new OrderedWriter(deps, deps.shared.scopes.connector)
  }

  async check(message: RemoteMessage | undefined): Promise<Obstacle | undefined> {
    const target = this.#find()
    if (target === undefined) return this.#missing()
    const routed = message && this.#route(target, message)
    if (typeof routed === 'string') return { kind: 'blocked', reason: routed }
    return obstacleOf((await this.#writer.fit(routed === undefined ? [] : [routed])).stop)
  }

  async store(messages: readonly RemoteMessage[], source?: RemoteQueue): Promise<StoreResult> {
    const refused = new Map<RemoteMessage, string>()
    const target = this.#find()
    if (target === undefined) return { stored: [], refused, obstacle: this.#missing() }
    const origin = source && this.#deps.topology.catalog.queue(source.vhost, source.queue)
    const batch: Routed[] = []
    for (const message of messages) {
      const routed = this.#route(target, message)
      if (typeof routed === 'string') refused.set(message, routed)
      else if (origin !== undefined && routed.targets.includes(origin))
        refused.set(message, `url leads to this cluster, so messages would loop through the queue '${origin.name}'`)
      else batch.push(routed)
    }
    const { count, stop } = await this.#writer.write(batch)
    return { stored: messages.filter((message) => !refused.has(message)).slice(0, count), refused, obstacle: obstacleOf(stop) }
  }

  #find(): Queue | Exchange | undefined {
    const { catalog } = this.#deps.topology
    const { kind, vhost, name } = this.#address
    return kind === 'queue' ? catalog.queue(vhost, name) : catalog.exchange(vhost, name)
  }

  #missing(): Obstacle {
    const { kind, vhost, name } = this.#address
    return { kind: 'blocked', reason: `there is no local ${describeResource(kind, vhost, name)}` }
  }

  /** Returns the reason if the message is refused. */
  #route(target: Queue | Exchange, remote: RemoteMessage): Routed | string {
    if (remote.defect !== undefined) return remote.defect
    try {
      const message = this.#messageFor(target, remote)
      const targets = target.kind === 'queue' ? [target] : this.#deps.topicSpace.targetsOf(undefined, target.vhost, message, false)
      if (targets.length === 0) return `the exchange '${target.name}' has no route for the key '${message.routingKey}'`
      const routed = { key: remote, message, targets }
      return this.#writer.refusalOf(routed) ?? routed
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error
      return error.text
    }
  }

  /** The remote server's x-death is continued here, so that retry loops keep their counts and dead letters can be sent back. */
  #messageFor(target: Queue | Exchange, { exchange, routingKey, properties, body }: RemoteMessage): AmqpMessage {
    const isDeadLetter = peekHeader(properties, 'x-death') !== undefined
    const message = { exchange: target.kind === 'queue' ? exchange : target.name, routingKey, properties, body, isDeadLetter }
    const { routingKey: replacement } = this.#address
    return replacement === undefined ? withExtraKeys(message) : { ...message, routingKey: replacement }
  }
}
