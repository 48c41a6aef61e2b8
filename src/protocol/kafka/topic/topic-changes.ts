// SPDX-License-Identifier: Apache-2.0
// Creates, expands, alters and deletes topics for Kafka clients and the admin API. Validates in Kafka's order; the caller authorizes.

import type { Compatibility } from '#base/compatibility/compatibility'
import type { Config } from '#base/config/schema'
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { Random } from '#base/port/random'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { Effect } from '#contract/change/effect'
import { roundedFactor } from '#contract/client/cluster/placement-admin'
import type { QuotaGuard } from '#contract/client/quota-guard'
import type { SharedLayout } from '#contract/client/shared-partition-client'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { RequestQuota } from '../service.ts'
import { excerpt, type Precondition, Refusal, unknownTopic, unknownTopicId } from './refusal.ts'
import { withSettings } from './setting/config-hold.ts'
import { GUARANTEES } from './setting/ignored-configs.ts'
import {
  CONFIG_FEATURES,
  changeSettings,
  hasPolicy,
  isInMemory,
  MODEL,
  type SettingChange,
  STORAGE,
  type TopicOverrides,
  withHeld,
} from './setting/topic-settings.ts'
import { EXTERNAL_NOT_COMPACTED, notForShared, notInMemory, OFFSETS_TOPIC, OFFSETS_TOPIC_USE, readOnlyCopy } from './topic.ts'
import { modelOf, type TopicEntry, type TopicModel } from './topic-index.ts'
import type { Decision, TopicTable } from './topic-table.ts'

type TopicEntries = Parameters<Decision>[0]

export interface NewTopic {
  readonly name: string
  /** Undefined for the default. */
  readonly partitionCount?: number | undefined
  /** Undefined for the default. */
  readonly replicationFactor?: number | undefined
  readonly settings?: readonly SettingChange[]
  /** An error found by the caller, reported only if the name and settings are valid. */
  readonly flaw?: Refusal | undefined
  /** Set for a topic that a `TopicWriter` fills. */
  readonly copy?: Pick<TopicEntry, 'id' | 'held' | 'unfinished' | 'mirror'>
}

export interface ChangeOptions {
  /** Everything is checked, and nothing is changed. */
  readonly validateOnly?: boolean
  /** The client may not use up the partitions of the cluster. */
  readonly hasQuota?: boolean
  /** Is charged for the partitions that the change adds. */
  readonly rate?: RequestQuota | undefined
  /** Set by a `TopicWriter`: the id of its unfinished topic. Nobody else may change the partitions or configs of one. */
  readonly copyId?: string
  readonly precondition?: Precondition<TopicEntry>
}

interface GrowOptions extends ChangeOptions {
  /** Validates the rest of the request, given the number of added partitions. */
  readonly flawOf?: (added: number) => Refusal | undefined
}

interface AlterOptions extends ChangeOptions {
  /** Resets unlisted settings to their defaults. */
  readonly replacesAll?: boolean
  /** A new replication factor. */
  readonly factor?: number | undefined
  /** Adds partitions in the same commit. */
  readonly partitionCount?: number | undefined
}

export interface ChangesHost {
  readonly compatibility: Compatibility
  readonly quota: QuotaGuard | undefined
  isView(name: string): boolean
  /** Whether the topic's [[topic]] table has `storage = "external"`. */
  isExternal(name: string): boolean
  /** The feature of the topic's [[topic]] table that shared and memory partitions lack, if any. */
  unsharedFeatureOf(name: string): string | undefined
  sharedLayoutOf(name: string, replicas: number | undefined): SharedLayout
  effectsOf(name: string, before: TopicEntry | undefined, after: TopicEntry): readonly Effect[]
  /** The reason for each of the topic's configs that is not honoured. */
  ignoredConfigsOf(name: string, entry: TopicEntry): ReadonlyMap<string, string>
  /** A topic has been removed by this node. */
  removed(): void
}

/** The most that kafka.partitions_max allows in one topic. Responses and group assignments list all partitions of a topic. */
const TOPIC_PARTITIONS_MAX = 100_000
const LIMITS = {
  independent: { key: 'kafka.partitions_max', noun: 'partitions', of: ({ kafka }: Config) => kafka.partitionsMax },
  shared: { key: 'kafka.shared_partitions_max', noun: 'shared partitions', of: ({ kafka }: Config) => kafka.sharedPartitionsMax },
} as const
/** Fractions of a model's limit up to which a client with a quota may fill one topic, and the cluster. */
const QUOTA = { topic: 0.25, cluster: 0.9 } as const

/** Methods reject if the metadata write fails. */
export class TopicChanges {
  readonly #random: Random
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #limitLog: RateLimitedLog
  readonly #config: () => Config
  readonly #table: TopicTable
  readonly #host: ChangesHost

  constructor(
    { random, logger, clock }: Pick<Ports, 'random' | 'logger' | 'clock'>,
    config: () => Config,
    table: TopicTable,
    host: ChangesHost,
  ) {
    this.#random = random.stream('kafka topic ids')
    this.#logger = logger
    this.#clock = clock
    this.#limitLog = new RateLimitedLog({ clock, logger }, 'warn', 'partitions were not created', 60_000)
    this.#config = config
    this.#table = table
    this.#host = host
  }

  async create(topic: NewTopic, options: ChangeOptions = {}): Promise<TopicEntry | Refusal> {
    const { name, replicationFactor, partitionCount = this.#config().kafka.defaultPartitions } = topic
    const misnamed = checkName(name)
    if (misnamed !== undefined) return misnamed
    const id = this.#random.bytes(16).toString('hex')
    return await this.#change(name, 'topic created', options, (entries) => {
      const taken = this.#checkTaken(name, entries)
      if (taken !== undefined) return taken
      const settings = this.#changeSettings(name, {}, topic.settings ?? [])
      if (settings instanceof Refusal) return settings
      const model = this.#modelFor(name, settings)
      const refusal =
        topic.flaw ??
        checkCounts(partitionCount, replicationFactor) ??
        this.#checkPartitionLimit(model, partitionCount, partitionCount, entries, options)
      const replicas = replicationFactor === undefined ? {} : { replicas: roundedFactor(replicationFactor) }
      const entry = { id, partitionCount, ...replicas, settings, ...topic.copy }
      if (refusal !== undefined) return refusal
      if (isInMemory(settings)) return this.#inMemory(name, entry)
      return model === 'shared' ? this.#asShared(name, entry) : entry
    })
  }

  grow(name: string, partitionCount: number, options: GrowOptions = {}): Promise<TopicEntry | Refusal> {
    return this.#change(name, 'partitions added', options, (entries) => this.#grown(name, partitionCount, entries, options))
  }

  alter(name: string, changes: readonly SettingChange[], options: AlterOptions = {}): Promise<TopicEntry | Refusal> {
    const { partitionCount } = options
    return this.#change(name, partitionCount === undefined ? 'settings of a topic changed' : 'partitions added', options, (entries) => {
      const before = partitionCount === undefined ? entries.get(name) : this.#grown(name, partitionCount, entries, options)
      if (before instanceof Refusal) return before
      if (before === undefined || before.unfinished === 'hidden') return this.#missing(name)
      const closed = changes.length > 0 || options.replacesAll === true ? checkCopy(name, before, options) : undefined
      if (closed !== undefined) return closed
      const entry = options.factor === undefined ? before : this.#withFactor(name, before, roundedFactor(options.factor))
      if (entry instanceof Refusal) return entry
      const settings = this.#changeSettings(name, options.replacesAll === true ? {} : entry.settings, changes)
      if (settings instanceof Refusal) return settings
      const kept = this.#withFixed(name, entry, settings)
      return kept instanceof Refusal ? kept : withSettings(entry, kept, this.#clock, this.#config())
    })
  }

  /** Opens an unfinished topic to all clients. Idempotent. */
  complete(name: string, id: string): Promise<TopicEntry | Refusal> {
    return this.#change(name, 'copy of a topic completed', {}, (entries) => {
      const entry = entries.get(name)
      if (entry?.id !== id) return unknownTopic(name)
      const { unfinished, ...completed } = entry
      return unfinished === undefined ? entry : completed
    })
  }

  /** Records that a mirror's partition no longer continues its source. Idempotent. */
  markDiverged(name: string, id: string, partition: number): Promise<TopicEntry | Refusal> {
    return this.#change(name, 'a mirrored partition has diverged from its source', {}, (entries) => {
      const entry = entries.get(name)
      if (entry?.id !== id || entry.mirror === undefined) return unknownTopic(name)
      return { ...entry, mirror: { ...entry.mirror, diverged: [...new Set(entry.mirror.diverged).add(partition)] } }
    })
  }

  /** 'undo' sets the held configs again. */
  endHold(name: string, action: 'confirm' | 'undo'): Promise<TopicEntry | Refusal> {
    return this.#change(name, 'held change of a topic ended', {}, (entries) => {
      const entry = entries.get(name)
      if (entry === undefined) return this.#missing(name)
      const { held: _, ...released } = entry
      const settings = action === 'undo' ? this.#changeSettings(name, withHeld(entry), []) : entry.settings
      return settings instanceof Refusal ? settings : { ...released, settings }
    })
  }

  /** `id`: only the topic with this id, not a later one of its name. Its logs go in the background. */
  async remove(name: string, id?: string, precondition?: Precondition<TopicEntry>): Promise<Refusal | undefined> {
    const outcome = await this.#table.change(name, (entries) => {
      const entry = entries.get(name)
      const refusal = precondition?.(entry)
      if (refusal !== undefined || entry === undefined) return refusal ?? this.#missing(name)
      return id === undefined || id === entry.id ? undefined : unknownTopicId()
    })
    if (outcome instanceof Refusal) return outcome
    this.#logger.log('info', 'topic removed', { topic: name })
    this.#host.removed()
    return undefined
  }

  /** Says why `remove` would fail, by this node's cache. */
  checkRemoval(name: string): Refusal | undefined {
    return this.#table.entries.has(name) ? undefined : this.#missing(name)
  }

  async #change(
    name: string,
    done: string,
    { validateOnly = false, rate, precondition }: ChangeOptions,
    decide: (entries: TopicEntries) => TopicEntry | Refusal,
  ): Promise<TopicEntry | Refusal> {
    let outcome: TopicEntry | Refusal = unknownTopic(name)
    let before: TopicEntry | undefined
    const decision: Decision = (entries) => {
      before = entries.get(name)
      const decided = precondition?.(before) ?? decide(entries)
      outcome = decided instanceof Refusal ? decided : (this.#checkHonoured(name, before, decided) ?? decided)
      return validateOnly ? entries.get(name) : outcome
    }
    const written = await this.#table.change(name, decision)
    if (!validateOnly && written !== undefined && !(written instanceof Refusal)) {
      rate?.chargeMutation(written.partitionCount - (before?.partitionCount ?? 0))
      this.#logger.log('info', done, { topic: name, partitions: written.partitionCount })
      // Kafka's responses have no place for a warning. A loss that the client asked for needs none.
      for (const { kind, message, isHeld } of this.#host.effectsOf(name, before, written))
        if (isHeld) this.#logger.log('warn', message, { isHeld })
        else if (kind !== 'data-loss') this.#logger.log(kind === 'notice' ? 'info' : 'warn', message)
    }
    return outcome
  }

  #grown(name: string, partitionCount: number, entries: TopicEntries, options: GrowOptions): TopicEntry | Refusal {
    const entry = entries.get(name)
    if (entry === undefined || entry.unfinished === 'hidden') return this.#missing(name)
    const closed = checkCopy(name, entry, options)
    if (closed !== undefined) return closed
    const added = partitionCount - entry.partitionCount
    if (added > 0)
      return (
        options.flawOf?.(added) ??
        this.#checkPartitionLimit(modelOf(entry), added, partitionCount, entries, options) ?? { ...entry, partitionCount }
      )
    const message = `Topic already has ${entry.partitionCount} partition(s); ${partitionCount} would not be an increase.`
    return new Refusal(KAFKA_ERROR.invalidPartitions, message)
  }

  /** Also overrides the factors that reassignments gave single partitions. */
  #withFactor(name: string, entry: TopicEntry, replicas: number): TopicEntry | Refusal {
    if (isInMemory(entry.settings)) return replicas === 1 ? entry : unreplicated(name)
    if (entry.shared === undefined) return { ...entry, replicas, factorRevision: (entry.factorRevision ?? 0) + 1 }
    if (replicas === entry.replicas) return entry
    const problem = notForShared('that, because other topics use its logs')
    return new Refusal(KAFKA_ERROR.invalidReplicationFactor, `The replication factor of '${name}' cannot be changed: ${problem}.`)
  }

  /** A value that the topic already has without effect stays acceptable, so that its other configs can change. */
  #checkHonoured(name: string, before: TopicEntry | undefined, after: TopicEntry): Refusal | undefined {
    const wereIgnored = before && this.#host.ignoredConfigsOf(name, before)
    for (const [key, reason] of this.#host.ignoredConfigsOf(name, after)) {
      if (wereIgnored?.has(key) === true && after.settings[key] === before?.settings[key]) continue
      if (GUARANTEES.has(key)) return new Refusal(KAFKA_ERROR.invalidConfig, `Invalid configuration for '${name}': ${reason}.`)
      if (this.#config().kafka.strictTopicConfigs)
        return new Refusal(KAFKA_ERROR.invalidConfig, `Refused by kafka.strict_topic_configs: ${reason}.`)
    }
    return undefined
  }

  #changeSettings(name: string, before: TopicOverrides, changes: readonly SettingChange[]): TopicOverrides | Refusal {
    for (const change of changes) {
      const feature = change.operation === 'delete' ? undefined : CONFIG_FEATURES.get(change.name)
      const refusal = feature && this.#host.compatibility.refusalOf(feature, `The config ${change.name}`)
      if (refusal !== undefined) return new Refusal(KAFKA_ERROR.invalidConfig, `${refusal}.`)
    }
    const settings = changeSettings(before, changes, this.#config())
    if (settings instanceof Refusal || !this.#host.isExternal(name) || !hasPolicy(settings, 'compact', this.#config())) return settings
    return new Refusal(KAFKA_ERROR.invalidConfig, `Invalid cleanup.policy for '${name}': ${EXTERNAL_NOT_COMPACTED}.`)
  }

  /** The new settings of a topic, with the model and the storage of its creation. */
  #withFixed(name: string, entry: TopicEntry, settings: TopicOverrides): TopicOverrides | Refusal {
    const fixed = { [MODEL]: modelOf(entry), [STORAGE]: entry.settings[STORAGE] ?? 'disk' }
    for (const [key, value] of Object.entries(fixed))
      if ((settings[key] ?? value) !== value)
        return new Refusal(KAFKA_ERROR.invalidConfig, `The ${key} of '${name}' is ${value}, and is fixed at creation.`)
    const isCompacted = hasPolicy(settings, 'compact', this.#config())
    if (isInMemory(entry.settings)) return isCompacted ? unsupported(name, notInMemory('compaction')) : { ...settings, [STORAGE]: 'memory' }
    if (entry.shared === undefined) return settings
    return isCompacted ? unsupported(name, notForShared('compaction')) : { ...settings, [MODEL]: 'shared' }
  }

  /** The default yields to a feature that needs independent logs, so that the internal topics of Kafka's tools can be created. */
  #modelFor(name: string, settings: TopicOverrides): TopicModel {
    if (settings[MODEL] !== undefined) return settings[MODEL] as TopicModel
    const mayShare = !isInMemory(settings) && this.#unsharedFeatureOf(name, settings) === undefined
    return mayShare ? this.#config().kafka.defaultModel : 'independent'
  }

  #unsharedFeatureOf(name: string, settings: TopicOverrides): string | undefined {
    return hasPolicy(settings, 'compact', this.#config()) ? 'compaction' : this.#host.unsharedFeatureOf(name)
  }

  #asShared(name: string, entry: TopicEntry): TopicEntry | Refusal {
    const feature = this.#unsharedFeatureOf(name, entry.settings)
    if (feature !== undefined) return unsupported(name, notForShared(feature))
    const shared = this.#host.sharedLayoutOf(name, entry.replicas)
    return { ...entry, shared, settings: { ...entry.settings, [MODEL]: 'shared' } }
  }

  #inMemory(name: string, entry: TopicEntry): TopicEntry | Refusal {
    const feature = entry.settings[MODEL] === 'shared' ? `${MODEL}=shared` : this.#unsharedFeatureOf(name, entry.settings)
    if (feature !== undefined) return unsupported(name, notInMemory(feature))
    return (entry.replicas ?? 1) === 1 ? { ...entry, replicas: 1 } : unreplicated(name)
  }

  #missing(name: string): Refusal {
    if (name === OFFSETS_TOPIC.name) return new Refusal(KAFKA_ERROR.policyViolation, `${OFFSETS_TOPIC_USE}.`)
    if (!this.#host.isView(name)) return unknownTopic(name)
    return new Refusal(
      KAFKA_ERROR.policyViolation,
      `'${name}' is a view of MQTT topics: change it with robustmq ctl kafka-views, or in [[kafka.topic]] of the configuration.`,
    )
  }

  #checkTaken(name: string, entries: TopicEntries): Refusal | undefined {
    if (entries.get(name)?.unfinished === 'hidden')
      return new Refusal(KAFKA_ERROR.topicAlreadyExists, `Topic '${name}' is being rescued. Finish the rescue, or delete the topic.`)
    if (entries.get(name) !== undefined || name === OFFSETS_TOPIC.name)
      return new Refusal(KAFKA_ERROR.topicAlreadyExists, `Topic '${name}' already exists.`)
    if (this.#host.isView(name))
      return new Refusal(KAFKA_ERROR.topicAlreadyExists, `Topic '${name}' already exists, as a view of MQTT topics.`)
    // As in Kafka, so that every topic can be mirrored there.
    const alike = entries.alikeOf(name)
    return alike === undefined ? undefined : new Refusal(KAFKA_ERROR.invalidTopic, `Topic '${name}' collides with existing topic: ${alike}`)
  }

  #checkPartitionLimit(
    model: TopicModel,
    added: number,
    ofTopic: number,
    entries: TopicEntries,
    { hasQuota }: ChangeOptions,
  ): Refusal | undefined {
    const { key, noun, of } = LIMITS[model]
    const partitionsMax = of(this.#config())
    const count = entries.partitionCount(model)
    const overQuota = hasQuota ? checkQuota(ofTopic, count + added, partitionsMax, key) : undefined
    const message = `The cluster has ${count} ${noun}, and ${added} more would be above ${key} (${partitionsMax}).`
    const refusal =
      this.#checkTenantQuota(entries.partitionCount('independent') + entries.partitionCount('shared'), added) ??
      (count + added > partitionsMax ? new Refusal(KAFKA_ERROR.policyViolation, message) : (overQuota ?? checkTopicSize(ofTopic)))
    if (refusal !== undefined) this.#limitLog.log({ reason: refusal.message })
    return refusal
  }

  #checkTenantQuota(count: number, added: number): Refusal | undefined {
    const { quota } = this.#host
    const limit = quota?.limitOf('partitions')
    if (quota === undefined || limit === undefined || count + added <= limit) return undefined
    return new Refusal(KAFKA_ERROR.policyViolation, `With ${count} of ${limit} in use and ${added} more, ${quota.refuse('partitions')}.`)
  }
}

export function checkName(name: string): Refusal | undefined {
  if (KAFKA_TOPIC_NAME.test(name)) return undefined
  const rule = `it must have 1 to 249 ASCII letters, digits, '.', '_' or '-', and be neither '.' nor '..'`
  return new Refusal(KAFKA_ERROR.invalidTopic, `Topic name '${excerpt(name)}' is invalid: ${rule}.`)
}

function checkCopy(name: string, { id, unfinished }: TopicEntry, { copyId }: ChangeOptions): Refusal | undefined {
  if (copyId === (unfinished === undefined ? undefined : id)) return undefined
  return new Refusal(KAFKA_ERROR.policyViolation, copyId === undefined ? `${readOnlyCopy(name)}.` : `'${name}' is no longer being copied.`)
}

function checkCounts(partitionCount: number, replicationFactor: number | undefined): Refusal | undefined {
  if (replicationFactor !== undefined && replicationFactor < 1) {
    return new Refusal(KAFKA_ERROR.invalidReplicationFactor, 'Replication factor must be larger than 0, or -1 to use the default value.')
  }
  return partitionCount < 1 ? new Refusal(KAFKA_ERROR.invalidPartitions, 'Number of partitions must be larger than 0.') : undefined
}

const unsupported = (name: string, reason: string): Refusal =>
  new Refusal(KAFKA_ERROR.invalidConfig, `Invalid configuration for '${name}': ${reason}.`)

const unreplicated = (name: string): Refusal =>
  new Refusal(KAFKA_ERROR.invalidReplicationFactor, `The replication factor of '${name}' must be 1: ${notInMemory('replicas')}.`)

const checkTopicSize = (partitionCount: number): Refusal | undefined =>
  partitionCount > TOPIC_PARTITIONS_MAX
    ? new Refusal(KAFKA_ERROR.policyViolation, `A topic can have at most ${TOPIC_PARTITIONS_MAX} partitions.`)
    : undefined

function checkQuota(ofTopic: number, ofCluster: number, partitionsMax: number, key: string): Refusal | undefined {
  const topicMax = Math.ceil(QUOTA.topic * partitionsMax)
  const clusterMax = Math.ceil(QUOTA.cluster * partitionsMax)
  if (ofTopic <= topicMax && ofCluster <= clusterMax) return undefined
  const quota = `${topicMax} partitions in a topic and ${clusterMax} in the cluster`
  return new Refusal(
    KAFKA_ERROR.policyViolation,
    `A client restricted by ACL rules may not exceed ${quota}. Use a superuser, or raise ${key}.`,
  )
}
