// SPDX-License-Identifier: Apache-2.0
// Chooses the log for a message: durable or in memory, dedicated or shared.

import { FilterList } from '#base/collection/filter-list'
import { covers, type FilterLevels, filterLevels, overlaps } from '#base/filter-relation'
import { isInternalTopic } from '#base/topic-filter'
import type { LogId, StorageModel, StorageType } from '#contract/client/engine-client'
import { PAUSED_LOG } from '#contract/client/handover-client'
import { isSparkplugBirth } from '#contract/topic/order-key'
import type { Placements } from '#contract/topic/placement'
import type { TopicMove } from '#contract/topic/topic-move'
import type { ResolvedTopic } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { type GuardOf, NO_LOG, type PayloadGuard, type Shard } from './shard.ts'
import type { ShardStore } from './shard-store.ts'

/** What publishing needs of a topic's settings. */
export interface TopicRules {
  /** Where stored messages go. 'memory' stores nothing durably. */
  readonly storage: StorageType
  /** Whether a topic has a dedicated log. Transient messages always use shared logs. */
  readonly model: StorageModel
  /** QoS 1 and 2 messages are stored whether or not anyone is online. */
  readonly offline: boolean
  /** QoS 0 messages are stored too. */
  readonly storeQos0: boolean
  readonly messageExpiryMs: number | undefined
  readonly maxQos: number
  readonly guard: PayloadGuard | undefined
  readonly storesAuthor: boolean
  readonly isOrdered: boolean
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
  /** Called when a log is chosen for a topic: with its first message, and again after settings change. */
  onRouted: ((topic: string) => void) | undefined
  readonly #store: Pick<ShardStore, 'logOf'>
  readonly #guardOf: GuardOf | undefined
  /** Shared by the cached shards of all topics without settings of their own. */
  #defaultRules: TopicRules
  #shards = new Map<string, Shard>()
  #olderShards = new Map<string, Shard>()
  #topics: TopicResolver
  /** Undefined until the plan is loaded. */
  #placements: Placements | undefined
  #paused: readonly TopicMove[] = []
  #limitsOffline = false
  /** Filters of the rows that limit the backlog count. */
  #countedFilters: readonly FilterLevels[] = []
  /** The rows up to the last one that caps the QoS. */
  #qosCaps: readonly { readonly levels: FilterLevels; readonly maxQos: number }[] = []
  /** Filters by their owner. */
  readonly #forcedByOwner = new Map<string, readonly string[]>()
  #forcedFilters = new FilterList<{ readonly filter: string }>([])
  readonly #forcedSelections: TopicSelector[] = []
  #authorFilters = new FilterList<{ readonly filter: string }>([])
  /** The filters as one string, to detect changes. */
  #authorFiltersKey = ''
  #version = 0

  constructor(store: Pick<ShardStore, 'logOf'>, topics: TopicResolver, guardOf?: GuardOf) {
    this.#store = store
    this.#guardOf = guardOf
    this.#topics = topics
    this.#defaultRules = rulesOf(topics.policy.unmatched, false)
    this.setTopics(topics)
  }

  /** Incremented whenever shard placements become invalid. */
  get version(): number {
    return this.#version
  }

  get topics(): TopicResolver {
    return this.#topics
  }

  /** Takes effect immediately, also for shards in use. Topics change their logs only with `setPlacements`. */
  setTopics(topics: TopicResolver): void {
    const { rows, policy } = topics
    this.#topics = topics
    this.#defaultRules = rulesOf(policy.unmatched, false)
    this.#limitsOffline = rows.some(({ maxAge, maxMessages }) => maxAge !== undefined || maxMessages !== undefined)
    this.#countedFilters = rows.filter(({ maxMessages }) => maxMessages !== undefined).map(({ filter }) => filterLevels(filter))
    const capping = policy.rowsDeciding('maxQos')
    this.#qosCaps = capping
      .slice(0, capping.findLastIndex(({ maxQos }) => maxQos !== undefined) + 1)
      .map(({ filter, maxQos = QOS_MAX }) => ({ levels: filterLevels(filter), maxQos }))
    this.#version++
  }

  /** The topics of `paused` are appended to PAUSED_LOG. */
  setPlacements(placements: Placements, paused: readonly TopicMove[] = []): void {
    this.#placements = placements
    this.#paused = paused
    this.#version++
  }

  /** The log for a topic's stored messages. */
  logOf(topic: string, rules: TopicRules): LogId {
    this.onRouted?.(topic)
    if (this.#paused.some((move) => move.concerns(topic))) return PAUSED_LOG
    const { storage, model } = this.#placements?.of(topic) ?? rules
    return this.#store.logOf(storage === 'memory' && this.isForcedDurable(topic) ? 'segment' : storage, topic, model)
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
      // A birth's shard remembers that its successors must be stored.
      for (const shard of this.#olderShards.values())
        if (isSparkplugBirth(shard.topic) && shard.lastLog !== shard.transient && this.#shards.size < 2 * SHARDS_MAX)
          this.#shards.set(shard.topic, shard)
      this.#olderShards = this.#shards
      this.#shards = new Map()
    }
    const shard = this.#olderShards.get(topic) ?? new PlacedShard(this, this.#store, topic)
    this.#shards.set(topic, shard)
    return shard
  }

  /** Knows only this broker's recently used topics. */
  wasPublishedTo(topic: string): boolean {
    return ((this.#shards.get(topic) ?? this.#olderShards.get(topic))?.lastLog ?? NO_LOG) !== NO_LOG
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
    if (!this.#limitsOffline) return undefined
    const maxAge = this.#topics.deliveryLimit(topic, 'maxAge').value
    const maxMessages =
      this.#countedFilters.length === 0 ? Number.POSITIVE_INFINITY : this.#topics.deliveryLimit(topic, 'maxMessages').value
    return Number.isFinite(maxAge) || Number.isFinite(maxMessages) ? { maxAge, maxMessages } : undefined
  }

  /** The highest cap among the topics that match the filter. It is below 2 only if a single row covers the whole filter. */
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
    return this.#topics.resolve(topic).own('schema')
  }

  /** Whether every message of the topic is stored on disk, whatever its settings say. */
  isForcedDurable(topic: string): boolean {
    return (
      isInternalTopic(topic) ||
      this.#forcedFilters.first(topic) !== undefined ||
      this.#forcedSelections.some((selector) => selector.matches(topic))
    )
  }

  policyOf(topic: string): TopicRules {
    const settings = this.#topics.resolve(topic)
    const isForced = this.isForcedDurable(topic)
    const rules = settings.rows.length === 0 && !isForced ? this.#defaultRules : this.#ownRules(topic, settings, isForced)
    const storesAuthor = this.#authorFilters.first(topic) !== undefined
    const isOrdered = this.#topics.policy.orderOf(topic, settings) !== undefined
    return storesAuthor || isOrdered ? { ...rules, storesAuthor, isOrdered } : rules
  }

  #ownRules(topic: string, settings: ResolvedTopic, isForced: boolean): TopicRules {
    const schema = settings.own('schema')
    // System topics, including dead letters, are not validated.
    const guard = schema === undefined || topic.startsWith('$') ? undefined : this.#guardOf?.(schema, settings.own('onInvalid') ?? 'reject')
    const expiryMs = settings.own('messageExpiry') && this.#topics.deliveryLimit(topic, 'messageExpiry').value
    return rulesOf(settings, isForced, guard, Number.isFinite(expiryMs) ? expiryMs : undefined)
  }
}

const rulesOf = (settings: ResolvedTopic, isForced: boolean, guard?: PayloadGuard, messageExpiryMs?: number): TopicRules => ({
  storage: settings.logStorage(isForced),
  model: settings.value('model'),
  offline: isForced || settings.value('offline'),
  storeQos0: isForced || settings.value('storeQos0'),
  messageExpiryMs,
  maxQos: settings.own('maxQos') ?? QOS_MAX,
  guard,
  storesAuthor: false,
  isOrdered: false,
})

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
    if (this.#transient === NO_LOG) {
      this.#router.onRouted?.(this.topic)
      this.#transient = this.#store.logOf('memory', this.topic)
    }
    return this.#transient
  }

  get retained(): LogId {
    this.#refresh()
    if (this.#durable === NO_LOG) this.#durable = this.#router.logOf(this.topic, this.#policy)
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

  get isOrdered(): boolean {
    return this.#policy.isOrdered
  }

  #refresh(): void {
    if (this.#router.version !== this.#version) this.#reload()
  }

  #reload(): void {
    this.#version = this.#router.version
    this.#policy = this.#router.policyOf(this.topic)
    this.#durable = NO_LOG
    this.storedLog = NO_LOG
    // An ordering key can change the memory log, and the former one must not pass for a stored log.
    const wasUnstored = this.lastLog !== NO_LOG && this.lastLog === this.#transient
    this.#transient = NO_LOG
    if (!wasUnstored || this.lastLog === this.transient) return
    this.lastLog = this.transient
    // Each log numbers its own batches.
    this.lastBatch = 0
  }
}
