// SPDX-License-Identifier: Apache-2.0
// Finds the targets of a message on the local copy of the topology, and stores the message in each of them.

import { must } from '#base/assert'
import { ignoreFailure } from '#base/error'
import type { EnqueueListener, EnqueueOutcome, NewQueueMessage, Origin, QueueClient } from '#contract/client/queue-client'
import type { QuotaGuard } from '#contract/client/quota-guard'
import { AmqpError, describeResource } from '../codec/amqp-error.ts'
import { peekExpirationMs, peekPriority } from '../codec/properties.ts'
import type { AmqpContext } from '../context.ts'
import { type AmqpMessage, decodeMessage, encodeRecordHeaders } from '../message.ts'
import type { Binding, Exchange, Queue, TopologyObject } from '../topology/model.ts'
import type { Topology } from '../topology/topology.ts'
import { type BindingIndex, createBindingIndex } from './binding-index.ts'
import type { DeferredKind, Destination, ExchangeGate, RouterExtensions, Target } from './destination.ts'
import { routingKeysOf } from './extra-keys.ts'

/** Bounds the time for which one message can occupy the event loop. A step is a binding, a trie node or a header byte. */
const STEPS_MAX = 1_000_000
/** Bounds the memory that one message can take, because each target stores its own copy. */
const COPIED_BYTES_MAX = 512 * 1024 * 1024

/** A message with several targets reports the outcome of highest precedence. */
const PRECEDENCE: Readonly<Record<EnqueueOutcome, number>> = { deleted: 0, stored: 1, full: 2, lost: 3, failed: 4 }

/** What the search for a message's targets reads. A preview supplies the table that its change would leave. */
export interface RouteTable {
  indexOf(exchange: Exchange): BindingIndex | undefined
  alternateOf(exchange: Exchange): Exchange | undefined
  /** Resolves a routing key of the default exchange. */
  addressed(vhost: string, routingKey: string): Target | undefined
}

export class Router {
  readonly table: RouteTable = {
    indexOf: (exchange) => this.#indexes.get(exchange),
    alternateOf: ({ vhost, alternateExchange: name }) => (name === undefined ? undefined : this.#topology.catalog.exchange(vhost, name)),
    addressed: (vhost, routingKey) => this.#topology.catalog.queue(vhost, routingKey) ?? this.#extensions.address?.(vhost, routingKey),
  }
  readonly #topology: Topology
  readonly #queues: QueueClient
  readonly #quota: QuotaGuard | undefined
  readonly #indexes = new Map<Exchange, BindingIndex>()
  readonly #extensions: RouterExtensions = {}

  constructor({ engine, shared }: AmqpContext, topology: Topology) {
    this.#quota = shared.quota
    this.#topology = topology
    this.#queues = engine.queues
    topology.catalog.watch({ onAdded: (object) => this.#index(object), onRemoved: (object) => this.#unindex(object) })
  }

  extend(extensions: RouterExtensions): void {
    Object.assign(this.#extensions, extensions)
  }

  /** Undefined if there is no such exchange. */
  typeOf(vhost: string, exchange: string): string | undefined {
    return this.#topology.catalog.exchange(vhost, exchange)?.type
  }

  /** Routes a client's message. Throws if its exchange is missing or internal, or if it exceeds a limit. Each target appears once. */
  route(vhost: string, message: AmqpMessage, gate?: ExchangeGate): readonly Target[] {
    if (message.exchange === '' && message.extraKeys === undefined) {
      const target = this.table.addressed(vhost, message.routingKey)
      return target === undefined ? [] : [target]
    }
    const exchange = this.#topology.exchangeFor(vhost, message.exchange)
    if (exchange.isInternal)
      throw new AmqpError('ACCESS_REFUSED', `cannot publish to internal ${describeResource('exchange', vhost, exchange.name)}`)
    const targets = this.routeTo(exchange, message, gate)
    if (this.#quota === undefined || copiedBytesOf(targets, message) <= this.#quota.storage.copySpace('published')) return targets
    throw new AmqpError('PRECONDITION_FAILED', `copies of the message for ${targets.length} queues exceed the tenant's quota stored_bytes`)
  }

  /** Routes a dead letter or a due message. A route that the gate refuses is left out; if it was the only one, this throws. */
  routeDeferred(first: Exchange, message: AmqpMessage, kind: DeferredKind): readonly Target[] {
    const refused: Destination[] = []
    const all = this.routeTo(first, message, (exchange) => {
      const destination = this.#extensions.deferredGate?.(exchange, message, kind)
      if (destination?.refusal !== undefined) refused.push(destination)
      return destination
    })
    const targets = all.filter((target) => target.kind === 'queue' || !refused.includes(target))
    const refusal = refused[0]?.refusal
    if (targets.length === 0 && refusal !== undefined) throw new AmqpError('ACCESS_REFUSED', refusal)
    return targets
  }

  /**
   * Routes a message that the broker itself publishes, so the exchange may be internal. The search visits each exchange once, which makes
   * cycles of bindings and alternate exchanges harmless.
   */
  routeTo(first: Exchange, message: AmqpMessage, gate?: ExchangeGate, table = this.table): readonly Target[] {
    const reached = new Set<Exchange | Target>().add(first)
    const targets: Target[] = []
    let stepsLeft = STEPS_MAX
    for (const next of reached) {
      if (next.kind !== 'exchange') targets.push(next)
      else if (next.name === '') followNames(table, next.vhost, message, reached)
      else stepsLeft -= this.#followBindings(table, next, message, reached, stepsLeft, gate)
      if (stepsLeft < 0)
        throw new AmqpError('PRECONDITION_FAILED', `routing the message takes more than ${STEPS_MAX} steps; use fewer or simpler bindings`)
    }
    if (targets.length * sizeOf(message) > COPIED_BYTES_MAX)
      throw new AmqpError('PRECONDITION_FAILED', `copies of the message for ${targets.length} queues exceed ${COPIED_BYTES_MAX} bytes`)
    return targets
  }

  /**
   * Calls the listener once, after all targets have answered. `targets` must not be empty. 'deleted' means that all of them were deleted
   * meanwhile. After 'full', 'lost' or 'failed', some targets may have the message.
   */
  deliver(targets: readonly Target[], message: AmqpMessage, listener: EnqueueListener, tag: number, origin?: Origin): void {
    const record: NewQueueMessage = {
      headers: encodeRecordHeaders(message),
      payload: message.body,
      priority: peekPriority(message.properties) ?? 0,
      ttlMs: peekExpirationMs(message.properties),
      origin,
      isDeadLetter: message.isDeadLetter,
    }
    const delivery = new Delivery(this.#topology, this.#extensions, targets, listener, tag)
    if (targets.length > 1) delivery.endCopy = this.#quota?.storage.beginCopy(copiedBytesOf(targets, message))
    if (targets.some(deadLettersRefused)) delivery.message = decodeMessage(record.headers, Buffer.from(message.body))
    for (let index = 0; index < targets.length; index++) {
      const target = targets[index] as Target
      if (target.kind === 'destination') target.deliver(message, record, delivery, index)
      else if (target.type !== 'stream') this.#queues.enqueue(target.id, record, delivery, index)
      else must(this.#extensions.stream?.(target), 'streams extend the router').deliver(message, record, delivery, index)
    }
  }

  /** `deliver` for a message that stays in its topic's log. It fails, and so is retried from there, while the tenant has no space. */
  forward(target: Target, message: AmqpMessage, listener: EnqueueListener, origin: Origin): void {
    const storage = this.#quota?.storage
    if (storage !== undefined && storage.copySpace(target.kind === 'queue' && target.type !== 'stream' ? 'queue' : 'log') <= 0) {
      this.#quota?.refuse('storedBytes')
      listener.onEnqueued(0, 'failed')
      return
    }
    const endCopy = storage?.beginCopy(sizeOf(message))
    const counted: EnqueueListener | undefined = endCopy && {
      onEnqueued(tag, outcome) {
        endCopy()
        listener.onEnqueued(tag, outcome)
      },
    }
    this.deliver([target], message, counted ?? listener, 0, origin)
  }

  /** Returns the steps taken. */
  #followBindings(
    table: RouteTable,
    exchange: Exchange,
    message: AmqpMessage,
    reached: Set<Exchange | Target>,
    stepsMax: number,
    gate?: ExchangeGate,
  ): number {
    const diverted = gate?.(exchange, message) ?? this.#extensions.divert?.(exchange, message)
    if (diverted !== undefined) {
      reached.add(diverted)
      return 1
    }
    const bindings: Binding[] = []
    const steps = table.indexOf(exchange)?.match(message, bindings, stepsMax) ?? 0
    for (const { destination } of bindings) reached.add(destination)
    const alternate = bindings.length === 0 ? table.alternateOf(exchange) : undefined
    if (alternate !== undefined) reached.add(alternate)
    return steps
  }

  #index(object: TopologyObject): void {
    if (object.kind !== 'binding') return
    const index = this.#indexes.get(object.source) ?? createBindingIndex(object.source)
    this.#indexes.set(object.source, index)
    index.add(object)
  }

  #unindex(object: TopologyObject): void {
    if (object.kind === 'binding') this.#indexes.get(object.source)?.delete(object)
    else if (object.kind === 'exchange') this.#indexes.delete(object)
  }
}

function followNames(table: RouteTable, vhost: string, message: AmqpMessage, reached: Set<Exchange | Target>): void {
  for (const key of new Set(routingKeysOf(message))) {
    const target = table.addressed(vhost, key)
    if (target !== undefined) reached.add(target)
  }
}

const sizeOf = ({ body, properties }: AmqpMessage): number => body.length + properties.length

/** The size of the copies beyond the first. */
export const copiedBytesOf = ({ length }: readonly Target[], message: AmqpMessage): number => Math.max(0, length - 1) * sizeOf(message)

const deadLettersRefused = (target: Target): boolean => target.kind === 'queue' && target.deadLetter?.includesRefused === true

/** Combines the outcomes of one message, whose tags are indexes of `targets`. */
class Delivery implements EnqueueListener {
  /** A copy, kept only if a target dead-letters the messages that it refuses. */
  message: AmqpMessage | undefined = undefined
  /** Tells the tenant's quota that the additional copies are no longer in flight. */
  endCopy: (() => void) | undefined = undefined
  readonly #topology: Topology
  readonly #extensions: RouterExtensions
  readonly #targets: readonly Target[]
  readonly #listener: EnqueueListener
  readonly #tag: number
  #pending: number
  #outcome: EnqueueOutcome = 'deleted'

  constructor(topology: Topology, extensions: RouterExtensions, targets: readonly Target[], listener: EnqueueListener, tag: number) {
    this.#topology = topology
    this.#extensions = extensions
    this.#targets = targets
    this.#listener = listener
    this.#tag = tag
    this.#pending = targets.length
  }

  onEnqueued(index: number, outcome: EnqueueOutcome): void {
    const target = this.#targets[index]
    if (outcome === 'deleted' && target?.kind === 'queue') void this.#onDeleted(target)
    else if (outcome === 'full' && target?.kind === 'queue' && deadLettersRefused(target)) void this.#onRefused(target)
    else this.#complete(outcome)
  }

  /** The message may be confirmed only if the metadata agrees that the queue is gone. */
  async #onDeleted(queue: Queue): Promise<void> {
    const exists = await this.#topology.repair(queue).catch(ignoreFailure)
    this.#complete(exists === false ? 'deleted' : 'failed')
  }

  async #onRefused(queue: Queue): Promise<void> {
    const message = must(this.message, 'the message was copied for this queue')
    const outcome = await this.#extensions.refused?.(queue, message, this.#listener).catch(ignoreFailure)
    this.#complete(outcome === undefined || outcome === 'failed' ? 'failed' : 'full')
  }

  #complete(outcome: EnqueueOutcome): void {
    if (PRECEDENCE[outcome] > PRECEDENCE[this.#outcome]) this.#outcome = outcome
    if (--this.#pending !== 0) return
    this.endCopy?.()
    this.#listener.onEnqueued(this.#tag, this.#outcome)
  }
}
