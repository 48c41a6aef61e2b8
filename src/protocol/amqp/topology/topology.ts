// SPDX-License-Identifier: Apache-2.0
// The operations on exchanges, queues and bindings. Each is decided on current metadata, and resolves when it is in effect on all live
// nodes. A refusal is an AmqpError; a PlatformError means that the cluster is unavailable. Callers check permissions.

import { must } from '#base/assert'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DeleteConditions, QueueId } from '#contract/client/queue-client'
import { AmqpError, describeResource } from '../codec/amqp-error.ts'
import { type AmqpContext, warn } from '../context.ts'
import { withDefaultType } from './arguments.ts'
import type { Catalog } from './catalog.ts'
import { ExclusiveQueues } from './exclusive-queues.ts'
import type {
  Binding,
  BindingDeclaration,
  ConnectionId,
  Exchange,
  ExchangeDeclaration,
  ExclusiveOwner,
  Queue,
  QueueDeclaration,
} from './model.ts'
import { Policies } from './policies.ts'
import { type QueueCounts, QueueLifecycle, type StreamStorage } from './queue-lifecycle.ts'
import { checkStorageAvailable, STORAGE_ARGUMENT } from './queue-storage.ts'
import { bindingKeyOf, bindingRowOf, declaredRowOf, type ExchangeRow, keyOf, markerKeyOf, type NewBinding, vhostKeyOf } from './rows.ts'
import { SettingsSync } from './settings-sync.ts'
import { type Precondition, TopologyStore } from './store.ts'
import { Sweeper } from './sweeper.ts'
import { unknownArguments } from './unknown-arguments.ts'
import {
  checkExchangeEquivalence,
  checkExchangeType,
  checkNotDefaultExchange,
  checkNotReserved,
  checkQueueEquivalence,
  locked,
  notFound,
  RESERVED_PREFIX,
  validateBinding,
  validateExchange,
  validateQueue,
} from './validation.ts'
import { VirtualHosts } from './virtual-hosts.ts'

const DECLARE_ATTEMPTS_MAX = 16

export interface DeclaredQueue {
  readonly queue: Queue
  /** The number of ready messages. */
  readonly messages: number
  readonly consumers: number
}

/** Awaited on the node that serves a request, before its change commits. */
export interface TopologyHooks {
  /** `isNew` is false for an unbind, and for a binding that is declared again. */
  beforeBindingChange(binding: NewBinding, isNew: boolean): Promise<void>
  beforeNewExchange(declaration: ExchangeDeclaration): Promise<void>
}

export class Topology implements Component {
  readonly name = 'amqp topology'
  readonly catalog: Catalog
  readonly vhosts: VirtualHosts
  readonly policies: Policies
  readonly operatorPolicies: Policies
  readonly #context: AmqpContext
  readonly #store: TopologyStore
  readonly #sync: SettingsSync
  readonly #lifecycle: QueueLifecycle
  readonly #exclusive: ExclusiveQueues
  readonly #sweeper: Sweeper
  #hooks: TopologyHooks | undefined

  constructor(context: AmqpContext) {
    this.#context = context
    this.#store = new TopologyStore(context)
    this.#sync = new SettingsSync(context, this.#store)
    this.#lifecycle = new QueueLifecycle(context, this.#store, this.#sync)
    this.vhosts = new VirtualHosts(context, this.#store, this.#lifecycle)
    this.policies = new Policies('policy', context, this.#store, this.#sync)
    this.operatorPolicies = new Policies('operatorPolicy', context, this.#store, this.#sync)
    this.#exclusive = new ExclusiveQueues(context)
    this.#sweeper = new Sweeper(context, this.#store, this.#lifecycle, this.#exclusive, this.vhosts)
    this.catalog = this.#store.catalog
    this.catalog.watch(this.#exclusive)
  }

  /** Fills the catalog, and changes nothing. */
  load(): Promise<void> {
    return this.#store.load()
  }

  async start(): Promise<void> {
    await this.load()
    this.#sync.start()
    await this.#sweeper.start()
  }

  async stop(): Promise<void> {
    this.#sync.stop()
    this.#sweeper.stop()
  }

  reload({ amqp }: Config): void {
    this.vhosts.reload(amqp.virtualHosts)
  }

  /** False if this version cannot read some of the topology, in which case a missing object proves nothing. */
  get isComplete(): boolean {
    return this.#store.isComplete
  }

  setStreams(streams: StreamStorage): void {
    this.#lifecycle.streams = streams
  }

  setHooks(hooks: TopologyHooks): void {
    this.#hooks = hooks
  }

  /** Resolves when the catalog has everything that was committed before the call. */
  upToDate(): Promise<void> {
    return this.#store.upToDate()
  }

  async declareExchange(declaration: ExchangeDeclaration, precondition?: Precondition): Promise<void> {
    const { vhost, name, type, isInternal } = declaration
    checkExchangeType(declaration)
    checkNotDefaultExchange(name)
    await this.upToDate()
    if (this.catalog.exchange(vhost, name) === undefined) await this.#hooks?.beforeNewExchange(declaration)
    await this.#store.update(() => {
      precondition?.()
      this.#store.checkVhost(vhost)
      const existing = this.catalog.exchange(vhost, name)
      if (existing !== undefined) {
        checkExchangeEquivalence(existing, declaration)
        return this.#store.noteDeclaration(existing)
      }
      validateExchange(declaration)
      this.#warnOfMisspellings('exchange', declaration)
      this.#store.checkCapacity('exchange')
      const row: ExchangeRow = { kind: 'exchange', ...declaredRowOf(declaration, this.#store.newUid()), type, isInternal }
      return { reads: [keyOf(row), vhostKeyOf(vhost)], writes: [[keyOf(row), row]] }
    })
    await this.#store.propagate()
  }

  /** A passive declaration. */
  async inspectExchange(vhost: string, name: string): Promise<Exchange> {
    checkNotDefaultExchange(name)
    await this.upToDate()
    return this.exchangeFor(vhost, name)
  }

  /** Succeeds if the exchange does not exist. */
  async deleteExchange(vhost: string, name: string, ifUnused: boolean, precondition?: Precondition): Promise<void> {
    const resource = describeResource('exchange', vhost, name)
    checkNotDefaultExchange(name)
    if (name.startsWith(RESERVED_PREFIX)) throw new AmqpError('ACCESS_REFUSED', `deletion of system ${resource} not allowed`)
    await this.upToDate()
    precondition?.()
    const exchange = this.catalog.exchange(vhost, name)
    if (exchange !== undefined) {
      const isUnused = (): boolean => !this.catalog.hasBindingsFrom(exchange)
      await this.#onRequest([exchange], () => this.#store.remove(exchange, ifUnused ? isUnused : undefined))
      if (this.catalog.has(exchange)) throw new AmqpError('PRECONDITION_FAILED', `${resource} in use`)
    }
    await this.#store.propagate()
  }

  /** Throws NOT_FOUND. */
  exchangeFor(vhost: string, name: string): Exchange {
    const exchange = this.catalog.exchange(vhost, name)
    if (exchange === undefined) throw notFound('exchange', vhost, name)
    return exchange
  }

  /** Throws NOT_FOUND, or RESOURCE_LOCKED if the queue is exclusive to another connection. */
  queueFor(vhost: string, name: string, connection: ConnectionId | undefined): Queue {
    const queue = this.findQueue(vhost, name, connection)
    if (queue === undefined) throw notFound('queue', vhost, name)
    return queue
  }

  /** An exclusive queue whose owner has gone counts as deleted. Throws RESOURCE_LOCKED. */
  findQueue(vhost: string, name: string, connection: ConnectionId | undefined): Queue | undefined {
    const queue = this.catalog.queue(vhost, name)
    if (queue === undefined || this.#exclusive.isAbandoned(queue)) return undefined
    if (!this.#exclusive.mayAccess(queue, connection)) throw locked(queue)
    return queue
  }

  generateQueueName(): string {
    return `amq.gen-${this.#context.ports.random.bytes(16).toString('base64url')}`
  }

  /** The declaration with the default queue type of its virtual host, as `declareQueue` will see it. */
  withDefaultType(declaration: QueueDeclaration): QueueDeclaration {
    return withDefaultType(declaration, this.catalog.vhostRows.get(declaration.vhost)?.defaultQueueType)
  }

  /** Checks the declaration of a queue that does not exist yet. */
  validateQueue(declaration: QueueDeclaration, isServerNamed = false): void {
    validateQueue(declaration, isServerNamed)
    checkStorageAvailable(declaration.arguments.get(STORAGE_ARGUMENT), this.#context.meta.compatibility)
  }

  async declareQueue(
    declaration: QueueDeclaration,
    connection: ConnectionId | undefined,
    isServerNamed = false,
    precondition?: Precondition,
  ): Promise<DeclaredQueue> {
    if (!isServerNamed) checkNotReserved('queue', declaration.name)
    const owner = declaration.isExclusive ? this.#exclusive.register(must(connection, 'an exclusive queue has a connection')) : undefined
    await this.upToDate()
    const found = this.catalog.queue(declaration.vhost, declaration.name)
    // A client that reconnects at once would find its exclusive queue locked by its previous connection.
    if (found !== undefined && !this.#exclusive.mayAccess(found, connection) && !this.#exclusive.isAbandoned(found)) {
      await this.#exclusive.whenCleanedUp(found)
      await this.upToDate()
    }
    for (let attempt = 0; attempt < DECLARE_ATTEMPTS_MAX; attempt++) {
      precondition?.()
      this.#store.checkVhost(declaration.vhost)
      const typed = this.withDefaultType(declaration)
      const existing = this.findQueue(declaration.vhost, declaration.name, connection)
      const declared = await (existing ? this.#redeclare(existing, typed) : this.#create(typed, owner, isServerNamed))
      if (declared === undefined) continue
      await this.#store.propagate()
      return declared
    }
    throw new PlatformError(ERROR_CODES.notReady, `queue '${declaration.name}' keeps being deleted while it is declared; try again`)
  }

  /** A passive declaration. */
  async inspectQueue(vhost: string, name: string, connection: ConnectionId | undefined): Promise<DeclaredQueue> {
    await this.upToDate()
    const queue = this.queueFor(vhost, name, connection)
    const declared = declaredOf(queue, await this.#lifecycle.inspect(queue))
    if (declared === undefined) throw notFound('queue', vhost, name)
    return declared
  }

  /** Resolves with the number of ready messages removed, which is 0 if the queue does not exist. */
  async deleteQueue(
    vhost: string,
    name: string,
    conditions: DeleteConditions,
    connection: ConnectionId | undefined,
    precondition?: Precondition,
  ): Promise<number> {
    await this.upToDate()
    precondition?.()
    const queue = this.findQueue(vhost, name, connection)
    const outcome = queue === undefined ? 0 : await this.#onRequest([queue], () => this.#lifecycle.delete(queue, conditions))
    if (typeof outcome !== 'number') {
      const reason = outcome === 'inUse' ? 'in use' : 'not empty'
      throw new AmqpError('PRECONDITION_FAILED', `${describeResource('queue', vhost, name)} ${reason}`)
    }
    await this.#store.propagate()
    return outcome
  }

  async purgeQueue(vhost: string, name: string, connection: ConnectionId | undefined): Promise<number> {
    const queue = this.queueFor(vhost, name, connection)
    if (queue.type === 'stream')
      throw new AmqpError('NOT_IMPLEMENTED', `queue.purge not supported by stream queues ${describeResource('queue', vhost, name)}`)
    return await this.withQueue(queue, (id) => this.#context.engine.queues.purge(id))
  }

  /** Runs a request on the queue's log. If the log lacks the queue, repairs it and repeats the request, or throws NOT_FOUND. */
  async withQueue<Result>(queue: Queue, request: (id: QueueId) => Promise<Result | 'deleted'>): Promise<Exclude<Result, 'deleted'>> {
    const result = await this.#lifecycle.call(queue, request)
    if (result === 'deleted') throw notFound('queue', queue.vhost, queue.name)
    return result as Exclude<Result, 'deleted'>
  }

  /** See `QueueLifecycle.repair`. */
  repair(queue: Queue): Promise<boolean> {
    return this.#lifecycle.repair(queue)
  }

  findBinding({ vhost, destinationKind, ...declaration }: BindingDeclaration): Binding | undefined {
    const [source, destination] = [
      this.catalog.exchange(vhost, declaration.source),
      this.catalog.find(destinationKind, vhost, declaration.destination),
    ]
    return source && destination && this.catalog.binding(bindingKeyOf(this.#context.ports.hashing, { ...declaration, source, destination }))
  }

  async bind(declaration: BindingDeclaration, connection: ConnectionId | undefined, precondition?: Precondition): Promise<void> {
    validateBinding(declaration)
    await this.upToDate()
    const declared = this.#resolve(declaration, connection)
    await this.#hooks?.beforeBindingChange(declared, this.#store.row(bindingKeyOf(this.#context.ports.hashing, declared)) === undefined)
    await this.#store.update(() => {
      precondition?.()
      this.#store.checkVhost(declaration.vhost)
      const binding = this.#resolve(declaration, connection)
      const { source, destination } = binding
      validateBinding(declaration, source)
      const key = bindingKeyOf(this.#context.ports.hashing, binding)
      if (this.#store.row(key) !== undefined) return undefined
      this.#store.checkCapacity('binding')
      const marker = source.uid === 0 ? [] : [[markerKeyOf(source), { kind: 'marker' }] as const]
      return {
        reads: [key, keyOf(source), keyOf(destination), vhostKeyOf(source.vhost)],
        writes: [[key, bindingRowOf(binding)], ...marker],
      }
    })
    await this.#store.propagate()
  }

  /** Succeeds if the binding or one of its ends does not exist. */
  async unbind(declaration: BindingDeclaration, connection: ConnectionId | undefined, precondition?: Precondition): Promise<void> {
    const { vhost, source, destinationKind, destination } = declaration
    validateBinding(declaration)
    await this.upToDate()
    precondition?.()
    if (this.catalog.exchange(vhost, source) !== undefined && this.catalog.find(destinationKind, vhost, destination) !== undefined) {
      const binding = this.#resolve(declaration, undefined)
      const key = bindingKeyOf(this.#context.ports.hashing, binding)
      // As in RabbitMQ, only an existing binding is locked by the queue's exclusive owner.
      if (destinationKind === 'queue' && this.#store.row(key) !== undefined) this.queueFor(vhost, destination, connection)
      await this.#hooks?.beforeBindingChange(binding, false)
      await this.#store.update(() => this.#store.row(key) && { reads: [], writes: [[key, undefined]] })
      await this.#store.autoDelete(binding.source, true)
    }
    await this.#store.propagate()
  }

  /** Makes declarations of an ending connection's exclusive queues wait for their deletion. */
  noteCleanup(connection: ConnectionId, cleanup: Promise<void>): void {
    this.#exclusive.noteCleanup(connection, cleanup)
  }

  /** Deletes the exclusive queues of a closed connection. Never rejects: the sweeper retries. */
  async releaseConnection(connection: ConnectionId, isLost: boolean): Promise<void> {
    const queues = this.#exclusive.release(connection)
    if (queues.length === 0) return
    await this.#onRequest(isLost ? [] : queues, () => this.#sweeper.deleteAbandoned(queues)).catch(ignoreFailure)
    await this.#store.propagate()
  }

  /** Deletes an auto-delete queue whose last consumer may have left. Never rejects: the log's leader also reports the queue. */
  async consumersLeft(queue: Queue, isLost = false): Promise<void> {
    if (!queue.isAutoDelete) return
    await this.#onRequest(isLost ? [] : [queue], () => this.#lifecycle.delete(queue, { ifUnused: true })).catch(ignoreFailure)
    await this.#store.propagate()
  }

  async deleteIfUnused(queue: Queue): Promise<void> {
    await this.#lifecycle.delete(queue, { ifUnused: true })
    await this.#store.propagate()
  }

  /** Runs a deletion that a client has asked for. The auto-delete exchanges that it leaves unused go even if they were just declared. */
  async #onRequest<Result>(objects: readonly (Exchange | Queue)[], deletion: () => Promise<Result>): Promise<Result> {
    const sources = new Set(objects.flatMap((object) => Array.from(this.catalog.bindingsOf(object), ({ source }) => source)))
    const result = await deletion()
    for (const source of sources) await this.#store.autoDelete(source, true)
    return result
  }

  /** Resolves with undefined if another declaration took the name first. */
  async #create(
    declaration: QueueDeclaration,
    owner: ExclusiveOwner | undefined,
    isServerNamed: boolean,
  ): Promise<DeclaredQueue | undefined> {
    this.validateQueue(declaration, isServerNamed)
    this.#warnOfMisspellings('queue', declaration)
    const abandoned = this.catalog.queue(declaration.vhost, declaration.name)
    if (abandoned !== undefined) await this.#lifecycle.delete(abandoned, {})
    this.#store.checkCapacity('queue')
    const queue = await this.#store.withinQueueQuota(declaration, () => this.#lifecycle.create(declaration, owner))
    // The connection may have closed meanwhile.
    if (queue !== undefined && this.#exclusive.isAbandoned(queue)) await this.#sweeper.deleteAbandoned([queue])
    return queue && { queue, messages: 0, consumers: 0 }
  }

  #warnOfMisspellings(kind: 'queue' | 'exchange', { vhost, name, arguments: table }: QueueDeclaration | ExchangeDeclaration): void {
    for (const { message, isMisspelled } of unknownArguments(kind, table))
      if (isMisspelled)
        warn(this.#context, 'an AMQP declaration has a misspelled argument', { vhost, [kind]: name, reason: message }, message)
  }

  /** Asks the log first, because a half-deleted queue must not cause a conflict of arguments. */
  async #redeclare(queue: Queue, declaration: QueueDeclaration): Promise<DeclaredQueue | undefined> {
    const declared = declaredOf(queue, await this.#lifecycle.touch(queue))
    if (declared !== undefined) checkQueueEquivalence(queue, declaration)
    return declared
  }

  #resolve(declaration: BindingDeclaration, connection: ConnectionId | undefined): NewBinding {
    const { vhost, source, destinationKind, destination, routingKey } = declaration
    return {
      source: this.exchangeFor(vhost, source),
      destination: destinationKind === 'queue' ? this.queueFor(vhost, destination, connection) : this.exchangeFor(vhost, destination),
      routingKey,
      arguments: declaration.arguments,
    }
  }
}

const declaredOf = (queue: Queue, counts: QueueCounts | 'deleted'): DeclaredQueue | undefined =>
  counts === 'deleted' ? undefined : { queue, messages: counts.ready, consumers: counts.consumers }
