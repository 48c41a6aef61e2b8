// SPDX-License-Identifier: Apache-2.0
// Describes what a change of the topic settings does, by resolving each affected region before and after it. The cost depends on the
// number of rows, not of topics.

import { isSame } from '#base/config/same-value'
import { snakeCase } from '#base/config/schema'
import { covers, filterLevels, overlaps } from '#base/filter-relation'
import type { Effect, EffectKind } from '../change/effect.ts'
import { describeRow, describeSource, formatLimit, type Limit, SETTING_KEYS, type Unit } from './limit.ts'
import { changedFilters } from './policy-difference.ts'
import type { PolicyRow } from './policy-inputs.ts'
import { isUndercut } from './storage-quota.ts'
import type { PartitionedTopic, ResolvedTopic, TopicPolicy } from './topic-policy.ts'
import { type HeldPolicy, PENDING, TopicResolver } from './topic-resolver.ts'

const FILTERS_SHOWN = 3
const EFFECTS_MAX = 50
/** Between them, these show every limit of a Kafka topic. Shared partitions have no archive. */
const PARTITION_KINDS = [false, true].flatMap((isShared) => [{ isShared }, { isShared, retentionMs: Number.POSITIVE_INFINITY }])
const WHOLE_PARTITIONS = { logs: 'partitions', includes: () => true } as const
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
  return merge([
    ...sharedLosses(before, after),
    ...overruledQuota(before.policy, policy),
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
  ])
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
  return merge([...sharedLosses(during, after), ...findings, ...inPartitions])
}

function lowered(kind: EffectKind, filter: string, subject: string, what: string, unit: Unit, was: Limit, is: Limit): readonly Finding[] {
  if (is.value >= was.value) return []
  const text = `${what} falls from ${formatLimit(was.value, unit)} to ${formatLimit(is.value, unit)}, by ${describeSource(is.source)}`
  return [{ kind, filter, subject, text }]
}

const shorterAge = (filter: string, subject: string, was: Limit, is: Limit, scope?: Omit<AgeLoss, 'olderThanMs'>): readonly Finding[] =>
  lowered('data-loss', filter, subject, 'retention', 'ms', was, is).map((finding) => ({
    ...finding,
    loss: scope && { ...scope, olderThanMs: is.value },
  }))

export const partitionLosses = (topic: PartitionedTopic, a: TopicResolver, b: TopicResolver): readonly Finding[] =>
  topic.expires ? shorterAge(topic.name, 'Kafka topic', a.age(topic.name, topic), b.age(topic.name, topic), WHOLE_PARTITIONS) : []

function sharedLosses(a: TopicResolver, b: TopicResolver): readonly Finding[] {
  const offline = (what: string, unit: Unit, key: 'offlineAge' | 'offlineMessages') =>
    lowered('backlog-loss', '#', 'topics', what, unit, a.policy.unmatched.defaultLimit(key), b.policy.unmatched.defaultLimit(key))
  const unread = b.unreadQuota() === undefined ? a.unreadQuota() : undefined
  return [
    ...lowered('data-loss', '#', 'topics', 'the size of the shared logs', 'bytes', a.sharedLimit('maxBytes'), b.sharedLimit('maxBytes')),
    ...(unread ? lowered('data-loss', '#', 'topics', 'the space for unread messages', 'bytes', unread, b.sharedLimit('maxBytes')) : []),
    ...offline("the age of an offline session's backlog", 'ms', 'offlineAge'),
    ...offline("the length of an offline session's backlog", 'messages', 'offlineMessages'),
  ]
}

function lossesIn(filter: string, a: TopicResolver, b: TopicResolver): readonly Finding[] {
  const modelA = a.resolve(filter).value('model')
  // Stored messages stay in the log that they are in.
  const [was, is] = [a.age(filter, modelA), b.age(filter, modelA)]
  const ageOf = (resolver: TopicResolver, topic: string): number => resolver.age(topic, a.resolve(topic).value('model')).value
  const includes = (topic: string): boolean => ageOf(a, topic) === was.value && ageOf(b, topic) <= is.value
  const archive = b.archiveOf(filter) === undefined ? a.archiveOf(filter) : undefined
  const delivery = (what: string, unit: Unit, key: 'maxMessages' | 'messageExpiry') =>
    lowered('backlog-loss', filter, 'topics', what, unit, a.deliveryLimit(filter, key), b.deliveryLimit(filter, key))
  return [
    ...(archive === undefined ? [] : [about(filter, 'archiving-ends', `messages no longer go to the archive '${archive}'`)]),
    ...shorterAge(filter, 'topics', was, is, { logs: 'others', includes }),
    ...lowered('data-loss', filter, 'topics', 'the size of each topic', 'bytes', a.size(filter, modelA), b.size(filter, modelA)),
    ...delivery("the length of an offline session's backlog", 'messages', 'maxMessages'),
    ...delivery('the expiry of new messages', 'ms', 'messageExpiry'),
  ]
}

/** Messages outside the logs that the region writes to now. A hold must not depend on whether this node knows of any. */
function lossesElsewhere(filter: string, a: TopicResolver, b: TopicResolver): readonly Finding[] {
  return [
    ...(['shared', 'independent'] as const).flatMap((log) =>
      lowered('data-loss', filter, `any ${log} logs of`, 'the size of each topic', 'bytes', a.size(filter, log), b.size(filter, log)),
    ),
    ...b.policy.inputs.archives.flatMap(({ name }) =>
      shorterAge(filter, `any messages in the archive '${name}' of`, a.archivedAge(filter, name), b.archivedAge(filter, name)),
    ),
  ]
}

const lossesInAnyPartitions = (filter: string, a: TopicResolver, b: TopicResolver): readonly Finding[] =>
  (overlaps(filterLevels(filter), ['+']) ? PARTITION_KINDS : []).flatMap((log) =>
    shorterAge(filter, 'any Kafka topics matching', a.age(filter, log), b.age(filter, log)),
  )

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
  return [
    ...ends('validation-ends', `payloads no longer have to match the schema '${was.own('schema')}'`, validates),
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

function overruledQuota(before: TopicPolicy, { inputs: { quota, defaults }, unmatched }: TopicPolicy): readonly Finding[] {
  const isKnown = isSame(before.inputs.quota, quota) && before.inputs.defaults.maxBytes === defaults.maxBytes
  if (quota === undefined || isKnown || !isUndercut(quota, defaults.maxBytes)) return []
  const text = actsFirst(unmatched.defaultLimit('maxBytes'), { value: quota.bytes, source: { kind: 'quota' } }, 'bytes')
  return [
    about('#', 'no-effect', `${text}, also on unread messages${quota.mode === 'reject' ? '; set keep_unread = true to keep them' : ''}`),
  ]
}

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
  if (storage.kind === 'row' && edited.has(storage.row) && storage.row.storage === 'memory')
    texts.push(`${describeSource(storage)} does not apply, because Kafka topics are always stored on disk`)
  if (maxAge !== undefined && !topic.expires) texts.push(`${describeSource(maxAge.source)} does not apply with cleanup.policy=compact`)
  else if (maxAge !== undefined && age.value < maxAge.value) texts.push(actsFirst(age, maxAge, 'ms'))
  return texts.map((text) => ({ kind: 'no-effect', filter: topic.name, subject: 'Kafka topic', text }))
}

/** One effect for all regions with the same finding. */
export function merge(findings: readonly Finding[]): readonly TopicEffect[] {
  const groups = new Map<string, Finding & { readonly filters: string[] }>()
  for (const finding of findings) {
    const key = `${finding.subject}\0${finding.text}`
    const group = groups.get(key) ?? { ...finding, filters: [] }
    group.filters.push(finding.filter)
    groups.set(key, group)
  }
  const effects = [...groups.values()].slice(0, EFFECTS_MAX).map(({ kind, subject, text, loss, filters }) => ({
    kind,
    message: `${subject} ${listOf(filters)}: ${text}`,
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
