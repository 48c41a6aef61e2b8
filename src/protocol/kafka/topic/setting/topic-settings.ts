// SPDX-License-Identifier: Apache-2.0
// Kafka's topic configs. All are validated and stored for tool compatibility; only those with an `effect` change behaviour.

import type { Feature } from '#base/compatibility/table'
import type { Config } from '#base/config/schema'
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import { zeroIfNone } from '#contract/topic/limit'
import type { PartitionedTopic } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { excerpt, Refusal } from '../refusal.ts'
import type { ProduceRules, Unfinished } from '../topic.ts'
import { flag, int, itemsOf, LONG_MAX, listLike, long, oneOf, ratio, SETTING_TYPE, type SettingType, textLike } from './setting-type.ts'

/** A topic's overrides, by config name. */
export type TopicOverrides = Readonly<Record<string, string>>

export interface TopicSetting {
  readonly type: SettingType
  readonly defaultValue: (config: Config) => string
  /** The broker config that supplies the default. */
  readonly brokerName: string | undefined
  /** Undefined for one that is only kept and shown. */
  readonly effect: string | undefined
}

export interface SettingChange {
  readonly name: string
  /** 'append' and 'subtract' are for lists. */
  readonly operation: 'set' | 'delete' | 'append' | 'subtract'
  readonly value: string | null
}

/** Limit on a topic's overrides as JSON. Only throttled replica lists can be long. */
export const SETTINGS_LENGTH_MAX = 8192

export const MODEL = 'robustmq.model'
export const STORAGE = 'robustmq.storage'
/** The configs that say how a topic's partitions are stored, which are fixed at its creation. */
export const FIXED_SETTINGS: readonly string[] = [MODEL, STORAGE]

export const isInMemory = (settings: TopicOverrides): boolean => settings[STORAGE] === 'memory'

const DAY_MS = 86_400_000
/** Kafka's default, the size of the largest Java array. */
const RECORD_BYTES_MAX = 2 ** 31 - 9
const REPLICAS = listLike(/^\d+:\d+$/, 'a list of partition:broker, or *')
const REPLICA_LIST: SettingType = { ...REPLICAS, read: (text) => (text === '*' ? text : REPLICAS.read(text)) }
const GZIP_LEVEL: SettingType = { ...int(), expected: '-1, or 1 to 9', read: (text) => int(-1n, -1n).read(text) ?? int(1n, 9n).read(text) }

function setting(
  type: SettingType,
  defaultValue: string | number | bigint | boolean | ((config: Config) => number),
  brokerName?: string,
  effect?: string,
): TopicSetting {
  return {
    type,
    defaultValue: (config) => String(typeof defaultValue === 'function' ? defaultValue(config) : defaultValue),
    brokerName,
    effect,
  }
}

const timestampBound = (name: string, effect: string): TopicSetting =>
  setting(long(0n), LONG_MAX, `log.message.timestamp.${name}.max.ms`, effect)

const EFFECTIVE = {
  'cleanup.policy': setting(
    listLike(/^(compact|delete)$/, 'compact, delete or both'),
    'delete',
    'log.cleanup.policy',
    '"delete": messages expire by retention.ms and retention.bytes. "compact": the latest message of each key stays.',
  ),
  'delete.retention.ms': setting(long(0n), DAY_MS, 'log.cleaner.delete.retention.ms', 'How long a compacted topic keeps a tombstone.'),
  'max.compaction.lag.ms': setting(
    long(1n),
    LONG_MAX,
    'log.cleaner.max.compaction.lag.ms',
    'A partition is compacted when a new message is this old, however little is new.',
  ),
  'max.decompressed.message.bytes': setting(
    int(1n, BigInt(RECORD_BYTES_MAX)),
    RECORD_BYTES_MAX,
    'max.decompressed.message.bytes',
    'Largest message of a compressed batch, after decompression.',
  ),
  'max.message.bytes': setting(
    int(0n),
    ({ kafka }) => kafka.batchBytesMax,
    'message.max.bytes',
    'Largest batch of messages, as its producer has compressed it.',
  ),
  'message.timestamp.after.max.ms': timestampBound('after', 'How far in the future a timestamp may be.'),
  'message.timestamp.before.max.ms': timestampBound('before', 'How far in the past a timestamp may be.'),
  'message.timestamp.difference.max.ms': timestampBound('difference', 'The default of both timestamp bounds.'),
  'message.timestamp.type': setting(
    oneOf('CreateTime', 'LogAppendTime'),
    'CreateTime',
    'log.message.timestamp.type',
    'Whether messages have the time that their producer gave, or that at which they were stored.',
  ),
  'min.cleanable.dirty.ratio': setting(
    ratio,
    0.5,
    'log.cleaner.min.cleanable.ratio',
    'A partition is compacted when this part of its bytes is new.',
  ),
  'min.compaction.lag.ms': setting(long(0n), 0, 'log.cleaner.min.compaction.lag.ms', 'Younger messages are not compacted.'),
  'min.insync.replicas': setting(int(1n), 1, 'min.insync.replicas', 'At most a quorum of the replicas, which every write waits for.'),
  'retention.bytes': setting(long(), -1, 'log.retention.bytes', 'Bytes that each partition keeps at least; -1 for no limit.'),
  'retention.ms': setting(
    long(-1n),
    ({ engine }) => engine.retention.maxAge,
    'log.retention.ms',
    'How long messages are kept after their arrival, whatever their timestamps; -1 for no limit.',
  ),
  [MODEL]: setting(
    oneOf('independent', 'shared'),
    'independent',
    undefined,
    '"independent": each partition has a log. "shared": the partitions share logs with those of other topics. Fixed at creation.',
  ),
  [STORAGE]: setting(
    oneOf('disk', 'memory'),
    'disk',
    undefined,
    '"memory": each partition is only in the memory of one broker, and loses its messages when that stops. Fixed at creation.',
  ),
  'segment.bytes': setting(
    int(14n),
    2 ** 30,
    'log.segment.bytes',
    'The newest messages are not compacted until they take this many bytes.',
  ),
  'segment.ms': setting(long(1n), 7 * DAY_MS, 'log.roll.ms', 'The newest messages are not compacted until the first of them is this old.'),
}

const STORED_ONLY = {
  'compression.gzip.level': setting(GZIP_LEVEL, -1, 'compression.gzip.level'),
  'compression.lz4.level': setting(int(1n, 17n), 9, 'compression.lz4.level'),
  'compression.type': setting(oneOf('uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'), 'producer', 'compression.type'),
  'compression.zstd.level': setting(int(-131_072n, 22n), 3, 'compression.zstd.level'),
  'errors.deadletterqueue.group.enable': setting(flag, false),
  'file.delete.delay.ms': setting(long(0n), 60_000, 'log.segment.delete.delay.ms'),
  'flush.messages': setting(long(1n), LONG_MAX, 'log.flush.interval.messages'),
  'flush.ms': setting(long(0n), LONG_MAX, 'log.flush.interval.ms'),
  'follower.replication.throttled.replicas': setting(REPLICA_LIST, ''),
  'index.interval.bytes': setting(int(0n), 4096, 'log.index.interval.bytes'),
  'leader.replication.throttled.replicas': setting(REPLICA_LIST, ''),
  'local.retention.bytes': setting(long(-2n), -2, 'log.local.retention.bytes'),
  'local.retention.ms': setting(long(-2n), -2, 'log.local.retention.ms'),
  'message.downconversion.enable': setting(flag, true, 'log.message.downconversion.enable'),
  'message.format.version': setting(textLike(/^\d+(\.\d+){1,3}(-IV\d+)?$/, 'a version of Kafka'), '3.0-IV1', 'log.message.format.version'),
  preallocate: setting(flag, false, 'log.preallocate'),
  'remote.copy.lag.bytes': setting(long(-1n), -1, 'log.remote.copy.lag.bytes'),
  'remote.copy.lag.ms': setting(long(-1n), 0, 'log.remote.copy.lag.ms'),
  'remote.log.copy.disable': setting(flag, false),
  'remote.log.delete.on.disable': setting(flag, false),
  'remote.storage.enable': setting(flag, false),
  'segment.index.bytes': setting(int(4n), 10 * 2 ** 20, 'log.index.size.max.bytes'),
  'segment.jitter.ms': setting(long(0n), 0, 'log.roll.jitter.ms'),
  'unclean.leader.election.enable': setting(flag, false, 'unclean.leader.election.enable'),
}

const ALL = { ...EFFECTIVE, ...STORED_ONLY }

/** Sorted by name. */
export const TOPIC_SETTINGS: ReadonlyMap<string, TopicSetting> = new Map(Object.entries(ALL).sort(([a], [b]) => (a < b ? -1 : 1)))

/** The configs that need a feature, because an earlier release would neither apply nor delete them. */
export const CONFIG_FEATURES: ReadonlyMap<string, Feature> = new Map<keyof typeof ALL, Feature>([
  ['errors.deadletterqueue.group.enable', 'kafka44TopicConfigs'],
  ['max.decompressed.message.bytes', 'kafka44TopicConfigs'],
  ['remote.copy.lag.bytes', 'kafka44TopicConfigs'],
  ['remote.copy.lag.ms', 'kafka44TopicConfigs'],
  [STORAGE, 'memoryPartitions'],
])

/** Applies all of `changes` or none. */
export function changeSettings(overrides: TopicOverrides, changes: readonly SettingChange[], config: Config): TopicOverrides | Refusal {
  const changed = new Map(Object.entries(overrides))
  const named = new Set<string>()
  for (const change of changes) {
    const { name } = change
    const known = TOPIC_SETTINGS.get(name)
    if (known === undefined && change.operation === 'delete') continue
    if (known === undefined) return invalid(`Unknown topic config name: ${excerpt(name)}`)
    if (named.has(name)) return new Refusal(KAFKA_ERROR.invalidRequest, `The setting ${name} is named more than once.`)
    named.add(name)
    const value =
      change.operation === 'delete' ? undefined : valueAfter(change, known.type, changed.get(name) ?? known.defaultValue(config))
    if (value instanceof Refusal) return value
    if (value === undefined) changed.delete(name)
    else changed.set(name, value)
  }
  const settings = Object.fromEntries(changed)
  if (JSON.stringify(settings).length > SETTINGS_LENGTH_MAX) return invalid(`The settings have more than ${SETTINGS_LENGTH_MAX} bytes.`)
  const lagOf = (name: keyof typeof ALL): bigint => BigInt(effectiveValue(settings, name, config))
  if (lagOf('min.compaction.lag.ms') > lagOf('max.compaction.lag.ms')) {
    return invalid('min.compaction.lag.ms is above max.compaction.lag.ms.')
  }
  return settings
}

export function produceRulesOf(overrides: TopicOverrides, config: Config): ProduceRules {
  const hasAppendTime = effectiveValue(overrides, 'message.timestamp.type', config) === 'LogAppendTime'
  const boundOf = (side: string): number =>
    Number(overrides[`message.timestamp.${side}.max.ms`] ?? effectiveValue(overrides, 'message.timestamp.difference.max.ms', config))
  const timestampBounds = { beforeMs: boundOf('before'), afterMs: boundOf('after') }
  const isBounded = !hasAppendTime && Object.values(timestampBounds).some(Number.isSafeInteger)
  const retentionMs = hasPolicy(overrides, 'delete', config) ? retentionMsOf(overrides) : undefined
  const decompressedBytesMax = Number(effectiveValue(overrides, 'max.decompressed.message.bytes', config))
  return {
    ...(isBounded && { timestampBounds }),
    ...(decompressedBytesMax < RECORD_BYTES_MAX && { decompressedBytesMax }),
    ...(retentionMs !== undefined && { retentionMs }),
    ...(!config.kafka.validateCompressed && { trustsCompressed: true }),
    batchBytesMax: Number(effectiveValue(overrides, 'max.message.bytes', config)),
    isCompacted: hasPolicy(overrides, 'compact', config),
    hasAppendTime,
  }
}

/** Overrides that were removed, and that still apply wherever they keep more than their defaults. */
export interface ConfigHold {
  readonly settings: TopicOverrides
  readonly changedMs: number
  /** See `NO_DEADLINE_MS`. */
  readonly untilMs: number
}

export interface ConfiguredTopic {
  readonly name: string
  readonly settings: TopicOverrides
  readonly held?: ConfigHold | undefined
  readonly shared?: unknown
  readonly replicas?: number | undefined
  readonly factorRevision?: number | undefined
  readonly unfinished?: Unfinished | undefined
}

export const COMPACTION_DELAYS = ['min.compaction.lag.ms', 'delete.retention.ms'] as const

export const holdIdOf = (topic: string): string => `kafka-${topic}`

/** To Kafka a limit of 0 keeps nothing; to the logs it is no limit. */
const limitOf = (text: string): number =>
  Number(text) < 0 ? Number.POSITIVE_INFINITY : Math.min(Math.max(Number(text), 1), Number.MAX_SAFE_INTEGER)

export const retentionMsOf = ({ 'retention.ms': text }: TopicOverrides): number | undefined =>
  text === undefined ? undefined : limitOf(text)

/** A config that is set wins over its held value. */
export const withHeld = ({ settings, held }: Pick<ConfiguredTopic, 'settings' | 'held'>): TopicOverrides =>
  held === undefined ? settings : { ...held.settings, ...settings }

/** The configs that the resolver combines with the other settings of the topic. */
export function partitionedTopicOf(topic: ConfiguredTopic, config: Config): PartitionedTopic {
  const { name, settings, held, shared, replicas } = topic
  const kept = withHeld(topic)
  return {
    name,
    replicas,
    isShared: shared !== undefined,
    isInMemory: isInMemory(settings),
    retentionMs: retentionMsOf(settings),
    retentionBytes: limitOf(effectiveValue(settings, 'retention.bytes', config)),
    expires: hasPolicy(kept, 'delete', config),
    isCompacted: hasPolicy(kept, 'compact', config),
    held: held && {
      id: holdIdOf(name),
      retentionMs: retentionMsOf(kept),
      hasPolicy: kept['cleanup.policy'] !== settings['cleanup.policy'],
    },
  }
}

/** The higher of a config's value and its held value. */
export function numericValue(topic: ConfiguredTopic, name: keyof typeof EFFECTIVE, config: Config): number {
  const values = [topic.settings, withHeld(topic)].map((settings) => Number(effectiveValue(settings, name, config)))
  return Math.min(Math.max(...values), Number.MAX_SAFE_INTEGER)
}

/** Time and size retention apply only with the "delete" policy: Kafka Connect and Schema Registry keep their state in compacted topics. */
export function retentionOf(topic: ConfiguredTopic, config: Config, resolver: TopicResolver): PartitionRetentionPolicy {
  const partitions = partitionedTopicOf(topic, config)
  const { replicas, factorRevision: revision } = topic
  const numberOf = (name: keyof typeof EFFECTIVE): number => numericValue(topic, name, config)
  const compaction = {
    segmentMs: numberOf('segment.ms'),
    segmentBytes: numberOf('segment.bytes'),
    lagMinMs: numberOf('min.compaction.lag.ms'),
    lagMaxMs: numberOf('max.compaction.lag.ms'),
    tombstoneMs: numberOf('delete.retention.ms'),
    dirtyRatioMin: numberOf('min.cleanable.dirty.ratio'),
    // A held policy removes nothing. The topic still counts as compacted, which keeps it from an archive and its `max_age`.
    ...(partitions.held?.hasPolicy && { lagMinMs: Number.MAX_SAFE_INTEGER, lagMaxMs: Number.MAX_SAFE_INTEGER }),
  }
  // A mirror follows its source's log start instead. The limits of an archived topic only remove local copies.
  const resolved = resolver.resolve(topic.name)
  const hasCopies = resolved.isArchivedIn(partitions) && resolved.externalArchive === undefined
  const isMirrored = topic.unfinished === 'read-only'
  const expires = partitions.expires && (hasCopies || !isMirrored)
  return {
    maxAgeMs: expires ? zeroIfNone(resolver.localAge(topic.name, partitions).value) : 0,
    maxBytes: expires ? zeroIfNone(partitions.retentionBytes) : 0,
    compaction: partitions.isCompacted ? compaction : undefined,
    sparesUnread: resolver.unreadAge(topic.name, partitions).value > resolver.age(topic.name, partitions).value,
    keepsOnLowDisk: isMirrored || resolver.keepsUnread(topic.name),
    ...(replicas !== undefined && revision !== undefined && { factor: { replicas, revision } }),
  }
}

export const hasPolicy = (overrides: TopicOverrides, policy: 'compact' | 'delete', config: Config): boolean =>
  itemsOf(effectiveValue(overrides, 'cleanup.policy', config)).includes(policy)

const effectiveValue = (overrides: TopicOverrides, name: keyof typeof ALL, config: Config): string =>
  overrides[name] ?? ALL[name].defaultValue(config)

const invalid = (message: string): Refusal => new Refusal(KAFKA_ERROR.invalidConfig, message)

export function valueAfter({ name, operation, value }: SettingChange, type: SettingType, before: string): string | Refusal {
  if (value === null) return invalid(`Null value not supported for topic configs: ${name}`)
  if (operation !== 'set' && type.code !== SETTING_TYPE.list) return invalid(`Can't ${operation}: ${name} is no list.`)
  const [had, given] = [itemsOf(before), new Set(itemsOf(value))]
  const items = operation === 'append' ? [...had, ...given] : had.filter((item) => !given.has(item))
  return (
    type.read(operation === 'set' ? value.trim() : items.join(',')) ??
    invalid(`Invalid value ${excerpt(value)} for configuration ${name}: it must be ${type.expected}.`)
  )
}
