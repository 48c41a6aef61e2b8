// SPDX-License-Identifier: Apache-2.0
// Which logs there are: the stripes, as many of each storage type as ever, those that come later in a cluster, and the logs that belong to one topic or are partitions of one, which come and go.
import { assert, must } from '#base/assert'
import { crc32c } from '#base/binary/crc32c'
import { hasWildcard, matches } from '#base/topic-filter'
import {
  type LogDescription,
  type LogId,
  type PartitionName,
  type Position,
  PROVISIONAL_LOGS,
  type StorageType,
} from '#contract/client/engine-client'
import type { Stripe } from '../log/stripe.ts'
import { nameOfStripe, stripeNamed } from './own/late-stripe.ts'
import { nameOfPartition, partitionNamed } from './partition/partition-name.ts'

/** Stripes are numbered type by type in this order, which is never changed: sessions keep the numbers. */
export const STORAGE_TYPES = ['rocksdb', 'memory', 'segment'] as const satisfies readonly StorageType[]

/** Topics are hashed with their tenant. */
const TENANT_PREFIX = 'default/'
const TOPIC_BYTES_MAX = 0xffff
/** Logs that are gone of which the end is remembered: the last ones. After a restart, or that many later, their readers are not told that they lack something. */
const GONE_MAX = 65_536

interface Place {
  readonly stripe: Stripe
  readonly description: LogDescription
  /** In the catalogue, of a log that is in it: its topic, or what a late stripe or a partition is called. */
  readonly name?: string
}

export class LogTable {
  readonly #stripeCount: number
  /** By id. */
  readonly #places = new Map<LogId, Place>()
  /** Where the logs ended that are gone. */
  readonly #gone = new Map<LogId, Position>()
  /** Numbers that publishers know logs by beside their own. */
  readonly #aliases = new Map<LogId, LogId>()
  /** Those of the catalogue. */
  readonly #byName: Readonly<Record<StorageType, Map<string, Place>>> = { rocksdb: new Map(), memory: new Map(), segment: new Map() }
  /** The logs that are partitions, by topic. A topic that was removed and made anew may have old ones among them for a moment. */
  readonly #partitions = new Map<string, Set<Stripe>>()
  #partitionCount = 0
  /** The numbers of replicas for which there are late stripes. */
  readonly #lateReplicas = new Set<number>()
  /** A topic with its tenant, to be hashed. */
  readonly #hashed = Buffer.alloc(TENANT_PREFIX.length + TOPIC_BYTES_MAX)
  /** Made anew when they are asked for: many logs may come at once. */
  #all: readonly Stripe[] | undefined
  #descriptions: readonly LogDescription[] | undefined

  /** `create` is called for each stripe, by id. */
  constructor(stripeCount: number, create: (id: LogId, storage: StorageType) => Stripe) {
    assert(Number.isInteger(stripeCount) && stripeCount > 0, 'an engine has at least one stripe')
    this.#stripeCount = stripeCount
    this.#hashed.write(TENANT_PREFIX, 'latin1')
    for (const [kind, storage] of STORAGE_TYPES.entries())
      for (let index = 0; index < stripeCount; index++) {
        const id = kind * stripeCount + index
        this.#places.set(id, { stripe: create(id, storage), description: { id, storage, model: 'shared' } })
      }
  }

  /** The first id that is of no stripe of the beginning. */
  get firstIndependent(): LogId {
    return STORAGE_TYPES.length * this.#stripeCount
  }

  independentCount(storage: StorageType): number {
    let count = 0
    for (const { description } of this.#byName[storage].values()) if (description.model === 'independent') count++
    return storage === 'segment' ? count - this.#partitionCount : count
  }

  get partitionCount(): number {
    return this.#partitionCount
  }

  partitionOf(partition: PartitionName): LogId | undefined {
    return this.#byName.segment.get(nameOfPartition(partition))?.description.id
  }

  hasPartitions(topic: string): boolean {
    return this.#partitions.has(topic)
  }

  /** All logs, by id. */
  get all(): readonly Stripe[] {
    this.#all ??= this.#inOrder().map(({ stripe }) => stripe)
    return this.#all
  }

  get descriptions(): readonly LogDescription[] {
    this.#descriptions ??= this.#inOrder().map(({ description }) => description)
    return this.#descriptions
  }

  /** Undefined for a log that is gone. */
  get(log: LogId): Stripe | undefined {
    return this.#placeOf(log)?.stripe
  }

  describe(log: LogId): LogDescription | undefined {
    return this.#placeOf(log)?.description
  }

  /** What there is of a log: nothing before its end, when it is gone. */
  extent(log: LogId): { readonly first: Position; readonly end: Position } {
    const machine = this.get(log)?.machine
    if (machine !== undefined) return { first: machine.oldest, end: machine.end }
    const end = this.#gone.get(this.#aliases.get(log) ?? log) ?? 0
    return { first: end, end }
  }

  /** The stripe for a topic: always the same. */
  sharedOf(storage: StorageType, topic: string): Stripe {
    return must(this.get(STORAGE_TYPES.indexOf(storage) * this.#stripeCount + this.#indexOf(topic)), 'stripes are there for good')
  }

  /** What the stripe for a topic that is to have so many replicas is called in the catalogue. */
  lateStripeOf(topic: string, replicas: number): string {
    return nameOfStripe({ replicas, index: this.#indexOf(topic) })
  }

  /** All stripes that a topic may be in, as its number of replicas may have been changed. */
  stripesOf(storage: StorageType, topic: string): readonly Stripe[] {
    const late = [...this.#lateReplicas].flatMap((replicas) => this.named(storage, this.lateStripeOf(topic, replicas)) ?? [])
    return [this.sharedOf(storage, topic), ...late]
  }

  /** The log of that name in the catalogue: a topic has one of its own under its own name. */
  named(storage: StorageType, name: string): Stripe | undefined {
    return this.#byName[storage].get(name)?.stripe
  }

  /** The logs in which a matching topic can be. */
  concerned(filter: string): readonly Stripe[] {
    if (hasWildcard(filter)) return this.all.filter(({ machine }) => this.#mayHold(machine.log, filter))
    const logs = STORAGE_TYPES.flatMap((storage) => {
      const own = this.named(storage, filter)
      const shared = this.stripesOf(storage, filter)
      return own === undefined ? shared : [...shared, own]
    })
    const partitions = this.#partitions.get(filter)
    return partitions === undefined ? logs : [...logs, ...partitions]
  }

  /** `name`: in the catalogue. */
  add(stripe: Stripe, name: string): void {
    const { log: id, storage } = stripe.machine
    assert(!this.#places.has(id) && !this.#byName[storage].has(name), 'a log is new, and the only one of its name and type')
    const description = describeNamed(id, storage, name)
    const { replicas, partition } = description
    if (partition !== undefined) {
      this.#partitions.set(partition.topic, (this.#partitions.get(partition.topic) ?? new Set()).add(stripe))
      this.#partitionCount++
    }
    if (replicas !== undefined) this.#lateReplicas.add(replicas)
    const place: Place = { stripe, description, name }
    this.#places.set(id, place)
    this.#byName[storage].set(name, place)
    this.#changed()
  }

  /** The log is known by this number, too, from now on, also when it is gone. */
  alias(provisional: LogId, log: LogId): void {
    this.#aliases.set(provisional, log)
  }

  remove(log: LogId): void {
    const { stripe, description, name } = must(this.#placeOf(log), 'only a log that is there is removed')
    if (description.partition !== undefined) this.#removePartition(description.partition.topic, stripe)
    this.#byName[description.storage].delete(must(name, 'the stripes of the beginning are there for good'))
    this.#remember(log)
    this.#places.delete(log)
    this.#changed()
  }

  #removePartition(topic: string, stripe: Stripe): void {
    const partitions = must(this.#partitions.get(topic), 'a partition is known by its topic')
    partitions.delete(stripe)
    if (partitions.size === 0) this.#partitions.delete(topic)
    this.#partitionCount--
  }

  #remember(log: LogId): void {
    const { end } = this.extent(log)
    if (end > 0) this.#gone.set(log, end)
    for (const oldest of this.#gone.keys()) {
      if (this.#gone.size <= GONE_MAX) return
      this.#gone.delete(oldest)
    }
  }

  #mayHold(log: LogId, filter: string): boolean {
    const topic = this.describe(log)?.topic
    return topic === undefined || matches(filter, topic)
  }

  #indexOf(topic: string): number {
    const end = TENANT_PREFIX.length + this.#hashed.write(topic, TENANT_PREFIX.length)
    return crc32c(this.#hashed, 0, 0, end) % this.#stripeCount
  }

  #placeOf(log: LogId): Place | undefined {
    return this.#places.get(log < PROVISIONAL_LOGS ? log : (this.#aliases.get(log) ?? log))
  }

  #inOrder(): readonly Place[] {
    return [...this.#places.values()].sort((a, b) => a.description.id - b.description.id)
  }

  #changed(): void {
    this.#all = undefined
    this.#descriptions = undefined
  }
}

/** `name`: in the catalogue. */
function describeNamed(id: LogId, storage: StorageType, name: string): LogDescription {
  const stripe = stripeNamed(name)
  if (stripe !== undefined) return { id, storage, model: 'shared', ...stripe }
  const partition = partitionNamed(name)
  return { id, storage, model: 'independent', topic: partition?.topic ?? name, ...(partition && { partition }) }
}
