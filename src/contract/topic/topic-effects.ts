// SPDX-License-Identifier: Apache-2.0
// Describes what a change of the topic settings does, by resolving each affected region before and after it. The cost depends on the
// number of rows, not of topics.

import { isSame } from '#base/config/same-value'
import { snakeCase } from '#base/config/schema'
import { covers, filterLevels, overlaps } from '#base/filter-relation'
import type { Effect, EffectKind } from '../change/effect.ts'
import type { StorageModel } from '../client/engine-client.ts'
import {
  AGE_MS_MAX,
  deletionText,
  describeRow,
  describeSource,
  EXCEPT_UNREAD,
  formatLimit,
  type Limit,
  SETTING_KEYS,
  type Unit,
} from './limit.ts'
import { changedFilters } from './policy-difference.ts'
import type { PolicyRow } from './policy-inputs.ts'
import type { LogKind, PartitionedTopic, ResolvedTopic, TopicPolicy } from './topic-policy.ts'
import { type HeldPolicy, PENDING, TopicResolver } from './topic-resolver.ts'

const FILTERS_SHOWN = 3
const EFFECTS_MAX = 50
/** Between them, these show every limit of a Kafka topic. Shared partitions have no archive. */
const PARTITION_KINDS = [false, true].flatMap((isShared) => [{ isShared }, { isShared, retentionMs: Number.POSITIVE_INFINITY }])
const TOO_MANY = 'the change affects too many overlapping filters to list its effects; robustmq ctl topics explain shows them for a topic'

/** The stored messages that a shorter retention deletes. */
export interface AgeLoss {
  readonly olderThanMs: number
  readonly logs: 'partitions' | 'others'
  /** False for a topic under the effect's filters that a narrower row exempts. */
  readonly includes: (topic: string) => boolean
}

export interface TopicEffect extends Effect {
  /** The regions that it applies to. */
  readonly filters: readonly string[]
  readonly loss?: AgeLoss | undefined
}

export const toEffect = ({ filters: _filters, loss: _loss, ...effect }: TopicEffect): Effect => effect

/** An effect on one region. Its message is `subject 'filter': text`. */
export interface Finding extends Pick<TopicEffect, 'kind' | 'loss'> {
  readonly filter: string
  readonly subject: string
  readonly text: string
  /** Set if a lowered limit in this unit deletes stored messages. */
  readonly deletesBy?: Unit | undefined
}

/** What happens at once when `policy` replaces that of `before`. That leaves out the side effects, which are held. */
export function immediateEffects(
  before: TopicResolver,
  policy: TopicPolicy,
  isCluster: boolean,
  partitioned: readonly PartitionedTopic[],
): readonly TopicEffect[] {
  const previous = { id: PENDING, policy: before.policy }
  const after = new TopicResolver(policy, [...before.holds, previous])
  const regions = new TopicResolver(policy, [previous]).regionsWithin(changedFilters(before.policy, policy))
  if (regions === undefined) return [{ kind: 'data-loss', message: TOO_MANY, filters: [] }]
  const edited = new Set(policy.inputs.rows.filter((row) => !isSame(row, before.policy.versionOf(row))))
  return merge(
    [
      ...sharedLosses(before, after),
      ...regions.flatMap((filter) => [
        ...lossesIn(filter, before, after),
        ...weakenings(filter, before.resolve(filter), after.resolve(filter), isCluster),
        ...overruledIn(filter, after.resolve(filter), edited),
      ]),
      ...[...edited].flatMap((row) => hiddenKeysOf(row, policy)),
      ...partitioned.flatMap((topic) => [
        ...partitionLosses(topic, before, after),
        ...overruledInPartitions(topic, after.resolve(topic.name), edited),
      ]),
    ],
    false,
  )
}

/** Whether anything can happen when a hold ends while `others` continue. This must not depend on which Kafka topics a node knows of. */
export const isHoldNeeded = (hold: HeldPolicy, policy: TopicPolicy, others: readonly HeldPolicy[] = []): boolean =>
  effectsAtEnd(hold, policy, others, undefined).length > 0

/** What happens when a hold ends. */
export const sideEffects = (hold: HeldPolicy, policy: TopicPolicy, partitioned: readonly PartitionedTopic[]): readonly TopicEffect[] =>
  effectsAtEnd(hold, policy, [], partitioned)

/** Without `partitioned`, every possible Kafka topic counts. */
function effectsAtEnd(
  hold: HeldPolicy,
  policy: TopicPolicy,
  others: readonly HeldPolicy[],
  partitioned: readonly PartitionedTopic[] | undefined,
): readonly TopicEffect[] {
  const [during, after] = [new TopicResolver(policy, [...others, hold]), new TopicResolver(policy, others)]
  const regions = during.regionsWithin(changedFilters(hold.policy, policy))
  if (regions === undefined) return [{ kind: 'data-loss', message: TOO_MANY, filters: [] }]
  const findings = regions.flatMap((filter) => {
    const losses = lossesIn(filter, during, after)
    const elsewhere = () => [
      ...lossesElsewhere(filter, during, after),
      ...(partitioned ? [] : lossesInAnyPartitions(filter, during, after)),
    ]
    return losses.some(({ kind }) => kind === 'data-loss') ? losses : [...losses, ...elsewhere().slice(0, 1)]
  })
  const inPartitions = (partitioned ?? []).flatMap((topic) => partitionLosses(topic, during, after))
  return merge([...sharedLosses(during, after), ...findings, ...inPartitions], true)
}

function lowered(kind: EffectKind, filter: string, subject: string, what: string, unit: Unit, was: Limit, is: Limit): readonly Finding[] {
  if (is.value >= was.value) return []
  const text = `${what} falls from ${formatLimit(was.value, unit)} to ${formatLimit(is.value, unit)}, by ${describeSource(is.source)}`
  return [{ kind, filter, subject, text, deletesBy: kind === 'data-loss' ? unit : undefined }]
}

type LimitPair = readonly [consumed: Limit, unread: Limit]

/**
 * An own limit can be above the default one and still be the first on unread messages. A default limit reaches them only when `unread`
 * changes, which has its own finding.
 */
function storedLosses(filter: string, subject: string, what: string, unit: Unit, was: LimitPair, is: LimitPair) {
  const exception = is[1].value > is[0].value ? EXCEPT_UNREAD : ''
  const ofAll = lowered('data-loss', filter, subject, what, unit, was[0], is[0]).map((one) => ({ ...one, text: one.text + exception }))
  const isCovered = (ofAll.length > 0 && exception === '') || is[1].source.kind === 'default'
  return { ofAll, ofUnread: isCovered ? [] : lowered('data-loss', filter, subject, `for unread messages, ${what}`, unit, was[1], is[1]) }
}

function ageLosses(filter: string, subject: string, log: LogKind, a: TopicResolver, b: TopicResolver): readonly Finding[] {
  const agesIn = (resolver: TopicResolver, topic = filter, kind = log): LimitPair => [
    resolver.age(topic, kind),
    resolver.unreadAge(topic, kind),
  ]
  const [was, is] = [agesIn(a), agesIn(b)]
  const { ofAll, ofUnread } = storedLosses(filter, subject, 'retention', 'ms', was, is)
  const lossOf = (at: 0 | 1): AgeLoss => {
    const olderThanMs = is[at].value
    if (typeof log === 'object') return { olderThanMs, logs: 'partitions', includes: () => true }
    const ageOf = (resolver: TopicResolver, topic: string): number => agesIn(resolver, topic, a.resolve(topic).value('model'))[at].value
    return { olderThanMs, logs: 'others', includes: (topic) => ageOf(a, topic) === was[at].value && ageOf(b, topic) <= olderThanMs }
  }
  const limited = is[1].value < AGE_MS_MAX ? ofUnread : []
  return [...ofAll.map((one) => ({ ...one, loss: lossOf(0) })), ...limited.map((one) => ({ ...one, loss: lossOf(1) }))]
}

function sizeLosses(filter: string, subject: string, log: StorageModel, a: TopicResolver, b: TopicResolver): readonly Finding[] {
  const sizesIn = (resolver: TopicResolver): LimitPair => [resolver.size(filter, log), resolver.unreadSize(filter, log)]
  const { ofAll, ofUnread } = storedLosses(filter, subject, 'the size of each topic', 'bytes', sizesIn(a), sizesIn(b))
  return [...ofAll, ...ofUnread]
}

export const partitionLosses = (topic: PartitionedTopic, a: TopicResolver, b: TopicResolver): readonly Finding[] =>
  topic.expires ? ageLosses(topic.name, 'Kafka topic', topic, a, b) : []

function sharedLosses(a: TopicResolver, b: TopicResolver): readonly Finding[] {
  const offline = (what: string, unit: Unit, key: 'offlineAge' | 'offlineMessages') =>
    lowered('backlog-loss', '#', 'topics', what, unit, a.policy.unmatched.defaultLimit(key), b.policy.unmatched.defaultLimit(key))
  const size = lowered(
    'data-loss',
    '#',
    'topics',
    'the size of the shared logs',
    'bytes',
    a.sharedLimit('maxBytes'),
    b.sharedLimit('maxBytes'),
  )
  return [
    ...size.map((one) => (b.deletesAnyUnread ? one : { ...one, text: one.text + EXCEPT_UNREAD })),
    ...offline("the age of an offline session's backlog", 'ms', 'offlineAge'),
    ...offline("the length of an offline session's backlog", 'messages', 'offlineMessages'),
  ]
}

function lossesIn(filter: string, a: TopicResolver, b: TopicResolver): readonly Finding[] {
  // Stored messages stay in the log that they are in.
  const model = a.resolve(filter).value('model')
  const endsKeeping = a.keepsUnread(filter) && !b.keepsUnread(filter)
  const unread = () => `the default limits and low disk space delete unread messages, by ${describeSource(b.unread(filter).source)}`
  const archive = b.archiveOf(filter) === undefined ? a.archiveOf(filter) : undefined
  const delivery = (what: string, unit: Unit, key: 'maxMessages' | 'messageExpiry') =>
    lowered('backlog-loss', filter, 'topics', what, unit, a.deliveryLimit(filter, key), b.deliveryLimit(filter, key))
  return [
    ...(archive === undefined ? [] : [about(filter, 'archiving-ends', `messages no longer go to the archive '${archive}'`)]),
    ...(endsKeeping ? [about(filter, 'data-loss', unread())] : []),
    ...ageLosses(filter, 'topics', model, a, b),
    ...sizeLosses(filter, 'topics', model, a, b),
    ...delivery("the length of an offline session's backlog", 'messages', 'maxMessages'),
    ...delivery('the expiry of new messages', 'ms', 'messageExpiry'),
  ]
}

/** Messages outside the logs that the region writes to now. A hold must not depend on whether this node knows of any. */
function lossesElsewhere(filter: string, a: TopicResolver, b: TopicResolver): readonly Finding[] {
  return [
    ...(['shared', 'independent'] as const).flatMap((log) => sizeLosses(filter, `any ${log} logs of`, log, a, b)),
    ...b.policy.inputs.archives.flatMap(({ name }) =>
      lowered(
        'data-loss',
        filter,
        `any messages in the archive '${name}' of`,
        'retention',
        'ms',
        a.archivedAge(filter, name),
        b.archivedAge(filter, name),
      ),
    ),
  ]
}

const lossesInAnyPartitions = (filter: string, a: TopicResolver, b: TopicResolver): readonly Finding[] =>
  (overlaps(filterLevels(filter), ['+']) ? PARTITION_KINDS : []).flatMap((log) => ageLosses(filter, 'any Kafka topics matching', log, a, b))

export const about = (filter: string, kind: EffectKind, text: string): Finding => ({ kind, filter, subject: 'topics', text })

/** The effects of settings that are never held. */
function weakenings(filter: string, was: ResolvedTopic, is: ResolvedTopic, isCluster: boolean): readonly Finding[] {
  const ends = (kind: EffectKind, text: string, holds: (settings: ResolvedTopic) => boolean): readonly Finding[] =>
    holds(was) && !holds(is) ? [about(filter, kind, text)] : []
  const stores = (settings: ResolvedTopic, qos: number): boolean =>
    settings.value('storage') !== 'memory' &&
    settings.value('offline') &&
    (settings.value('storeQos0') || (qos > 0 && settings.own('maxQos') !== 0))
  const validates = (settings: ResolvedTopic): boolean => settings.own('schema') !== undefined && settings.own('onInvalid') !== 'count'
  const { replicas } = was.redundancy()
  const fewerCopies = [
    ...ends(
      'fewer-copies',
      `replicas fall from ${replicas} to ${is.redundancy().replicas}`,
      (one) => one.redundancy().replicas >= replicas,
    ),
    ...ends('fewer-copies', 'only one copy of each message is kept', (one) => one.redundancy().copies !== 1),
  ]
  const [schema, successor] = [was.own('schema'), is.own('schema')]
  return [
    ...(schema !== undefined && successor !== undefined && schema !== successor
      ? [about(filter, 'validation-ends', `the schema '${successor}' replaces the schema '${schema}'`)]
      : []),
    ...ends('validation-ends', `payloads no longer have to match the schema '${schema}'`, validates),
    ...ends('data-loss', 'new messages are no longer stored on disk', (one) => stores(one, 1)),
    ...(stores(is, 1) ? ends('data-loss', 'new QoS 0 messages are no longer stored', (one) => stores(one, 0)) : []),
    ...(isCluster ? fewerCopies : []),
  ]
}

function hiddenKeysOf(row: PolicyRow, policy: TopicPolicy): readonly Finding[] {
  const settings = policy.resolve(row.filter)
  return SETTING_KEYS.flatMap((key) => {
    const decider = settings.deciderOf(key) ?? row
    if (row[key] === undefined || decider[key] === row[key]) return []
    return about(row.filter, 'no-effect', `${snakeCase(key)} of ${describeRow(row)} is hidden by ${describeRow(decider)}`)
  })
}

function editedLimit(settings: ResolvedTopic, key: 'maxAge' | 'maxBytes', edited: ReadonlySet<PolicyRow>): Limit | undefined {
  const limit = settings.ownLimit(key)
  return limit?.source.kind === 'row' && edited.has(limit.source.row) ? limit : undefined
}

const actsFirst = (first: Limit, second: Limit, unit: Unit): string =>
  `${describeSource(first.source)} (${formatLimit(first.value, unit)}) acts before ${describeSource(second.source)}`

function overruledIn(filter: string, settings: ResolvedTopic, edited: ReadonlySet<PolicyRow>): readonly Finding[] {
  const [own, ofLog] = [editedLimit(settings, 'maxBytes', edited), settings.defaultLimit('maxBytes')]
  if (own === undefined) return []
  if (settings.own('archive') !== undefined)
    return [about(filter, 'no-effect', `${describeSource(own.source)} does not apply to archived topics`)]
  if (settings.value('model') !== 'shared' || own.value <= ofLog.value) return []
  return [
    about(filter, 'no-effect', `in shared logs, ${actsFirst(ofLog, own, 'bytes')}; set model = "independent" or an archive to keep more`),
  ]
}

function overruledInPartitions(topic: PartitionedTopic, settings: ResolvedTopic, edited: ReadonlySet<PolicyRow>): readonly Finding[] {
  const [maxAge, maxBytes] = [editedLimit(settings, 'maxAge', edited), editedLimit(settings, 'maxBytes', edited)]
  const age = settings.age(topic)
  const texts = maxBytes === undefined ? [] : [`${describeSource(maxBytes.source)} does not apply; set retention.bytes`]
  const storage = settings.sourceOf('storage')
  if (storage.kind === 'row' && edited.has(storage.row) && storage.row.storage === 'memory' && !topic.isInMemory)
    texts.push(`${describeSource(storage)} does not apply, because only robustmq.storage keeps a Kafka topic in memory`)
  if (maxAge !== undefined && !topic.expires) texts.push(`${describeSource(maxAge.source)} does not apply with cleanup.policy=compact`)
  else if (maxAge !== undefined && age.value < maxAge.value) texts.push(actsFirst(age, maxAge, 'ms'))
  return texts.map((text) => ({ kind: 'no-effect', filter: topic.name, subject: 'Kafka topic', text }))
}

/** One effect for all regions with the same finding. */
export function merge(findings: readonly Finding[], isHeld = false): readonly TopicEffect[] {
  const groups = new Map<string, Finding & { readonly filters: string[] }>()
  for (const finding of findings) {
    const key = `${finding.subject}\0${finding.text}`
    const group = groups.get(key) ?? { ...finding, filters: [] }
    group.filters.push(finding.filter)
    groups.set(key, group)
  }
  const effects = [...groups.values()].slice(0, EFFECTS_MAX).map(({ kind, subject, text, loss, deletesBy, filters }) => ({
    kind,
    message: `${subject} ${listOf(filters)}: ${text}${deletesBy === undefined ? '' : deletionText(deletesBy, isHeld)}`,
    loss,
    filters,
  }))
  return groups.size > EFFECTS_MAX ? [...effects, { kind: 'data-loss', message: TOO_MANY, filters: [] }] : effects
}

/** Names the widest regions, which come last. */
function listOf(filters: readonly string[]): string {
  const shown: string[] = []
  let more = 0
  for (const filter of filters.toReversed()) {
    if (shown.some((wider) => covers(filterLevels(wider), filterLevels(filter)))) continue
    if (shown.length < FILTERS_SHOWN) shown.push(filter)
    else more++
  }
  return shown.map((filter) => `'${filter}'`).join(', ') + (more > 0 ? ` and ${more} more` : '')
}
