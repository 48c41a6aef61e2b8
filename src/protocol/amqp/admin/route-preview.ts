// SPDX-License-Identifier: Apache-2.0
// Finds the dead letters and unroutable messages that a change of the topology would discard. It asks the router about sample messages,
// with today's routes and with those that the change would leave.
import { encodeProperties } from '../codec/properties.ts'
import type { AmqpMessage } from '../message.ts'
import { type BindingIndex, createBindingIndex } from '../routing/binding-index.ts'
import type { RouteTable } from '../routing/router.ts'
import type { Binding, DeadLetterSettings, Exchange, Queue, TopologyObject } from '../topology/model.ts'
import type { AdminDeps } from './common-admin.ts'

/** Bounds the samples for one queue or exchange, from its own bindings and again from the deleted ones. */
const SAMPLES_MAX = 16
const NO_BODY = Buffer.alloc(0)
const NO_PROPERTIES = encodeProperties({})
/** Only a wildcard matches it. */
const UNBOUND_KEY = '\0'

export interface RouteChange {
  readonly deleted?: readonly TopologyObject[]
  /** The exchanges whose alternate exchange changes, with its new name. */
  readonly alternates?: ReadonlyMap<Exchange, string | undefined>
  /** The exchanges to which the change adds bindings. They are taken to have a route for every message. */
  readonly declared?: ReadonlySet<string> | undefined
}

export class RoutePreview {
  readonly #deps: Pick<AdminDeps, 'topology' | 'router'>
  readonly #vhost: string
  readonly #change: RouteChange
  readonly #gone: Set<TopologyObject>
  /** The remaining bindings of the exchanges that lose some. */
  readonly #indexes = new Map<Exchange, BindingIndex>()
  /** Messages that the deleted bindings match. */
  readonly #affected: AmqpMessage[] = []
  readonly #after: RouteTable

  constructor(deps: Pick<AdminDeps, 'topology' | 'router'>, vhost: string, change: RouteChange) {
    this.#deps = deps
    this.#vhost = vhost
    this.#change = change
    this.#gone = new Set(change.deleted)
    this.#cascade()
    const { table } = deps.router
    this.#after = {
      indexOf: (exchange) => this.#indexes.get(exchange) ?? table.indexOf(exchange),
      alternateOf: (exchange) => this.#remaining(this.#alternateNameOf(exchange)),
      addressed: (_, routingKey) => {
        const target = table.addressed(vhost, routingKey)
        return target?.kind === 'queue' && this.#gone.has(target) ? undefined : target
      },
    }
  }

  /** Includes the auto-delete exchanges that lose their last binding. */
  get deletedExchanges(): readonly Exchange[] {
    return [...this.#gone].filter((object) => object.kind === 'exchange')
  }

  /** Whether some dead letters that have a target today would have none, with the settings `after`. */
  losesDeadLetters(queue: Queue, after: DeadLetterSettings): boolean {
    const before = queue.deadLetter
    if (before === undefined || this.#gone.has(queue)) return false
    return this.#samplesOf(queue).some((sample) => this.#hasTarget(before, sample) && !this.#willHaveTarget(after, sample))
  }

  /** Why some dead letters would have no target after the change. Undefined if all would have one. */
  deadLetterObstacle(queue: Queue, after: DeadLetterSettings): string | undefined {
    if (this.#samplesOf(queue).every((sample) => this.#willHaveTarget(after, sample))) return undefined
    const problem = this.#remaining(after.exchange) === undefined ? 'does not exist' : 'has no route for some of them'
    return `the dead-letter exchange '${after.exchange}' ${problem}`
  }

  /** Whether some messages that reach a target through the alternate exchange today would have none. */
  losesUnroutable(exchange: Exchange): boolean {
    const alternate = this.#deps.router.table.alternateOf(exchange)
    if (alternate === undefined || this.#gone.has(exchange)) return false
    const next = this.#alternateNameOf(exchange)
    return [messageWith(UNBOUND_KEY), ...samplesOf(this.#deps.topology.catalog.bindingsFrom(alternate)), ...this.#affected].some(
      (sample) =>
        this.#hasTarget({ exchange: alternate.name }, sample) &&
        !this.#willHaveTarget({ exchange: exchange.name }, sample) &&
        !(next !== undefined && this.#change.declared?.has(next)),
    )
  }

  #cascade(): void {
    const { catalog } = this.#deps.topology
    const sources = new Set<Exchange>()
    for (const object of this.#gone) {
      if (object.kind === 'binding') continue
      for (const binding of catalog.bindingsOf(object)) this.#gone.add(binding)
    }
    for (const object of this.#gone) if (object.kind === 'binding') sources.add(object.source)
    for (const source of sources) {
      const remaining = [...catalog.bindingsFrom(source)].filter((binding) => !this.#gone.has(binding))
      const index = createBindingIndex(source)
      for (const binding of remaining) index.add(binding)
      this.#indexes.set(source, index)
      if (remaining.length > 0 || !source.isAutoDelete || this.#gone.has(source)) continue
      this.#gone.add(source)
      for (const binding of catalog.bindingsTo(source)) {
        this.#gone.add(binding)
        // Moves it to the end, so that it is visited again.
        sources.delete(binding.source)
        sources.add(binding.source)
      }
    }
    this.#affected.push(...samplesOf([...this.#gone].filter((object) => object.kind === 'binding')))
  }

  /** Messages that can be in the queue. */
  #samplesOf(queue: Queue): readonly AmqpMessage[] {
    const { topology, router } = this.#deps
    const inbound = firstOf(topology.catalog.bindingsTo(queue))
    const canArrive = (sample: AmqpMessage): boolean => inbound.some(({ source }) => router.routeTo(source, sample).includes(queue))
    // A queue with bindings seldom gets messages by its name, and a dead-letter exchange need not have a route for those.
    return [...(inbound.length === 0 ? [messageWith(queue.name)] : samplesOf(inbound)), ...this.#affected.filter(canArrive)]
  }

  #hasTarget({ exchange, routingKey }: Address, sample: AmqpMessage): boolean {
    return this.#routes(this.#deps.topology.catalog.exchange(this.#vhost, exchange), routingKey, sample, this.#deps.router.table)
  }

  #willHaveTarget({ exchange, routingKey }: Address, sample: AmqpMessage): boolean {
    return this.#change.declared?.has(exchange) === true || this.#routes(this.#remaining(exchange), routingKey, sample, this.#after)
  }

  #routes(first: Exchange | undefined, key: string | undefined, sample: AmqpMessage, table: RouteTable): boolean {
    const message = { ...sample, routingKey: key ?? sample.routingKey }
    return first !== undefined && this.#deps.router.routeTo(first, message, undefined, table).length > 0
  }

  #alternateNameOf(exchange: Exchange): string | undefined {
    return this.#change.alternates?.has(exchange) ? this.#change.alternates.get(exchange) : exchange.alternateExchange
  }

  #remaining(name: string | undefined): Exchange | undefined {
    const exchange = name === undefined ? undefined : this.#deps.topology.catalog.exchange(this.#vhost, name)
    return exchange && this.#gone.has(exchange) ? undefined : exchange
  }
}

interface Address {
  readonly exchange: string
  /** Replaces that of the message. */
  readonly routingKey?: string | undefined
}

const messageWith = (routingKey: string, properties = NO_PROPERTIES): AmqpMessage => ({
  exchange: '',
  routingKey,
  properties,
  body: NO_BODY,
})

function firstOf(bindings: Iterable<Binding>): readonly Binding[] {
  const first: Binding[] = []
  for (const binding of bindings) if (first.push(binding) === SAMPLES_MAX) break
  return first
}

/** One message that each of the first bindings matches. */
const samplesOf = (bindings: Iterable<Binding>): readonly AmqpMessage[] =>
  firstOf(bindings).map(({ source, routingKey, arguments: headers }) => {
    const words = routingKey.split('.').map((word) => (source.routingType === 'topic' && /^[*#]$/.test(word) ? UNBOUND_KEY : word))
    return messageWith(words.join('.'), source.routingType === 'headers' ? encodeProperties({ headers }) : NO_PROPERTIES)
  })
