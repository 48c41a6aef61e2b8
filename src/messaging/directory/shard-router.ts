// SPDX-License-Identifier: Apache-2.0
// Which log a message goes to: decides between durable and memory storage (D3) and between a log of its own and a shared one (D2), topic settings
// before those of the cluster.

import { FilterList } from '#base/collection/filter-list'
import { type FilterLevels, filterLevels, overlaps } from '#base/filter-relation'
import { matches } from '#base/topic-filter'
import type { LogId, StorageModel, StorageType } from '#contract/client/engine-client'
import { type GuardOf, NO_LOG, type OnInvalid, type PayloadGuard, type Shard } from './shard.ts'
import type { ShardStore } from './shard-store.ts'

export interface StoragePolicy {
  /** Where stored messages go. 'memory' stores nothing durably. */
  readonly storage: StorageType
  /** Whether a topic has a log of its own there. What is not stored passes through shared logs, whatever this says. */
  readonly model: StorageModel
  /** QoS 1 and 2 messages are stored whether or not anyone is online. */
  readonly offline: boolean
  /** QoS 0 messages are stored too. */
  readonly storeQos0: boolean
}

/** Settings of the topics that match a filter; what is undefined is taken from the cluster. */
export interface TopicPolicy extends Partial<StoragePolicy>, Partial<OfflineLimit> {
  readonly filter: string
  /** Lifetime of messages that name none, and bound of those that do, in ms. */
  readonly messageExpiry?: number | undefined
  /** What payloads have to fit. */
  readonly schema?: string | undefined
  readonly onInvalid?: OnInvalid | undefined
}

/** What holds for a topic. */
export interface TopicRules extends StoragePolicy {
  readonly messageExpiryMs: number | undefined
  readonly guard: PayloadGuard | undefined
}

/** What clients that come back get of a topic. */
export interface OfflineLimit {
  /** In ms; Infinity for no limit. */
  readonly maxAge: number
  /** The newest ones; Infinity for no limit. */
  readonly maxMessages: number
}

/** Shards remembered since the last time that there were so many. Those before are kept until the next time, and longer when they are used: who has a message under way is never forgotten. */
const SHARDS_MAX = 100_000

/** Pairs of filters that are compared for a client that comes back. */
const COMPARED_MAX = 1000

export class ShardRouter {
  readonly #store: Pick<ShardStore, 'logOf'>
  readonly #cluster: StoragePolicy
  readonly #guardOf: GuardOf | undefined
  #shards = new Map<string, Shard>()
  #olderShards = new Map<string, Shard>()
  #topics = new FilterList<TopicPolicy>([])
  #limitsOffline = false
  /** Of the topic policies that limit how many messages wait. */
  #countedFilters: readonly FilterLevels[] = []
  /** Filters by their owner. */
  readonly #storedWhole = new Map<string, readonly string[]>()
  #wholeFilters: readonly string[] = []
  #version = 0

  /** Of several topic policies that match, the first one decides. */
  constructor(store: Pick<ShardStore, 'logOf'>, cluster: StoragePolicy, topics: readonly TopicPolicy[], guardOf?: GuardOf) {
    this.#store = store
    this.#cluster = cluster
    this.#guardOf = guardOf
    this.setTopics(topics)
  }

  /** Raised whenever shards may have to be placed elsewhere. */
  get version(): number {
    return this.#version
  }

  /** Takes effect at once, for shards that are in use too. A topic that moves to another log has an order within each of the two only. */
  setTopics(topics: readonly TopicPolicy[]): void {
    this.#topics = new FilterList(topics)
    this.#limitsOffline = topics.some(({ maxAge, maxMessages }) => maxAge !== undefined || maxMessages !== undefined)
    this.#countedFilters = topics.filter(({ maxMessages }) => maxMessages !== undefined).map(({ filter }) => filterLevels(filter))
    this.#version++
  }

  /** Filters of topics whose messages are all stored durably, whatever their QoS and the settings: `owner` reads them from the logs. They replace its earlier ones. */
  storeWhole(owner: string, filters: readonly string[]): void {
    if (filters.join('\0') === (this.#storedWhole.get(owner) ?? []).join('\0')) return
    this.#storedWhole.set(owner, filters)
    this.#wholeFilters = [...this.#storedWhole.values()].flat()
    this.#version++
  }

  /** A log has been removed: its topic gets another one when it is next published to. */
  placeAgain(): void {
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

  /** Some topics have limits on what clients that come back get. */
  get limitsOffline(): boolean {
    return this.#limitsOffline
  }

  /** Whether a topic that matches one of these filters may have a limit on how many of its messages wait. */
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

  policyOf(topic: string): TopicRules {
    const own = this.#topics.first(topic)
    const isWhole = this.#wholeFilters.some((filter) => matches(filter, topic))
    const storage = own?.storage ?? this.#cluster.storage
    return {
      storage: isWhole && storage === 'memory' ? 'segment' : storage,
      model: own?.model ?? this.#cluster.model,
      offline: isWhole || (own?.offline ?? this.#cluster.offline),
      storeQos0: isWhole || (own?.storeQos0 ?? this.#cluster.storeQos0),
      messageExpiryMs: own?.messageExpiry,
      guard: own && this.#guardFor(topic, own),
    }
  }

  /** What the server itself publishes, dead letters among it, is not looked at. */
  #guardFor(topic: string, { schema, onInvalid = 'reject' }: TopicPolicy): PayloadGuard | undefined {
    return schema === undefined || topic.startsWith('$') ? undefined : this.#guardOf?.(schema, onInvalid)
  }
}

/** Publishers keep their shard, so it is the shard that notices other settings: it is placed again when it is next used. */
class PlacedShard implements Shard {
  readonly topic: string
  readonly #router: ShardRouter
  readonly #store: Pick<ShardStore, 'logOf'>
  #version: number
  #policy: TopicRules
  #durable = NO_LOG
  #passing = NO_LOG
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
    this.#renew()
    const { offline, storeQos0 } = this.#policy
    return offline && (qos > 0 || storeQos0) ? this.retained : this.passing
  }

  get passing(): LogId {
    if (this.#passing === NO_LOG) this.#passing = this.#store.logOf('memory', this.topic)
    return this.#passing
  }

  get retained(): LogId {
    this.#renew()
    if (this.#durable === NO_LOG) this.#durable = this.#store.logOf(this.#policy.storage, this.topic, this.#policy.model)
    return this.#durable
  }

  get messageExpiryMs(): number | undefined {
    this.#renew()
    return this.#policy.messageExpiryMs
  }

  get guard(): PayloadGuard | undefined {
    this.#renew()
    return this.#policy.guard
  }

  #renew(): void {
    const { version } = this.#router
    if (version === this.#version) return
    this.#version = version
    this.#policy = this.#router.policyOf(this.topic)
    this.#durable = NO_LOG
    this.storedLog = NO_LOG
  }
}
