// SPDX-License-Identifier: Apache-2.0
// Chooses the log for a message: durable or in memory, dedicated or shared. Topic settings override the cluster defaults.

import { FilterList } from '#base/collection/filter-list'
import { covers, type FilterLevels, filterLevels, overlaps } from '#base/filter-relation'
import { isInternalTopic } from '#base/topic-filter'
import type { LogId, StorageModel, StorageType } from '#contract/client/engine-client'
import { type GuardOf, NO_LOG, type OnInvalid, type PayloadGuard, type Shard } from './shard.ts'
import type { ShardStore } from './shard-store.ts'

export interface StoragePolicy {
  /** Where stored messages go. 'memory' stores nothing durably. */
  readonly storage: StorageType
  /** Whether a topic has a dedicated log. Transient messages always use shared logs. */
  readonly model: StorageModel
  /** QoS 1 and 2 messages are stored whether or not anyone is online. */
  readonly offline: boolean
  /** QoS 0 messages are stored too. */
  readonly storeQos0: boolean
}

/** Settings of the topics that match a filter; what is undefined is taken from the cluster. */
export interface TopicPolicy extends Partial<Omit<StoragePolicy, 'storage'>>, Partial<OfflineLimit> {
  readonly filter: string
  /** The store keeps the pointers of an 'external' topic in a segment log. */
  readonly storage?: StorageType | 'external' | undefined
  /** Default and maximum Message Expiry Interval, in ms. */
  readonly messageExpiry?: number | undefined
  readonly maxQos?: number | undefined
  /** The schema that payloads must conform to. */
  readonly schema?: string | undefined
  readonly onInvalid?: OnInvalid | undefined
}

/** The effective settings of a topic. */
export interface TopicRules extends StoragePolicy {
  readonly messageExpiryMs: number | undefined
  readonly maxQos: number
  readonly guard: PayloadGuard | undefined
  readonly storesAuthor: boolean
}

/** Limits on the backlog of an offline session. */
export interface OfflineLimit {
  /** In ms; Infinity for no limit. */
  readonly maxAge: number
  /** The newest messages are kept; Infinity for no limit. */
  readonly maxMessages: number
}

export interface TopicSelector {
  matches(topic: string): boolean
}

/** Size of each of the two cache generations. A shard is promoted on use, so one with a message in flight is never evicted. */
const SHARDS_MAX = 100_000

/** Maximum filter pairs compared when a session resumes. */
const COMPARED_MAX = 1000

const QOS_MAX = 2

export class ShardRouter {
  readonly #store: Pick<ShardStore, 'logOf'>
  readonly #cluster: StoragePolicy
  readonly #guardOf: GuardOf | undefined
  /** Shared by the cached shards of all topics without settings of their own. */
  readonly #defaultRules: TopicRules
  #shards = new Map<string, Shard>()
  #olderShards = new Map<string, Shard>()
  #topics = new FilterList<TopicPolicy>([])
  #limitsOffline = false
  /** Filters of the topic policies that limit the backlog count. */
  #countedFilters: readonly FilterLevels[] = []
  /** The topic policies up to the last one that caps the QoS. */
  #qosCaps: readonly { readonly levels: FilterLevels; readonly maxQos: number }[] = []
  /** Filters by their owner. */
  readonly #forcedByOwner = new Map<string, readonly string[]>()
  #forcedFilters = new FilterList<{ readonly filter: string }>([])
  readonly #forcedSelections: TopicSelector[] = []
  #authorFilters = new FilterList<{ readonly filter: string }>([])
  /** The filters as one string, to detect changes. */
  #authorFiltersKey = ''
  #version = 0

  /** The first matching topic policy wins. */
  constructor(store: Pick<ShardStore, 'logOf'>, cluster: StoragePolicy, topics: readonly TopicPolicy[], guardOf?: GuardOf) {
    this.#store = store
    this.#cluster = cluster
    this.#guardOf = guardOf
    this.#defaultRules = this.#rulesOf(undefined, false, undefined)
    this.setTopics(topics)
  }

  /** Incremented whenever shard placements become invalid. */
  get version(): number {
    return this.#version
  }

  /** Takes effect immediately, also for shards in use. If a topic moves to another log, order holds only within each log. */
  setTopics(topics: readonly TopicPolicy[]): void {
    this.#topics = new FilterList(topics)
    this.#limitsOffline = topics.some(({ maxAge, maxMessages }) => maxAge !== undefined || maxMessages !== undefined)
    this.#countedFilters = topics.filter(({ maxMessages }) => maxMessages !== undefined).map(({ filter }) => filterLevels(filter))
    this.#qosCaps = topics
      .slice(0, topics.findLastIndex(({ maxQos }) => maxQos !== undefined) + 1)
      .map(({ filter, maxQos = QOS_MAX }) => ({ levels: filterLevels(filter), maxQos }))
    this.#version++
  }

  /**
   * Forces durable storage of all messages matching `filters`, because `owner` reads them from the logs. Replaces the owner's previous
   * filters.
   */
  forceDurable(owner: string, filters: readonly string[]): void {
    if (filters.join('\0') === (this.#forcedByOwner.get(owner) ?? []).join('\0')) return
    this.#forcedByOwner.set(owner, filters)
    this.#forcedFilters = new FilterList([...this.#forcedByOwner.values()].flat().map((filter) => ({ filter })))
    this.#version++
  }

  /** Like `forceDurable`, for a set of filters that is too large to replace on every change. Call `invalidate` when it changes. */
  forceDurableWhere(selector: TopicSelector): void {
    this.#forcedSelections.push(selector)
    this.#version++
  }

  /** Stores the publisher's identity with each message that matches `filters`. Replaces the previous filters. */
  storeAuthors(filters: readonly string[]): void {
    const key = filters.join('\0')
    if (key === this.#authorFiltersKey) return
    this.#authorFiltersKey = key
    this.#authorFilters = new FilterList(filters.map((filter) => ({ filter })))
    this.#version++
  }

  /** Call after a log is removed; its topic gets a new log on the next publish. */
  invalidate(): void {
    this.#version++
  }

  shard(topic: string): Shard {
    const known = this.#shards.get(topic)
    if (known !== undefined) return known
    if (this.#shards.size >= SHARDS_MAX) {
      this.#olderShards = this.#shards
      this.#shards = new Map()
    }
    const shard = this.#olderShards.get(topic) ?? new PlacedShard(this, this.#store, topic)
    this.#shards.set(topic, shard)
    return shard
  }

  /** Whether any topic limits the offline backlog. */
  get limitsOffline(): boolean {
    return this.#limitsOffline
  }

  /** Whether a topic matching these filters may limit the backlog count. */
  countsOffline(filters: readonly string[]): boolean {
    const counted = this.#countedFilters
    if (counted.length * filters.length > COMPARED_MAX) return true
    return filters.map(filterLevels).some((levels) => counted.some((other) => overlaps(levels, other)))
  }

  /** Undefined when nothing is set for the topic. */
  offlineLimit(topic: string): OfflineLimit | undefined {
    const own = this.#topics.first(topic)
    if (own?.maxAge === undefined && own?.maxMessages === undefined) return undefined
    return { maxAge: own.maxAge ?? Number.POSITIVE_INFINITY, maxMessages: own.maxMessages ?? Number.POSITIVE_INFINITY }
  }

  /** The highest cap among the topics that match the filter. It is below 2 only if a single policy covers the whole filter. */
  maxQosOf(filter: string): number {
    if (this.#qosCaps.length === 0) return QOS_MAX
    const wanted = filterLevels(filter)
    let highest = 0
    for (const { levels, maxQos } of this.#qosCaps) {
      if (overlaps(levels, wanted)) highest = Math.max(highest, maxQos)
      if (highest === QOS_MAX || covers(levels, wanted)) return highest
    }
    return QOS_MAX
  }

  /** The schema in the topic's settings. */
  schemaOf(topic: string): string | undefined {
    return this.#topics.first(topic)?.schema
  }

  policyOf(topic: string): TopicRules {
    const own = this.#topics.first(topic)
    const isForced =
      isInternalTopic(topic) ||
      this.#forcedFilters.first(topic) !== undefined ||
      this.#forcedSelections.some((selector) => selector.matches(topic))
    const rules = own === undefined && !isForced ? this.#defaultRules : this.#rulesOf(own, isForced, own && this.#guardFor(topic, own))
    return this.#authorFilters.first(topic) === undefined ? rules : { ...rules, storesAuthor: true }
  }

  #rulesOf(own: TopicPolicy | undefined, isForced: boolean, guard: PayloadGuard | undefined): TopicRules {
    const storage = own?.storage ?? this.#cluster.storage
    return {
      storage: storage === 'external' || (isForced && storage === 'memory') ? 'segment' : storage,
      model: own?.model ?? this.#cluster.model,
      offline: isForced || (own?.offline ?? this.#cluster.offline),
      storeQos0: isForced || (own?.storeQos0 ?? this.#cluster.storeQos0),
      messageExpiryMs: own?.messageExpiry,
      maxQos: own?.maxQos ?? QOS_MAX,
      guard,
      storesAuthor: false,
    }
  }

  /** System topics, including dead letters, are not validated. */
  #guardFor(topic: string, { schema, onInvalid = 'reject' }: TopicPolicy): PayloadGuard | undefined {
    return schema === undefined || topic.startsWith('$') ? undefined : this.#guardOf?.(schema, onInvalid)
  }
}

/** Publishers cache their shard, so the shard itself checks the router's version and refreshes its placement on use. */
class PlacedShard implements Shard {
  readonly topic: string
  readonly #router: ShardRouter
  readonly #store: Pick<ShardStore, 'logOf'>
  #version: number
  #policy: TopicRules
  #durable = NO_LOG
  #transient = NO_LOG
  lastLog = NO_LOG
  lastBatch = 0
  storedLog = NO_LOG

  constructor(router: ShardRouter, store: Pick<ShardStore, 'logOf'>, topic: string) {
    this.topic = topic
    this.#router = router
    this.#store = store
    this.#policy = router.policyOf(topic)
    this.#version = router.version
  }

  logFor(qos: number): LogId {
    this.#refresh()
    const { offline, storeQos0 } = this.#policy
    return offline && (qos > 0 || storeQos0) ? this.retained : this.transient
  }

  get transient(): LogId {
    if (this.#transient === NO_LOG) this.#transient = this.#store.logOf('memory', this.topic)
    return this.#transient
  }

  get retained(): LogId {
    this.#refresh()
    if (this.#durable === NO_LOG) this.#durable = this.#store.logOf(this.#policy.storage, this.topic, this.#policy.model)
    return this.#durable
  }

  get messageExpiryMs(): number | undefined {
    return this.#policy.messageExpiryMs
  }

  get maxQos(): number {
    this.#refresh()
    return this.#policy.maxQos
  }

  get guard(): PayloadGuard | undefined {
    this.#refresh()
    return this.#policy.guard
  }

  get storesAuthor(): boolean {
    return this.#policy.storesAuthor
  }

  #refresh(): void {
    if (this.#router.version !== this.#version) this.#reload()
  }

  #reload(): void {
    this.#version = this.#router.version
    this.#policy = this.#router.policyOf(this.topic)
    this.#durable = NO_LOG
    this.storedLog = NO_LOG
  }
}
