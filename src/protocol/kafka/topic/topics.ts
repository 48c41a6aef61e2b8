// SPDX-License-Identifier: Apache-2.0
// This node's cache of topics and views. Also runs with Kafka disabled, since every replica applies its topic's
// retention.

import { summarize } from '#base/alarms'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { TopicRow } from '#base/config/topic-table'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId } from '#contract/client/engine-client'
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import { parseStripeSetKey } from '#contract/client/stripe-set'
import type { PartitionedTopic, TopicPolicy } from '#contract/topic/topic-policy'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { servesKafka } from '../cluster/live-brokers.ts'
import type { KafkaContext } from '../context.ts'
import { LeaderEpochs } from './leader-epochs.ts'
import { PartitionHomes } from './memory/partition-homes.ts'
import { RecordRelay } from './memory/record-relay.ts'
import { OrphanLogs } from './orphan-logs.ts'
import { type ConfigEffect, ConfigEffects } from './setting/config-effects.ts'
import { GUARANTEES } from './setting/ignored-configs.ts'
import {
  type ConfigHold,
  type ConfiguredTopic,
  isInMemory,
  partitionedTopicOf,
  produceRulesOf,
  retentionOf,
  type TopicOverrides,
} from './setting/topic-settings.ts'
import {
  EXTERNAL_NOT_COMPACTED,
  type KafkaTopic,
  type KafkaTopics,
  type MirrorOrigin,
  notForShared,
  notInMemory,
  OFFSETS_TOPIC,
  partitionOf,
  unsupportedIn,
} from './topic.ts'
import { TopicChanges } from './topic-changes.ts'
import type { TopicEntry } from './topic-index.ts'
import { StrayPublishes } from './topic-notices.ts'
import { TopicTable } from './topic-table.ts'
import { KafkaViews } from './view/kafka-views.ts'

/** A topic with the fields needed for administration. */
export interface KnownTopic extends KafkaTopic {
  /** The replication factor; undefined for the default. */
  readonly replicas: number | undefined
  readonly factorRevision?: number | undefined
  readonly settings: TopicOverrides
  readonly held?: ConfigHold | undefined
  readonly mirror?: MirrorOrigin | undefined
}

const INTERNAL: KnownTopic = {
  ...OFFSETS_TOPIC,
  isInternal: true,
  partitionCount: 1,
  filter: undefined,
  replicas: undefined,
  settings: { 'cleanup.policy': 'compact' },
  rules: { batchBytesMax: 0, isCompacted: true, hasAppendTime: false },
}

const SWEEP_PAUSE_MS = 60_000
const NOT_BY_FILTER = 'storage = "memory" does not apply to Kafka topics; create the topic with robustmq.storage=memory instead'
const FIXED_REDUNDANCY = 'a topic with robustmq.model=shared keeps those of its creation; move its clients to a new topic'

export class Topics implements KafkaTopics, Component {
  readonly name = 'kafka topics'
  readonly changes: TopicChanges
  readonly epochs: LeaderEpochs
  readonly homes: PartitionHomes
  readonly views: KafkaViews
  readonly #context: KafkaContext
  readonly #table: TopicTable
  readonly #orphans: OrphanLogs
  readonly #strays: StrayPublishes
  readonly #sweeps: PeriodicTask
  readonly #byName = new Map<string, KnownTopic>()
  readonly #byId = new Map<string, KnownTopic>()
  /** The topics that have a stored hold. */
  readonly #held = new Map<string, KnownTopic>()
  readonly #watchers: ((removed: readonly KafkaTopic[]) => void)[] = []
  #sorted: readonly KnownTopic[] | undefined
  #resolver: TopicResolver
  /** Cleared when the resolver or a topic changes. Every partition asks several times in each retention round. */
  readonly #retentions = new Map<string, PartitionRetentionPolicy>()
  /** The logs of each shared topic that are known so far. They are never removed. */
  readonly #sharedLogs = new WeakMap<KafkaTopic, (LogId | undefined)[]>()
  #warnings: readonly string[] = []

  constructor(context: KafkaContext) {
    const { ports, shared, partitions, tables, config } = context
    this.#context = context
    this.#table = new TopicTable(tables)
    shared.quota?.countStored('partitions', () => this.#table.partitionCount)
    this.epochs = new LeaderEpochs(context)
    const relay = new RecordRelay(context)
    this.homes = new PartitionHomes({
      ...context,
      self: context.nodes.self,
      mayHost: context.liveness === undefined || servesKafka(context),
      topics: this,
      epochs: this.epochs,
      open: (partition, start) => relay.open(partition, start),
    })
    this.views = new KafkaViews(context, (names) => this.#refresh(names))
    this.#orphans = new OrphanLogs(ports.logger, this.#table, () => shared.messaging.store.logs(), partitions)
    this.#strays = new StrayPublishes(ports.logger, this, shared.messaging.router)
    this.#sweeps = new PeriodicTask(ports.clock, SWEEP_PAUSE_MS, async () => {
      await this.#orphans.sweep()
      await this.homes.sweep().catch(ignoreFailure)
    })
    this.changes = new TopicChanges(ports, config, this.#table, {
      compatibility: context.compatibility,
      quota: shared.quota,
      isView: (name) => this.views.topicOf(name) !== undefined,
      isExternal: (name) => this.isExternal(name),
      unsharedFeatureOf: (name) => unsharedFeatureOf(this.#resolver.resolve(name).deciderOf('archive')),
      sharedLayoutOf: (name, replicas) => partitions.shared.layoutOf(name, replicas),
      effectsOf: (name, before, after) => this.effectsOf(name, before, after),
      ignoredConfigsOf: (name, entry) => this.effects.ignoredOf({ ...entry, name }),
      removed: () => void this.#orphans.sweep(),
    })
    this.#resolver = TopicResolver.ofConfig(config())
  }

  async start(): Promise<void> {
    await this.epochs.load()
    await this.#table.watch((changed) => this.#refresh(changed))
    await this.homes.start()
    await this.views.start()
    this.#context.partitions.setRetentionLookup(({ topicId }) => this.#retentionOf(topicId))
    this.#sweeps.start()
  }

  async stop(): Promise<void> {
    this.#sweeps.stop()
    this.views.stop()
    await Promise.all([this.homes.stop(), this.#orphans.stop()])
  }

  /** See `TopicTable.isComplete`. */
  get isComplete(): boolean {
    return this.#table.isComplete
  }

  reload(): void {
    this.#refresh([...this.#byName.keys()])
  }

  setResolver(resolver: TopicResolver): void {
    this.#resolver = resolver
    this.#retentions.clear()
    this.views.setResolver(resolver)
  }

  /** Refuses run-time settings that would make a compacted topic external, or a shared or memory one external or archived. */
  conflictWith(table: TopicRow, policy: TopicPolicy): string | undefined {
    const feature = unsharedFeatureOf(table)
    if (feature === undefined) return undefined
    const isAffected = (topic: KafkaTopic): boolean =>
      unsupportedIn(topic, feature) !== undefined || (topic.rules.isCompacted && table.storage === 'external')
    const topic = this.all().find((one) => isAffected(one) && policy.resolve(one.name).deciderOf('archive') === table)
    if (topic === undefined) return undefined
    const reason = unsupportedIn(topic, feature)
    if (reason !== undefined) return `the filter matches the Kafka topic '${topic.name}', and ${reason}`
    return `the filter matches the compacted Kafka topic '${topic.name}', and ${EXTERNAL_NOT_COMPACTED}`
  }

  /** A configuration file can have such conflicts, because it is read without knowing the topics. */
  warnings(): readonly string[] {
    const warningOf = (effect: string, reason: string, isAffected: (topic: KnownTopic) => boolean): readonly string[] => {
      const problem = summarize(this.all().flatMap((topic) => (isAffected(topic) ? `the Kafka topic '${topic.name}' ${effect}` : [])))
      return problem === undefined ? [] : [`${problem}: ${reason}`]
    }
    const isGivenMemory = ({ name, filter, isInMemory }: KnownTopic): boolean =>
      filter === undefined && !isInMemory && this.#resolver.resolve(name).own('storage') === 'memory'
    const general = [
      ...this.#warnings,
      ...this.#unmetGuarantees(),
      ...warningOf('has fewer replicas or copies than configured', FIXED_REDUNDANCY, (topic) => this.#lacksRedundancy(topic)),
      ...(this.#resolver.rows.some(({ storage }) => storage === 'memory')
        ? warningOf('is stored on disk', NOT_BY_FILTER, isGivenMemory)
        : []),
    ]
    if (!this.#resolver.rows.some((table) => unsharedFeatureOf(table) !== undefined)) return general
    const featureOf = ({ name }: KafkaTopic): string | undefined => unsharedFeatureOf(this.#resolver.resolve(name).deciderOf('archive'))
    const lacks = (feature: string) => (topic: KafkaTopic) => topic.shared !== undefined && featureOf(topic) === feature
    return [
      ...general,
      ...warningOf('accepts no messages', EXTERNAL_NOT_COMPACTED, ({ name, rules }) => rules.isCompacted && this.isExternal(name)),
      ...warningOf('accepts no messages', notForShared('external storage'), lacks('external storage')),
      ...warningOf('is not archived', notForShared('archives'), lacks('archives')),
      ...warningOf('is not archived', notInMemory('archives'), (topic) => topic.isInMemory === true && featureOf(topic) !== undefined),
    ]
  }

  /** A stored topic with the internal one's name keeps it. */
  byName(name: string): KnownTopic | undefined {
    return this.#byName.get(name) ?? (name === INTERNAL.name ? INTERNAL : undefined)
  }

  byId(id: string): KnownTopic | undefined {
    return this.#byId.get(id) ?? (id === INTERNAL.id ? INTERNAL : undefined)
  }

  all(): readonly KnownTopic[] {
    this.#sorted ??= [...this.#byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
    return this.#sorted
  }

  /** Also finds a hidden topic, but no view. */
  stored(name: string): KnownTopic | undefined {
    const entry = this.#table.entries.get(name)
    return entry && knownTopicOf(name, entry, this.#context.config())
  }

  /** What clients get when they ask for all topics. As in Kafka, that includes the internal one. */
  listed(): readonly KnownTopic[] {
    return this.#byName.has(INTERNAL.name) ? this.all() : [...this.all(), INTERNAL]
  }

  /** All topics but the views. */
  partitioned(): readonly PartitionedTopic[] {
    return this.all().flatMap((topic) => (topic.filter === undefined ? partitionedTopicOf(topic, this.#context.config()) : []))
  }

  withHolds(): readonly ConfiguredTopic[] {
    return [...this.#held.values()]
  }

  get effects(): ConfigEffects {
    const { config, roster } = this.#context
    return new ConfigEffects(config(), this.#resolver, roster?.members('engine').length || 1)
  }

  /** `before` is undefined for a new topic. */
  effectsOf(name: string, before: TopicEntry | KnownTopic | undefined, after: TopicEntry): readonly ConfigEffect[] {
    return this.effects.ofChange(before && { ...before, name }, { ...after, name })
  }

  /** The defaults that a topic has in place of the broker's: `retention.ms`, if a `max_age` stands in for it. */
  defaultsOf(topic: ConfiguredTopic & { readonly filter?: string | undefined }): TopicOverrides {
    if (topic.filter !== undefined) return {}
    const partitions = { ...partitionedTopicOf(topic, this.#context.config()), retentionMs: undefined, held: undefined }
    const { value, source } = this.#resolver.localAge(topic.name, partitions)
    return source.kind === 'default' ? {} : { 'retention.ms': String(Number.isFinite(value) ? value : -1) }
  }

  async upToDate(): Promise<void> {
    await Promise.all([this.#table.upToDate(), this.views.upToDate()])
  }

  watch(changed: (removed: readonly KafkaTopic[]) => void): void {
    this.#watchers.push(changed)
  }

  logOf(topic: KafkaTopic, partition: number): LogId | undefined {
    if (topic.shared !== undefined) {
      const logs = this.#sharedLogs.get(topic) ?? []
      const at = partition % topic.shared.logs
      if (logs.length === 0) this.#sharedLogs.set(topic, logs)
      logs[at] ??= this.#context.partitions.shared.find(topic.shared, partitionOf(topic, partition))
      return logs[at]
    }
    if (topic.isInMemory) return this.homes.logOf(topic, partition)
    if (topic.filter === undefined) return this.#context.partitions.find(partitionOf(topic, partition))
    return this.views.logOf(topic, partition)
  }

  createLog(topic: KafkaTopic, partition: number): Promise<LogId> {
    if (topic.shared !== undefined) return this.#context.partitions.shared.create(topic.shared, partitionOf(topic, partition))
    if (topic.isInMemory) return this.#claim(topic, partition)
    return this.#context.partitions.create(partitionOf(topic, partition), this.#table.entries.get(topic.name)?.replicas)
  }

  async #claim(topic: KafkaTopic, partition: number): Promise<LogId> {
    await this.homes.claim(topic, [partition])
    const log = this.homes.logOf(topic, partition)
    if (log === undefined)
      throw new PlatformError(ERROR_CODES.notLeader, `this node is not the home of partition ${partition} of '${topic.name}'`)
    return log
  }

  /** About how many bytes a partition takes on this node. A view takes none of its own. */
  bytesOf(topic: KafkaTopic, partition: number): number {
    const log = topic.filter === undefined ? this.logOf(topic, partition) : undefined
    const { partitions } = this.#context
    if (log === undefined) return 0
    return topic.shared === undefined ? partitions.bytesOf(log) : partitions.shared.offsetsOf(log, partitionOf(topic, partition)).bytes
  }

  /** Whether the topic's [[topic]] table has `storage = "external"`. */
  isExternal(name: string): boolean {
    return this.#resolver.resolve(name).externalArchive !== undefined
  }

  #unmetGuarantees(): readonly string[] {
    const { effects } = this
    const problems = this.all()
      .filter(({ settings }) => Object.keys(settings).some((name) => GUARANTEES.has(name)))
      .flatMap((topic) =>
        [...effects.ignoredOf(topic)].flatMap(([name, text]) => (GUARANTEES.has(name) ? `Kafka topic '${topic.name}': ${text}` : [])),
      )
    const summary = summarize(problems)
    return summary === undefined ? [] : [summary]
  }

  /** Whether a shared topic would get more replicas or copies if it were created now. */
  #lacksRedundancy({ name, replicas, shared }: KnownTopic): boolean {
    const { partitions, liveness } = this.#context
    if (shared === undefined || liveness === undefined) return false
    const [actual, wanted] = [shared, partitions.shared.layoutOf(name, replicas)].map(({ set }) => parseStripeSetKey(set))
    if (actual === undefined || wanted === undefined) return false
    return actual.replicas < wanted.replicas || (actual.copies === 1 && wanted.copies === undefined)
  }

  #retentionOf(id: string): PartitionRetentionPolicy | undefined {
    const topic = this.#byId.get(id)
    if (topic === undefined) return undefined
    const policy = this.#retentions.get(id) ?? retentionOf(topic, this.#context.config(), this.#resolver)
    this.#retentions.set(id, policy)
    return policy
  }

  #refresh(names: Iterable<string>): void {
    const removed: KnownTopic[] = []
    let hasChanged = false
    for (const name of names) {
      const before = this.#byName.get(name)
      const topic = this.#topicOf(name)
      hasChanged ||= before?.id !== topic?.id || before?.partitionCount !== topic?.partitionCount
      if (before !== undefined && before.id !== topic?.id) {
        removed.push(before)
        this.#byId.delete(before.id)
        this.#byName.delete(name)
      }
      if (topic?.held === undefined) this.#held.delete(name)
      else this.#held.set(name, topic)
      if (topic === undefined) continue
      this.#byName.set(name, topic)
      this.#byId.set(topic.id, topic)
      if (before === undefined) this.#strays.onCreated(name)
    }
    this.#sorted = undefined
    this.#retentions.clear()
    this.#warn()
    if (removed.some(({ shared }) => shared !== undefined)) void this.#orphans.sweep()
    if (removed.some(({ isInMemory }) => isInMemory)) this.homes.closeLost()
    if (hasChanged) for (const watcher of this.#watchers) watcher(removed)
  }

  /** A topic with messages of its own is never hidden by a view. */
  #topicOf(name: string): KnownTopic | undefined {
    const config = this.#context.config()
    const entry = this.#table.entries.get(name)
    if (entry !== undefined) return entry.unfinished === 'hidden' ? undefined : knownTopicOf(name, entry, config)
    const view = this.views.topicOf(name)
    const settings = { 'message.timestamp.type': 'LogAppendTime' }
    return view && { ...view, name, settings, rules: produceRulesOf(settings, config) }
  }

  #warn(): void {
    const warnings = this.views
      .names()
      .flatMap((name) =>
        this.#table.entries.has(name)
          ? [`the Kafka view '${name}' has no effect: there is a topic of that name; delete the topic or rename the view`]
          : this.views.omissionsOf(name),
      )
    for (const problem of warnings) {
      if (!this.#warnings.includes(problem)) this.#context.ports.logger.log('warn', 'a view does not show all that it names', { problem })
    }
    this.#warnings = warnings
  }
}

export function knownTopicOf(name: string, entry: TopicEntry, config: Config): KnownTopic {
  const { id, partitionCount, shared, replicas, factorRevision, settings, held, unfinished, mirror } = entry
  const rules = produceRulesOf(settings, config)
  const topic = { name, id, partitionCount, filter: undefined, shared, replicas, factorRevision, settings, held, unfinished, mirror, rules }
  return isInMemory(settings) ? { ...topic, isInMemory: true } : topic
}

function unsharedFeatureOf(table: TopicRow | undefined): string | undefined {
  if (table?.storage === 'external') return 'external storage'
  return table?.archive === undefined ? undefined : 'archives'
}
