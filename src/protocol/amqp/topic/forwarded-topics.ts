// SPDX-License-Identifier: Apache-2.0
// Which topics are forwarded to queues, and where each of their records goes. Follows the bindings of amq.topic and the delayed exchanges.
import type { PageReader } from '#contract/client/page-reader'
import { DELAYED_FILTER, DELAYED_PUBLISHER, delayedTopicOf } from '../delayed/delayed-exchanges.ts'
import { type AmqpMessage, decodeMessage } from '../message.ts'
import type { Target } from '../routing/destination.ts'
import type { Router } from '../routing/router.ts'
import { DELAYED_EXCHANGE_TYPE, type Exchange, type Queue, type TopologyListener, type TopologyObject } from '../topology/model.ts'
import type { Topology } from '../topology/topology.ts'
import { AMQP_PUBLISHER, toAmqpMessage, withShortKey } from './conversion.ts'
import { forwardedFilter, isTopicExchange, TOPIC_EXCHANGE, TOPIC_VHOST } from './names.ts'
import { COVER_MAX, TopicSelection } from './topic-selection.ts'

export interface RoutedMessage {
  readonly message: AmqpMessage
  readonly targets: readonly Target[]
}

export class ForwardedTopics implements TopologyListener {
  readonly all = new TopicSelection()
  readonly #topology: Topology
  readonly #router: Router
  readonly #onChange: () => void
  /** The filters of the bindings from amq.topic to queues. */
  readonly #direct = new Map<TopologyObject, string>()
  /** The filters whose messages pass another exchange, and so may reach any queue. */
  readonly #indirect = new Map<TopologyObject, string>()
  readonly #delayedByTopic = new Map<string, Exchange>()

  /** `onChange` is called when `all` gains or loses a filter. */
  constructor(topology: Topology, router: Router, onChange: () => void) {
    this.#topology = topology
    this.#router = router
    this.#onChange = onChange
  }

  get direct(): ReadonlyMap<TopologyObject, string> {
    return this.#direct
  }

  get indirect(): ReadonlyMap<TopologyObject, string> {
    return this.#indirect
  }

  /** The filters whose messages may reach the queue with this uid, with repeats. */
  *filtersOf(uid: number): Iterable<string> {
    const { catalog } = this.#topology
    const queue = catalog.queueById(uid)
    for (const binding of queue === undefined ? [] : catalog.bindingsTo(queue)) {
      const filter = this.#direct.get(binding)
      if (filter !== undefined) yield filter
    }
    yield* this.#indirect.values()
  }

  /** At most COVER_MAX filters that cover those of the queue with this uid. */
  coverOf(uid: number): readonly string[] {
    const filters: string[] = []
    for (const filter of this.filtersOf(uid)) if (filters.push(filter) > COVER_MAX) return this.all.cover
    return [...new Set(filters)]
  }

  /** Filters that cover the messages that may pass a binding from `source`. */
  filtersThrough(source: Exchange, bindingKey: string): readonly string[] {
    if (isTopicExchange(source)) return [bindingKey].flatMap((key) => forwardedFilter(key) ?? [])
    const filters: string[] = []
    const upstream = new Set([source])
    let steps = 0
    for (const exchange of upstream) {
      for (const binding of this.#topology.catalog.bindingsTo(exchange)) {
        if (++steps > COVER_MAX) return this.all.cover
        const filter = this.#indirect.get(binding)
        if (filter === undefined) upstream.add(binding.source)
        else filters.push(filter)
      }
    }
    return filters
  }

  /** Routes the current record. Undefined if it is not to be forwarded. Throws an AmqpError if it is refused by the router. */
  route({ batch, record, topic }: PageReader, nowMs: number): RoutedMessage | undefined {
    const { publisher, qos, expiryMs } = record
    if (publisher === AMQP_PUBLISHER || (expiryMs !== 0 && expiryMs <= nowMs)) return undefined
    const headers = batch.bytes.subarray(record.headersStart, record.headersEnd)
    const payload = batch.bytes.subarray(record.payloadStart, record.end)
    if (topic.startsWith('$')) {
      const exchange = publisher === DELAYED_PUBLISHER ? this.#delayedByTopic.get(topic) : undefined
      if (exchange === undefined) return undefined
      const message = decodeMessage(headers, payload)
      return { message, targets: this.#router.routeDeferred(exchange, message, 'due') }
    }
    // The read has used a wider cover.
    if (this.all.size > COVER_MAX && !this.all.matches(topic)) return undefined
    const message = toAmqpMessage({ topic, qos, expiryMs, headers, payload }, nowMs)
    return {
      message: withShortKey(message),
      targets: this.#router.routeTo(this.#topology.exchangeFor(TOPIC_VHOST, TOPIC_EXCHANGE), message),
    }
  }

  /** The queues that the current bindings route the current record to, regardless of its publisher. */
  queuesOf({ batch, record, topic }: PageReader): readonly Queue[] {
    if (!this.all.matches(topic)) return []
    const headers = batch.bytes.subarray(record.headersStart, record.headersEnd)
    const message = toAmqpMessage({ topic, qos: record.qos, expiryMs: 0, headers, payload: Buffer.alloc(0) }, 0)
    const targets = this.#router.routeTo(this.#topology.exchangeFor(TOPIC_VHOST, TOPIC_EXCHANGE), message)
    return targets.filter((target) => target.kind === 'queue')
  }

  onAdded(object: TopologyObject): void {
    if (object.kind === 'exchange' && object.type === DELAYED_EXCHANGE_TYPE) {
      this.#delayedByTopic.set(delayedTopicOf(object), object)
      this.#add(this.#indirect, object, DELAYED_FILTER)
    } else if (object.kind === 'binding' && isTopicExchange(object.source)) {
      const filter = forwardedFilter(object.routingKey)
      if (filter !== undefined) this.#add(object.destination.kind === 'queue' ? this.#direct : this.#indirect, object, filter)
    }
  }

  onRemoved(object: TopologyObject): void {
    const filters = this.#direct.has(object) ? this.#direct : this.#indirect
    const filter = filters.get(object)
    if (filter === undefined) return
    filters.delete(object)
    if (object.kind === 'exchange') this.#delayedByTopic.delete(delayedTopicOf(object))
    if (this.all.delete(filter)) this.#onChange()
  }

  #add(filters: Map<TopologyObject, string>, object: TopologyObject, filter: string): void {
    filters.set(object, filter)
    if (this.all.add(filter)) this.#onChange()
  }
}
