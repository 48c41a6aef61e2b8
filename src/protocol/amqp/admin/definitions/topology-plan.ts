// SPDX-License-Identifier: Apache-2.0
// Validates the exchanges, queues and bindings of a definitions file against each other and the catalog, and then creates the new ones.

import { slicesOf } from '#base/collection/slices'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { EXCHANGE_TYPES } from '#contract/resource/amqp-fields'
import { AmqpError, describeResource } from '../../codec/amqp-error.ts'
import { tableFromJson } from '../../codec/field-json.ts'
import { withDefaultType } from '../../topology/arguments.ts'
import { canonicalTable } from '../../topology/canonical-field.ts'
import type {
  BindingDeclaration,
  Declaration,
  ExchangeDeclaration,
  QueueDeclaration,
  QueueType,
  TopologyObject,
} from '../../topology/model.ts'
import { TOPOLOGY_LIMITS } from '../../topology/store.ts'
import { unknownArguments } from '../../topology/unknown-arguments.ts'
import {
  checkExchangeEquivalence,
  checkQueueEquivalence,
  RESERVED_PREFIX,
  validateBinding,
  validateExchange,
} from '../../topology/validation.ts'
import type { AdminDeps } from '../common-admin.ts'
import { sortKey } from '../page.ts'
import type { Definitions, Entry } from './file-admin.ts'
import type { ImportReport } from './report.ts'

const CONCURRENT_DECLARATIONS = 256

export class TopologyPlan {
  readonly #deps: AdminDeps
  readonly #file: Definitions
  readonly #report: ImportReport
  readonly #defaultTypeOf: (vhost: string) => QueueType | undefined
  readonly #skipsConflicts: boolean
  // The entries to create. Declarations are built again when needed, because their field tables take far more memory.
  readonly #exchanges = new Map<string, Entry<'exchanges'>>()
  readonly #queues = new Map<string, Entry<'queues'>>()
  readonly #bindings: Entry<'bindings'>[] = []
  /** Includes both the existing and the planned bindings. */
  readonly #bindingKeys = new Set<string>()

  constructor(
    deps: AdminDeps,
    file: Definitions,
    report: ImportReport,
    defaultTypeOf: (vhost: string) => QueueType | undefined,
    skipsConflicts = false,
  ) {
    this.#deps = deps
    this.#file = file
    this.#report = report
    this.#defaultTypeOf = defaultTypeOf
    this.#skipsConflicts = skipsConflicts
  }

  async validate(): Promise<void> {
    const { topology, share } = this.#deps
    await topology.upToDate()
    await share.each(topology.catalog.bindings(), ({ source, destination, routingKey, arguments: table }) => {
      const ends = { vhost: source.vhost, source: source.name, destinationKind: destination.kind, destination: destination.name }
      this.#bindingKeys.add(bindingKey({ ...ends, routingKey, arguments: table }))
    })
    await this.#validateAll('exchange', this.#file.exchanges, (entry) => this.#addExchange(entry))
    await this.#validateAll('queue', this.#file.queues, (entry) => this.#addQueue(entry))
    const { quota } = this.#deps.shared
    if (this.#queues.size > 0 && topology.catalog.counts.queue + this.#queues.size > (quota?.limitOf('queues') ?? Number.POSITIVE_INFINITY))
      throw new PlatformError(ERROR_CODES.quotaExceeded, `${this.#queues.size} new queues do not fit: ${quota?.refuse('queues')}`)
    await this.#validateAll('binding', this.#file.bindings, (entry) => this.#addBinding(entry))
  }

  async apply(): Promise<void> {
    const { topology } = this.#deps
    await this.#createAll(this.#exchanges.values(), (entry) => topology.declareExchange(exchangeOf(entry)))
    await this.#createAll(this.#queues.values(), (entry) => topology.declareQueue(this.#queueOf(entry), undefined))
    await this.#createAll(this.#bindings, (entry) => topology.bind(bindingOf(entry), undefined))
  }

  #createAll<T>(entries: Iterable<T>, create: (entry: T) => Promise<unknown>): Promise<void> {
    return inBatches(entries, async (entry) => {
      this.#report.throwIfAbandoned()
      await create(entry)
    })
  }

  async #validateAll<T>(kind: TopologyObject['kind'], entries: readonly T[], add: (entry: T) => void): Promise<void> {
    const section = `${kind}s` as const
    for (const [index, entry] of entries.entries()) {
      await this.#deps.share.enter()
      this.#report.check([section, index], () => add(entry))
    }
    if (this.#deps.topology.catalog.counts[kind] + this.#report.counts[section].new > TOPOLOGY_LIMITS[kind])
      this.#report.refuse([section], `a cluster is limited to ${TOPOLOGY_LIMITS[kind]} ${section}`)
  }

  #addExchange(entry: Entry<'exchanges'>): void {
    const { vhost, name, type } = entry
    const subject = describeResource('exchange', vhost, name)
    const declaration = exchangeOf(entry)
    const existing = this.#findExchange(vhost, name)
    if (!EXCHANGE_TYPES.includes(type)) this.#report.skip('exchanges', subject, `the type '${type}' is not supported`)
    else if (existing !== undefined) this.#addExisting('exchanges', subject, () => checkExchangeEquivalence(existing, declaration))
    else if (name.startsWith(RESERVED_PREFIX)) this.#report.skip('exchanges', subject, 'it is internal to RabbitMQ')
    else {
      validateExchange(declaration)
      this.#warnOfMisspellings('exchange', subject, declaration)
      this.#exchanges.set(sortKey(vhost, name), entry)
      this.#report.counts.exchanges.new++
    }
  }

  #addQueue(entry: Entry<'queues'>): void {
    const { vhost, name } = entry
    const subject = describeResource('queue', vhost, name)
    const declaration = this.#queueOf(entry)
    const existing = this.#findQueue(vhost, name)
    if (name.startsWith(RESERVED_PREFIX)) this.#report.skip('queues', subject, 'the server generated its name')
    else if (/^mqtt-subscription-.*qos[01]$/s.test(name)) this.#report.skip('queues', subject, 'MQTT sessions do not use queues here')
    else if (existing !== undefined) this.#addExisting('queues', subject, () => checkQueueEquivalence(existing, declaration))
    else {
      this.#deps.topology.validateQueue(declaration)
      this.#warnOfMisspellings('queue', subject, declaration)
      this.#queues.set(sortKey(vhost, name), entry)
      this.#report.counts.queues.new++
    }
  }

  #warnOfMisspellings(kind: 'queue' | 'exchange', subject: string, declaration: QueueDeclaration | ExchangeDeclaration): void {
    for (const { message, isMisspelled } of unknownArguments(kind, declaration.arguments))
      if (isMisspelled) this.#report.warn(subject, message)
  }

  #addExisting(kind: 'exchanges' | 'queues', subject: string, checkEquivalence: () => void): void {
    try {
      checkEquivalence()
      this.#report.counts[kind].existing++
    } catch (error) {
      if (!(this.#skipsConflicts && error instanceof AmqpError)) throw error
      this.#report.skip(kind, subject, `it exists with other settings: ${error.text}`)
    }
  }

  #addBinding(entry: Entry<'bindings'>): void {
    const binding = bindingOf(entry)
    const { vhost, destinationKind, destination } = binding
    const source = this.#findExchange(vhost, binding.source)
    const target = destinationKind === 'queue' ? this.#findQueue(vhost, destination) : this.#findExchange(vhost, destination)
    const key = bindingKey(binding)
    if (source === undefined || target === undefined) {
      this.#report.skip('bindings', describeBinding(entry), `its ${source === undefined ? 'source' : 'destination'} is missing`)
    } else if (this.#bindingKeys.has(key)) this.#report.counts.bindings.existing++
    else {
      validateBinding(binding, source)
      this.#bindingKeys.add(key)
      this.#bindings.push(entry)
      this.#report.counts.bindings.new++
    }
  }

  #findExchange(vhost: string, name: string): ExchangeDeclaration | undefined {
    const planned = this.#exchanges.get(sortKey(vhost, name))
    return planned ? exchangeOf(planned) : this.#deps.topology.catalog.exchange(vhost, name)
  }

  #findQueue(vhost: string, name: string): QueueDeclaration | undefined {
    const planned = this.#queues.get(sortKey(vhost, name))
    return planned ? this.#queueOf(planned) : this.#deps.topology.catalog.queue(vhost, name)
  }

  /** A classic queue names its type if the default of its virtual host is another. */
  #queueOf(entry: Entry<'queues'>): QueueDeclaration {
    const defaultType = this.#defaultTypeOf(entry.vhost) ?? 'classic'
    const type = entry.type?.replace(/^rabbit_(.*)_queue$/, '$1')
    const isImplied = type === undefined || (type === 'classic' && defaultType === 'classic')
    const declaration = declarationOf(entry, isImplied ? entry.arguments : { 'x-queue-type': type, ...entry.arguments })
    return withDefaultType({ ...declaration, isExclusive: false }, defaultType)
  }
}

/** Waits for a whole batch even after a failure, so that nothing changes once the failure is reported. */
export async function inBatches<T>(items: Iterable<T>, create: (item: T) => Promise<unknown>): Promise<void> {
  for (const batch of slicesOf(items, CONCURRENT_DECLARATIONS))
    for (const outcome of await Promise.allSettled(batch.map(create))) if (outcome.status === 'rejected') throw outcome.reason
}

const declarationOf = ({ vhost, name, durable, auto_delete }: Entry<'queues'>, json: Entry<'queues'>['arguments']): Declaration => ({
  vhost,
  name,
  isDurable: durable,
  isAutoDelete: auto_delete,
  arguments: tableFromJson(json),
})

const exchangeOf = (entry: Entry<'exchanges'>): ExchangeDeclaration => ({
  ...declarationOf(entry, entry.arguments),
  type: entry.type,
  isInternal: entry.internal,
})

export const describeBinding = ({ vhost, source, destination_type, destination, routing_key }: Entry<'bindings'>): string =>
  `binding '${routing_key}' from '${source}' to ${describeResource(destination_type, vhost, destination)}`

const bindingOf = ({ destination_type, routing_key, ...entry }: Entry<'bindings'>): BindingDeclaration => ({
  ...entry,
  destinationKind: destination_type,
  routingKey: routing_key,
  arguments: tableFromJson(entry.arguments),
})

const bindingKey = ({ vhost, source, destinationKind, destination, routingKey, arguments: table }: BindingDeclaration): string =>
  JSON.stringify([vhost, source, destinationKind, destination, routingKey, canonicalTable(table)])
