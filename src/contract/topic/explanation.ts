// SPDX-License-Identifier: Apache-2.0
// What applies to one topic, and why. It asks the resolver the same questions as retention does, so the two cannot disagree.

import { snakeCase } from '#base/config/schema'
import { STRIPE_REPLICAS } from '../client/stripe-set.ts'
import type { TenantSettings } from '../client/tenant-directory.ts'
import { SIZE_LIMITS } from './lifetime.ts'
import { describeSource, formatLimit, higher, type Limit, type SettingKey, type Unit } from './limit.ts'
import { formatOrderBy, orderKeyOf } from './order-key.ts'
import { canArchive, type LogKind, type PartitionedTopic, type ResolvedTopic, retentionLimitOf } from './topic-policy.ts'
import type { TopicResolver } from './topic-resolver.ts'

/**
 * 'messages' are gone for good, as are 'consumed-messages', which no durable reader is owed; 'local-copies' stay in the archive;
 * 'deliveries' stay stored, and a reader skips them. A limit that removes 'nothing' refuses new messages.
 */
export const REMOVALS = ['messages', 'local-copies', 'deliveries', 'consumed-messages', 'nothing'] as const

const VIEW_REGIONS_MAX = 50

export interface ExplainedSetting {
  readonly name: string
  readonly value: string
  readonly source: string
}

export interface ExplainedLimit extends ExplainedSetting {
  readonly removes: (typeof REMOVALS)[number]
  /** In ms, bytes or messages. Undefined if unlimited, or not a number. */
  readonly amount?: number | undefined
  readonly heldBy?: string | undefined
}

export interface Explanation {
  readonly settings: readonly ExplainedSetting[]
  readonly limits: readonly ExplainedLimit[]
}

/** What the resolver cannot know. */
export interface TopicFacts {
  /** Set for a Kafka topic. */
  readonly partitions: PartitionedTopic | undefined
  readonly isCluster: boolean
  readonly hasOneStripe?: boolean
  /** Undefined for `default`. */
  readonly tenant?: Pick<TenantSettings, 'archives' | 'archivedBytes'> | undefined
  /** A connector, a view or a binding reads the topic from its log, so every message is stored on disk. */
  readonly isForcedDurable: boolean
}

export function explainTopic(resolver: TopicResolver, topic: string, facts: TopicFacts): Explanation {
  return {
    settings: settingsOf(resolver, topic, facts),
    limits: [
      ...storageLimits(resolver, topic, facts),
      ...quotaLimits(resolver),
      ...archiveLimits(resolver, topic, facts),
      ...deliveryLimits(resolver, topic),
    ],
  }
}

/** What applies to the topics under a view's filter, and the limits in which some of them differ. */
export function explainView(resolver: TopicResolver, filter: string, facts: TopicFacts): Explanation {
  const explain = (region: string): Explanation => explainTopic(resolver, region, { ...facts, isForcedDurable: true })
  const { settings, limits } = explain(filter)
  const regions = (resolver.regionsWithin([filter]) ?? []).filter((region) => region !== filter).slice(-VIEW_REGIONS_MAX)
  const exceptions = regions.toReversed().flatMap((region) =>
    explain(region)
      .limits.filter((own) => !limits.some(({ name, value }) => name === own.name && value === own.value))
      .map((own) => ({ ...own, name: `${own.name} under '${region}'` })),
  )
  return { settings: [{ name: 'filter', value: filter, source: 'the view' }, ...settings], limits: [...limits, ...exceptions] }
}

function settingsOf(
  resolver: TopicResolver,
  topic: string,
  { partitions, isCluster, hasOneStripe = false, isForcedDurable }: TopicFacts,
): readonly ExplainedSetting[] {
  const settings = resolver.resolve(topic)
  const line = (key: SettingKey, value: unknown, source?: string | false): ExplainedSetting => ({
    name: snakeCase(key),
    value: String(value ?? 'none'),
    source: source || describeSource(settings.sourceOf(key)),
  })
  const stored = (key: 'storage' | 'offline' | 'storeQos0', unstored: unknown, forced: unknown): ExplainedSetting =>
    isForcedDurable && settings.value(key) === unstored ? line(key, forced, "a reader of the topic's log") : line(key, settings.value(key))
  const kafka = 'the Kafka topic'
  const isInMemory = partitions?.isInMemory === true
  const isExternal = settings.externalArchive !== undefined && !isInMemory
  const placement =
    partitions === undefined
      ? [stored('storage', 'memory', 'segment'), line('model', settings.value('model'))]
      : [
          isExternal ? line('storage', 'external') : line('storage', isInMemory ? 'memory' : 'partitions', kafka),
          line('model', partitions.isShared ? 'shared' : 'independent', kafka),
        ]
  const archive = resolver.archiveOf(topic)
  const isUnarchivable = archive !== undefined && partitions !== undefined && !canArchive(partitions)
  const { replicas, copies = Math.max(replicas, STRIPE_REPLICAS) } = settings.redundancy(partitions?.replicas)
  const schema = topic.startsWith('$') ? undefined : settings.own('schema')
  const unread = resolver.unread(topic)
  return [
    ...placement,
    isUnarchivable
      ? line('archive', undefined, 'compacted, shared and memory Kafka topics are not archived')
      : line('archive', archive, archive !== settings.own('archive') && 'a held change'),
    ...(isCluster
      ? [
          line('replicas', replicas, partitions?.replicas !== undefined && kafka),
          isInMemory ? line('copies', 1, kafka) : line('copies', copies),
        ]
      : [line('replicas', 1, 'a standalone node'), line('copies', 1, 'a standalone node')]),
    isInMemory
      ? line('unread', 'delete', kafka)
      : line('unread', unread.value > 0 ? 'keep' : 'delete', unread.heldBy !== undefined && 'a held change'),
    line('schema', schema, schema !== settings.own('schema') && 'system topics are not validated'),
    ...(schema === undefined ? [] : [line('onInvalid', settings.own('onInvalid') ?? 'reject')]),
    ...(partitions ? [] : [stored('offline', false, true), stored('storeQos0', false, true), line('maxQos', settings.own('maxQos') ?? 2)]),
    { name: 'order', ...(partitions ? { value: 'per partition', source: kafka } : orderOf(settings, topic, hasOneStripe)) },
  ]
}

function orderOf(settings: ResolvedTopic, topic: string, hasOneStripe: boolean): Omit<ExplainedSetting, 'name'> {
  const orderBy = settings.policy.orderOf(topic, settings)
  const isSet = settings.own('orderBy') !== undefined
  if (orderBy !== undefined) {
    const value = `across topics with ${formatOrderBy(orderBy)}${orderBy.length === 0 ? '' : ` and the key '${orderKeyOf(topic, orderBy)}'`}`
    return { value, source: isSet ? describeSource(settings.sourceOf('orderBy')) : 'the default for Sparkplug' }
  }
  if (settings.value('model') === 'independent') return { value: 'per topic', source: describeSource(settings.sourceOf('model')) }
  if (hasOneStripe) return { value: 'across topics with the same storage settings', source: 'one stripe' }
  return { value: 'per topic', source: 'several stripes, and no order_by' }
}

const explained = (name: string, removes: ExplainedLimit['removes'], unit: Unit, { value, source, heldBy }: Limit): ExplainedLimit => ({
  name,
  value: formatLimit(value, unit),
  source: describeSource(source),
  removes,
  amount: Number.isFinite(value) ? value : undefined,
  heldBy,
})

const ifLimited = (name: string, removes: ExplainedLimit['removes'], unit: Unit, limit: Limit | undefined): readonly ExplainedLimit[] =>
  limit !== undefined && (Number.isFinite(limit.value) || limit.heldBy !== undefined) ? [explained(name, removes, unit, limit)] : []

/** A limit that unread messages outlive if theirs is higher. Theirs is listed too if it is finite, or only held. */
const sparing = (name: string, unit: Unit, limit: Limit, ofUnread: Limit): readonly ExplainedLimit[] =>
  ofUnread.value > limit.value
    ? [explained(name, 'consumed-messages', unit, limit), ...ifLimited(`${name} for unread messages`, 'messages', unit, ofUnread)]
    : [explained(name, 'messages', unit, limit)]

function storageLimits(resolver: TopicResolver, topic: string, { partitions, isForcedDurable }: TopicFacts): readonly ExplainedLimit[] {
  const settings = resolver.resolve(topic)
  const log: LogKind = partitions ?? settings.value('model')
  const always = (name: string, value: string, source: string): ExplainedLimit => ({ name, value, source, removes: 'messages' })
  const compaction = partitions?.isCompacted ? [always('compaction', 'a newer value of the key', 'cleanup.policy of the Kafka topic')] : []
  const unlimited = always('age', 'unlimited', 'cleanup.policy of the Kafka topic')
  const eviction = partitions?.isInMemory
    ? [always('memory', "a restart of the partition's broker, or newer messages", 'engine.memory_bytes')]
    : []
  if (partitions?.held?.hasPolicy) return [{ ...unlimited, heldBy: partitions.held.id }, ...eviction]
  if (partitions?.expires === false) return [unlimited, ...compaction, ...eviction]
  const isArchived = canArchive(log) && resolver.archiveOf(topic) !== undefined
  const isExternal = isArchived && settings.externalArchive !== undefined
  const isInMemory = !partitions && !isForcedDurable && (settings.value('storage') === 'memory' || !settings.value('offline'))
  const local = isArchived && !isExternal ? 'local-copies' : 'messages'
  const age = resolver.age(topic, log)
  const limits = [...sparing('age', 'ms', age, resolver.unreadAge(topic, log)), ...compaction, ...eviction]
  if (isInMemory) limits.push(always('memory', 'a restart, or newer messages; the other limits apply only on disk', 'engine.memory_bytes'))
  if (local === 'local-copies') {
    limits.push(...ifLimited('keep_local', local, 'ms', settings.ownLimit('keepLocal')))
    limits.push(explained('local age', local, 'ms', log === 'shared' ? resolver.sharedLimit('maxAge') : resolver.localAge(topic, log)))
  }
  if (partitions !== undefined) {
    const size: Limit = { value: partitions.retentionBytes, source: { kind: 'kafka', key: 'retention.bytes' } }
    if (local === 'messages' && age.source.kind !== 'kafka')
      limits.push(...ifLimited('retention.ms', local, 'ms', retentionLimitOf(partitions)))
    limits.push(...ifLimited(SIZE_LIMITS.partition, local, 'bytes', size))
  } else if (!isExternal) {
    limits.push(...sizeLimits(resolver, topic, local))
  }
  const keepsUnread = resolver.keepsUnread(topic) && local === 'messages'
  const isPurged = !partitions || (!keepsUnread && canArchive(partitions) && limits.some(({ amount }) => amount !== undefined))
  const removes = keepsUnread ? 'consumed-messages' : local
  if (isPurged && !isExternal) limits.push({ name: 'free disk space', value: 'low', source: 'limits.disk_free_min', removes })
  return [...limits, ...earlierLimits(resolver, topic, log, age)]
}

function sizeLimits(resolver: TopicResolver, topic: string, removes: ExplainedLimit['removes']): readonly ExplainedLimit[] {
  const model = resolver.resolve(topic).value('model')
  const size = resolver.localSize(topic, model)
  const joint = resolver.sharedLimit('maxBytes')
  if (removes !== 'messages')
    return model === 'independent'
      ? [explained(SIZE_LIMITS.topic, removes, 'bytes', size)]
      : [...ifLimited(SIZE_LIMITS.topic, removes, 'bytes', size), explained(SIZE_LIMITS.shared, removes, 'bytes', joint)]
  if (model === 'independent') return sparing(SIZE_LIMITS.topic, 'bytes', size, resolver.unreadSize(topic, model))
  const name = resolver.isLongLived(topic) ? SIZE_LIMITS.kept : SIZE_LIMITS.shared
  const unread = resolver.unread(topic)
  return [...ifLimited(SIZE_LIMITS.topic, removes, 'bytes', size), ...sparing(name, 'bytes', joint, higher(joint, unread))]
}

function quotaLimits({ policy }: TopicResolver): readonly ExplainedLimit[] {
  const { quota } = policy.inputs
  const removes = quota?.mode === 'drop-oldest' ? 'messages' : 'nothing'
  return ifLimited(SIZE_LIMITS.tenant, removes, 'bytes', quota && { value: quota.bytes, source: { kind: 'quota' } })
}

/** What stops a tenant's writes to the topic's archive. */
function archiveLimits(resolver: TopicResolver, topic: string, { tenant, partitions }: TopicFacts): readonly ExplainedLimit[] {
  const archive = resolver.archiveOf(topic)
  if (tenant === undefined || archive === undefined || (partitions !== undefined && !canArchive(partitions))) return []
  const { archives = [], archivedBytes } = tenant
  const limit = (amount: number, value: string, key: string): readonly ExplainedLimit[] => [
    { name: 'archived size of the tenant', value, source: `${key} of the tenant`, removes: 'nothing', amount },
  ]
  if (!archives.includes(archive)) return limit(0, `no more: '${archive}' is not granted`, 'archives')
  return archivedBytes === undefined ? [] : limit(archivedBytes, formatLimit(archivedBytes, 'bytes'), 'archived_bytes')
}

/** Messages stay where they were stored, so those from before a change of archive can have another age. */
function earlierLimits(resolver: TopicResolver, topic: string, log: LogKind, age: Limit): readonly ExplainedLimit[] {
  const archives = resolver.resolve(topic).own('archive') === undefined && canArchive(log) ? resolver.policy.inputs.archives : []
  return archives
    .map(({ name }) => explained(`age, if archived earlier in '${name}'`, 'messages', 'ms', resolver.archivedAge(topic, name)))
    .filter(({ amount = Number.POSITIVE_INFINITY }) => amount !== age.value)
}

const deliveryLimits = (resolver: TopicResolver, topic: string): readonly ExplainedLimit[] => [
  ...ifLimited('message expiry', 'deliveries', 'ms', resolver.deliveryLimit(topic, 'messageExpiry')),
  ...ifLimited('offline age', 'deliveries', 'ms', resolver.policy.unmatched.defaultLimit('offlineAge')),
  ...ifLimited('offline messages of the topic', 'deliveries', 'messages', resolver.deliveryLimit(topic, 'maxMessages')),
  ...ifLimited('offline messages of a session', 'deliveries', 'messages', resolver.policy.unmatched.defaultLimit('offlineMessages')),
]
