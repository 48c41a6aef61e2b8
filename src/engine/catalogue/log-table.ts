// SPDX-License-Identifier: Apache-2.0
// The registry of all logs: the fixed initial stripes, and the dynamic stripes, dedicated topic logs, partitions and queue logs. A log
// has a local replica, or is remote, or both while a new replica catches up.

import { assert, must } from '#base/assert'
import { hasWildcard, matches } from '#base/topic-filter'
import type { Founders } from '#contract/client/cluster/group-routes'
import type { CataloguedLog } from '#contract/client/cluster/log-catalogue'
import {
  type LogDescription,
  type LogId,
  type PartitionName,
  type Position,
  PROVISIONAL_LOGS,
  type StorageType,
} from '#contract/client/engine-client'
import type { PartitionOffsets } from '#contract/client/partition-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { RemoteLog } from '../cluster/feed/remote-log.ts'
import type { Stripe } from '../log/stripe.ts'
import { memoryLogOf, qualified, tenantOf, unqualified } from '../log/tenant-name.ts'
import { isQueueLogName, nameOfQueueLog, qualifiedSet, stripeNamed } from './dynamic-stripe.ts'
import { nameOfPartition, partitionNamed, sharedLogNamed } from './partition-name.ts'
import { type HashingFacts, StripeRoutes } from './stripe-routes.ts'

/** Stripe ids follow this order. Never change it: sessions store the ids. */
export const STORAGE_TYPES = ['rocksdb', 'memory', 'segment'] as const satisfies readonly StorageType[]

/** Number of removed logs whose end is remembered. After eviction or a restart, their readers get no loss report. */
const REMOVED_MAX = 65_536
/** A log that was created on a standalone node has no founders. */
const NO_FOUNDERS: Founders = { voters: [], learners: [] }

interface TableEntry {
  stripe: Stripe | undefined
  remote: RemoteLog | undefined
  readonly description: LogDescription
  /** Catalogue name of a dynamic log: its topic, or a stripe or partition name. */
  readonly name?: string
  readonly founders?: Founders
}

/** The index of one tenant's logs. */
class TenantLogs {
  readonly entries = new Set<TableEntry>()
  /** Partitions by topic. A recreated topic may briefly include its old partitions. */
  readonly partitions = new Map<string, Set<LogId>>()
  /** The logs that partitions share. */
  readonly sharedLogs = new Set<LogId>()
  /** The qualified keys of the stripe sets that have logs, without the initial one. */
  readonly stripeSets = new Set<string>()
  /** The logs that count towards `engine.independent_logs_max`. */
  limitedCount = 0
  /** Rebuilt lazily. */
  lists: {
    descriptions?: readonly LogDescription[]
    topicLogs?: readonly LogDescription[]
    replicas?: readonly Stripe[]
    remoteSequenceLogs?: readonly LogId[]
  } = {}
}

/** Stands in for a tenant without logs. */
const NO_LOGS = new TenantLogs()

export class LogTable {
  readonly routes: StripeRoutes
  /** By id. */
  readonly #entries = new Map<LogId, TableEntry>()
  /** The logs that are found only by their id. */
  readonly #unlisted = new Map<LogId, TableEntry>()
  readonly #tenants = new Map<TenantId, TenantLogs>()
  readonly #removed = new Map<LogId, { readonly tenant: TenantId; readonly end: Position }>()
  /** Maps provisional ids to final ids. */
  readonly #aliases = new Map<LogId, LogId>()
  /** Dynamic logs by catalogue name. */
  readonly #byName: Readonly<Record<StorageType, Map<string, TableEntry>>> = { rocksdb: new Map(), memory: new Map(), segment: new Map() }
  /** Rebuilt lazily, because many logs may be added at once. */
  #all: readonly Stripe[] | undefined
  #descriptions: readonly LogDescription[] | undefined
  #switches = 0

  /** `create` is called for each initial stripe, by id. It returns nothing for a stripe that is opened later. */
  constructor(stripeCount: number, create: (id: LogId, storage: StorageType) => Stripe | undefined, hashing: HashingFacts) {
    assert(Number.isInteger(stripeCount) && stripeCount > 0, 'an engine has at least one stripe')
    this.routes = new StripeRoutes(stripeCount, hashing, {
      initialIdOf: (storage, index) => STORAGE_TYPES.indexOf(storage) * stripeCount + index,
      idOf: (storage, name) => this.idOf(storage, name),
    })
    for (const [kind, storage] of STORAGE_TYPES.entries())
      for (let index = 0; index < stripeCount; index++) {
        const id = kind * stripeCount + index
        const description = { id, storage, model: 'shared' } as const
        this.#insert({ stripe: create(id, storage), remote: undefined, description })
        this.routes.add(description)
      }
  }

  /** The first id after the initial stripes. */
  get firstDynamicId(): LogId {
    return STORAGE_TYPES.length * this.routes.initialCount
  }

  /** The id of the first in-memory stripe. */
  get firstMemoryId(): LogId {
    return STORAGE_TYPES.indexOf('memory') * this.routes.initialCount
  }

  independentCount(storage: StorageType): number {
    let count = 0
    for (const { description } of this.#byName[storage].values()) if (isDedicated(description)) count++
    return count
  }

  /** The number of a tenant's logs that count towards `engine.independent_logs_max`. */
  limitedCountOf(tenant: TenantId): number {
    return this.#logsOf(tenant).limitedCount
  }

  /** Also knows the logs that were removed recently. */
  tenantOf(log: LogId): TenantId | undefined {
    const entry = this.#entryOf(log)
    return entry === undefined ? this.#removed.get(this.#aliases.get(log) ?? log)?.tenant : tenantOf(entry.description)
  }

  holdsQueues(log: LogId): boolean {
    return this.#entries.get(log)?.description.holdsQueues === true
  }

  partitionOf(tenant: TenantId, partition: PartitionName): LogId | undefined {
    return this.idOf('segment', qualified(tenant, nameOfPartition(partition)))
  }

  hasPartitions(tenant: TenantId, topic: string): boolean {
    return this.#logsOf(tenant).partitions.has(topic)
  }

  /** The local replicas, by id. */
  get all(): readonly Stripe[] {
    this.#all ??= inOrder(this.#entries.values()).flatMap(({ stripe }) => stripe ?? [])
    return this.#all
  }

  get descriptions(): readonly LogDescription[] {
    this.#descriptions ??= inOrder(this.#entries.values()).map(({ description }) => description)
    return this.#descriptions
  }

  /** The tenants that have logs, or an open view. */
  tenants(): Iterable<TenantId> {
    return this.#tenants.keys()
  }

  /** A tenant's logs, by id. */
  descriptionsOf(tenant: TenantId): readonly LogDescription[] {
    const { lists, entries } = this.#logsOf(tenant)
    lists.descriptions ??= inOrder(entries).map(({ description }) => description)
    return lists.descriptions
  }

  /** A tenant's logs, except queue logs. */
  topicLogsOf(tenant: TenantId): readonly LogDescription[] {
    const { lists } = this.#logsOf(tenant)
    lists.topicLogs ??= this.descriptionsOf(tenant).filter(({ holdsQueues }) => !holdsQueues)
    return lists.topicLogs
  }

  /** A tenant's local replicas, by id. */
  replicasOf(tenant: TenantId): readonly Stripe[] {
    const { lists } = this.#logsOf(tenant)
    lists.replicas ??= this.descriptionsOf(tenant).flatMap(({ id }) => this.get(id) ?? [])
    return lists.replicas
  }

  /** A tenant's remote logs that can hold publisher sequences. */
  remoteSequenceLogsOf(tenant: TenantId): readonly LogId[] {
    const { lists } = this.#logsOf(tenant)
    lists.remoteSequenceLogs ??= this.descriptionsOf(tenant).flatMap(({ id }) => (this.holdsSequences(id) && this.remote(id) ? [id] : []))
    return lists.remoteSequenceLogs
  }

  /** Whether the log can hold publisher sequences. */
  holdsSequences(log: LogId): boolean {
    const { partition, holdsPartitions, holdsQueues } = this.describe(log) ?? {}
    return partition === undefined && !holdsPartitions && !holdsQueues
  }

  /** Rises whenever a log that can hold sequences switches between its local replica and the feed. */
  get switches(): number {
    return this.#switches
  }

  /** Defined while this node is a client of the log. */
  remote(log: LogId): RemoteLog | undefined {
    return this.#entryOf(log)?.remote
  }

  /** The local replica, unless it is still catching up with the feed. */
  serving(log: LogId): Stripe | undefined {
    const entry = this.#entryOf(log)
    return entry?.remote === undefined ? entry?.stripe : undefined
  }

  /** Runs an idempotent operation on a log, and repeats it if the node switched between host and client meanwhile. */
  async acrossSwitches<Result>(log: LogId, operation: (remote: RemoteLog | undefined) => Promise<Result>): Promise<Result> {
    for (;;) {
      const remote = this.remote(log)
      try {
        const result = await operation(remote)
        if (remote !== undefined || this.remote(log) === undefined) return result
      } catch (error) {
        if (this.remote(log) === remote) throw error
      }
    }
  }

  /** Undefined for an initial stripe. */
  foundersOf(log: LogId): Founders | undefined {
    return this.#entryOf(log)?.founders
  }

  /** The local replica, if any. */
  get(log: LogId): Stripe | undefined {
    return this.#entryOf(log)?.stripe
  }

  describe(log: LogId): LogDescription | undefined {
    return this.#entryOf(log)?.description
  }

  /** The readable range of a log. For a removed log, the empty range at its end. */
  extent(log: LogId): { readonly first: Position; readonly end: Position } {
    const entry = this.#entryOf(log)
    const end = (entry?.remote ?? entry?.stripe?.machine)?.stableEnd ?? this.#removed.get(this.#aliases.get(log) ?? log)?.end ?? 0
    return { first: Math.min(end, entry?.remote?.first ?? entry?.stripe?.machine.oldest ?? end), end }
  }

  offsetsOf(log: LogId): PartitionOffsets {
    const { remote, stripe } = this.#entryOf(log) ?? {}
    const { end: stableEnd } = this.extent(log)
    const first = remote?.first ?? stripe?.machine.oldest ?? stableEnd
    // Retention can overtake an open transaction.
    return { first, stableEnd: Math.max(first, stableEnd), end: (remote ?? stripe?.machine)?.end ?? stableEnd }
  }

  /** Catalogue name of the log that a new queue hashes to. */
  queueLogOf(tenant: TenantId, uid: number): string {
    return qualified(tenant, nameOfQueueLog(this.routes.indexOf(String(uid))))
  }

  /** All stripes that may hold a topic, which may have changed its settings or been moved by a split. */
  stripeIdsOf(tenant: TenantId, storage: StorageType, topic: string): readonly LogId[] {
    const { stripeSets } = this.#logsOf(tenant)
    if (tenant !== DEFAULT_TENANT && storage === 'memory') return this.#entries.has(memoryLogOf(tenant)) ? [memoryLogOf(tenant)] : []
    const sets = tenant === DEFAULT_TENANT ? [undefined, ...stripeSets] : [...stripeSets]
    return sets.flatMap((set) => this.routes.logsOf(storage, set, topic))
  }

  /** Finds a log by catalogue name. A dedicated log has the qualified name of its topic. */
  idOf(storage: StorageType, name: string): LogId | undefined {
    return this.#byName[storage].get(name)?.description.id
  }

  /** Undefined for a log that is not in the catalogue. */
  nameOf(log: LogId): string | undefined {
    return this.#entries.get(log)?.name
  }

  /** Finds a local replica by catalogue name. */
  named(storage: StorageType, name: string): Stripe | undefined {
    return this.#byName[storage].get(name)?.stripe
  }

  /** A tenant's logs that may hold a matching topic. */
  matchingIds(tenant: TenantId, filter: string): readonly LogId[] {
    if (hasWildcard(filter))
      return this.topicLogsOf(tenant).flatMap(({ id, topic }) => (topic === undefined || matches(filter, topic) ? id : []))
    const { sharedLogs, partitions } = this.#logsOf(tenant)
    const logs = STORAGE_TYPES.flatMap((storage) => {
      const dedicated = this.idOf(storage, qualified(tenant, filter))
      const shared = this.stripeIdsOf(tenant, storage, filter)
      return dedicated === undefined ? shared : [...shared, dedicated]
    })
    // The name of a partitioned topic has one level.
    if (sharedLogs.size > 0 && !filter.includes('/')) logs.push(...sharedLogs)
    const ofTopic = partitions.get(filter)
    return ofTopic === undefined ? logs : [...logs, ...ofTopic]
  }

  setReplica(log: LogId, stripe: Stripe | undefined): void {
    const entry = must(this.#entries.get(log), 'a replica belongs to a log of the table')
    const { lists } = this.#logsOf(tenantOf(entry.description))
    entry.stripe = stripe
    delete lists.replicas
    this.#all = undefined
  }

  setRemote(log: LogId, remote: RemoteLog | undefined): void {
    const entry = must(this.#entries.get(log), 'a remote log is in the table')
    const { lists } = this.#logsOf(tenantOf(entry.description))
    entry.remote = remote
    delete lists.remoteSequenceLogs
    if (entry.stripe !== undefined && this.holdsSequences(log)) this.#switches++
  }

  /** The caller then sets the log's replica, or makes it remote. */
  add({ id, storage, topic: name, replication }: CataloguedLog): LogDescription {
    assert(!this.#entries.has(id) && !this.#byName[storage].has(name), 'a log is new, and the only one of its name and type')
    const description = describeNamed(id, storage, name)
    const entry: TableEntry = { stripe: undefined, remote: undefined, description, name, founders: replication ?? NO_FOUNDERS }
    const logs = this.#insert(entry)
    const { partition, index } = description
    if (partition !== undefined) logs.partitions.set(partition.topic, (logs.partitions.get(partition.topic) ?? new Set<LogId>()).add(id))
    if (description.holdsPartitions) logs.sharedLogs.add(id)
    const set = index === undefined ? undefined : qualifiedSet(tenantOf(description), description.set)
    if (set !== undefined) logs.stripeSets.add(set)
    if (this.#isLimited(description)) logs.limitedCount++
    this.#byName[storage].set(name, entry)
    this.routes.add(description)
    return description
  }

  /** Adds the in-memory log of a tenant other than the default one. The caller then sets its replica. */
  addMemoryLog(tenant: TenantId): LogDescription {
    const description = { id: memoryLogOf(tenant), storage: 'memory', model: 'shared', tenant } as const
    this.#insert({ stripe: undefined, remote: undefined, description })
    return description
  }

  /** Adds a log that only its owner in this process knows. No list has it. */
  addUnlisted(description: LogDescription, stripe: Stripe): void {
    this.#unlisted.set(description.id, { stripe, remote: undefined, description })
  }

  removeUnlisted(log: LogId): void {
    this.#unlisted.delete(log)
  }

  /** Maps a provisional id to a log. The alias outlives the log. */
  alias(provisional: LogId, log: LogId): void {
    this.#aliases.set(provisional, log)
  }

  remove(log: LogId): void {
    const entry = must(this.#entryOf(log), 'only a log that is there is removed')
    const { description, name } = entry
    const tenant = tenantOf(description)
    const logs = this.#logsOf(tenant)
    assert(log >= this.firstDynamicId, 'the initial stripes are never removed')
    if (description.partition !== undefined) {
      const partitions = must(logs.partitions.get(description.partition.topic), 'a partition is known by its topic')
      partitions.delete(log)
      if (partitions.size === 0) logs.partitions.delete(description.partition.topic)
    }
    logs.sharedLogs.delete(log)
    if (this.#isLimited(description)) logs.limitedCount--
    if (name !== undefined) {
      this.#byName[description.storage].delete(name)
      this.#remember(log, tenant)
    }
    this.#entries.delete(log)
    logs.entries.delete(entry)
    if (logs.entries.size === 0) this.#tenants.delete(tenant)
    this.#changed(logs)
    this.routes.remove(log)
  }

  #insert(entry: TableEntry): TenantLogs {
    const tenant = tenantOf(entry.description)
    const logs = this.#tenants.get(tenant) ?? new TenantLogs()
    this.#tenants.set(tenant, logs)
    this.#entries.set(entry.description.id, entry)
    logs.entries.add(entry)
    this.#changed(logs)
    return logs
  }

  #logsOf(tenant: TenantId): TenantLogs {
    return this.#tenants.get(tenant) ?? NO_LOGS
  }

  /** The default tenant's further stripe sets count too, except for the stripes that splits add. */
  #isLimited(description: LogDescription): boolean {
    const { tenant, index } = description
    return isDedicated(description) || (tenant === undefined && index !== undefined && index < this.routes.initialCount)
  }

  #remember(log: LogId, tenant: TenantId): void {
    this.#removed.set(log, { tenant, end: this.extent(log).end })
    for (const oldest of this.#removed.keys()) {
      if (this.#removed.size <= REMOVED_MAX) return
      this.#removed.delete(oldest)
    }
  }

  #entryOf(log: LogId): TableEntry | undefined {
    return this.#entries.get(log < PROVISIONAL_LOGS ? log : (this.#aliases.get(log) ?? log)) ?? this.#unlisted.get(log)
  }

  #changed(logs: TenantLogs): void {
    this.#all = undefined
    this.#descriptions = undefined
    logs.lists = {}
  }
}

const inOrder = (entries: Iterable<TableEntry>): readonly TableEntry[] => [...entries].sort((a, b) => a.description.id - b.description.id)

const isDedicated = ({ model, partition }: LogDescription): boolean => model === 'independent' && partition === undefined

/** Derives a log's description from its catalogue name. */
export function describeNamed(id: LogId, storage: StorageType, name: string): LogDescription {
  const { tenant, name: topic } = unqualified(name)
  const common = { id, storage, ...(tenant !== DEFAULT_TENANT && { tenant }) }
  if (isQueueLogName(name)) return { ...common, model: 'shared', holdsQueues: true }
  const stripe = stripeNamed(name)
  if (stripe !== undefined) return { ...common, model: 'shared', ...stripe }
  const shared = sharedLogNamed(name)
  if (shared !== undefined) return { ...common, model: 'shared', ...shared, holdsPartitions: true }
  const partition = partitionNamed(name)
  return { ...common, model: 'independent', topic: partition?.topic ?? topic, ...(partition && { partition }) }
}
