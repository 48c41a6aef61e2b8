// SPDX-License-Identifier: Apache-2.0
// Admin API routes for Kafka topics. Topics belong to the cluster, so the routes also work on nodes with Kafka disabled.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { roundedFactor } from '#contract/client/cluster/placement-admin'
import { groupOfLog } from '#contract/client/cluster/replica-directory'
import { lossOf } from '#contract/http/preview'
import { GROUP_ID } from '#contract/http/replicas'
import { type ApiRoute, invalidField, MISSING_NODES, missingIn, type RouteSource, tenantRoute } from '#contract/http/route'
import type { ChangeRequest, ItemPlan } from '#contract/resource/binding'
import { KAFKA_TOPICS } from '#contract/resource/kafka-topics'
import type { ItemOf, ShownOf } from '#contract/resource/resource'
import { mergeUpdate, resourceRoutes } from '#contract/resource/resource-routes'
import { orTimeout, unknownTopic } from '../topic/refusal.ts'
import { SOURCE } from '../topic/setting/setting-describer.ts'
import { changeSettings, isInMemory, MODEL, STORAGE, TOPIC_SETTINGS } from '../topic/setting/topic-settings.ts'
import { OFFSETS_TOPIC_USE } from '../topic/topic.ts'
import { type ChangeOptions, checkName } from '../topic/topic-changes.ts'
import type { TopicDeps } from '../topic/topic-deps.ts'
import { modelOf } from '../topic/topic-index.ts'
import { type KnownTopic, knownTopicOf } from '../topic/topics.ts'
import { estimateLoss } from './loss-estimate.ts'
import { type ClusterPartitionStats, PartitionStatsCollector } from './partition-stats.ts'
import { changesOf, conditionalCommit, sortedByName, throwIfRefused } from './refusals.ts'

export const KAFKA_TAG = 'Kafka'

type Item = ItemOf<typeof KAFKA_TOPICS>

const KEEPS_NOTHING = { unit: 'bytes', amount: 0 } as const
const NAME = z.object(KAFKA_TOPICS.key)
const COUNT = z.number().int()

const PARTITION = z
  .object({
    partition: COUNT,
    group: GROUP_ID.optional(),
    leader: COUNT.optional().describe('Node that leads its log. Missing during an election, and until something is produced.'),
    replicas: z.array(COUNT),
    firstOffset: COUNT,
    endOffset: COUNT.describe('The offset after the last message.'),
    bytes: COUNT.optional().describe('Missing for a view.'),
  })
  .meta({ id: 'KafkaPartition' })

const SETTING = z
  .object({
    name: z.string(),
    value: z.string(),
    isSet: z.boolean().describe('False: the topic has the default value.'),
    effect: z.string().optional().describe('Missing for a setting that is kept for the tools of Kafka, and does nothing here.'),
  })
  .meta({ id: 'KafkaTopicSetting' })

export function kafkaTopicRoutes(deps: TopicDeps): readonly RouteSource[] {
  const stats = new PartitionStatsCollector(deps.context, deps.topics)
  return [() => [...topicRoutes(deps, stats), partitionsRoute(deps, stats), settingsRoute(deps)]]
}

function topicRoutes(deps: TopicDeps, stats: PartitionStatsCollector): readonly ApiRoute[] {
  const { topics } = deps
  return resourceRoutes<typeof KAFKA_TOPICS, KnownTopic>(KAFKA_TOPICS, {
    all: async () => {
      await topics.upToDate()
      return topics.all().filter(({ filter, unfinished }) => filter === undefined && unfinished === undefined)
    },
    find: ({ name }) => findTopic(deps, name),
    itemOf: (topic) => itemOf(deps, topic),
    show: async (topic) => topicReply(deps, requireVisible(topic.name, topic), await stats.of([topic])),
    list: async ({ after = '', limit = Number.POSITIVE_INFINITY, contains }) => {
      await orTimeout(topics.upToDate())
      const all = topics.all().filter(({ name }) => name.includes(contains))
      const rest = all.filter(({ name }) => name > after)
      const page = rest.slice(0, limit)
      const found = await stats.of(page)
      const next = rest.length > limit ? page.at(-1)?.name : undefined
      return { data: page.map((topic) => topicReply(deps, topic, found)), meta: { next, total: all.length, ...missingIn(found.missing) } }
    },
    merge: (update, current) => mergeUpdate(KAFKA_TOPICS, update, itemOf(deps, requireVisible(update.name, current))) as Item,
    check: (item, { current, operation }) => {
      const checked = checkTopic(deps, item, current)
      if (current !== undefined && operation === undefined) refuseFixedChanges(checked, current)
      return checked
    },
    plan: (item, current, request) =>
      current === undefined || request.operation === 'create'
        ? planCreation(deps, item)
        : planAlteration(deps, stats, item, current, request),
    planDeletion: (topic) => {
      const { name } = topic
      if (topic.isInternal) requireVisible(name, topic)
      throwIfRefused(topics.changes.checkRemoval(name))
      return {
        effects: async ({ estimate }) =>
          lossOf(
            'data-loss',
            `the messages of Kafka topic '${name}' are deleted`,
            await estimate(estimateLoss(deps, stats, topic, KEEPS_NOTHING)),
          ),
        commit: commitOf(deps, name, ({ precondition }) => topics.changes.remove(name, undefined, precondition)),
      }
    },
  })
}

/** Names the model of an independent topic if a new one would be shared. */
function itemOf({ context }: TopicDeps, topic: KnownTopic): Item {
  const { name, partitionCount, replicas, settings } = topic
  const namesModel = context.config().kafka.defaultModel === 'shared' && !topic.isInMemory
  return {
    name,
    partitions: partitionCount,
    replicas,
    settings: sortedByName(namesModel ? { [MODEL]: modelOf(topic), ...settings } : settings),
  }
}

/** A count or a model that the item leaves to the defaults stays as it is in an existing topic. */
function checkTopic(deps: TopicDeps, { name, partitions, replicas, settings: given }: Item, current: KnownTopic | undefined): Item {
  const config = deps.context.config()
  throwIfRefused(checkName(name))
  const settings = throwIfRefused(changeSettings({}, changesOf(given), config))
  const model = current && config.kafka.defaultModel === 'shared' ? itemOf(deps, current).settings[MODEL] : undefined
  return {
    name,
    partitions: partitions ?? current?.partitionCount ?? config.kafka.defaultPartitions,
    replicas: replicas === undefined ? (current?.replicas ?? (isInMemory(settings) ? 1 : undefined)) : roundedFactor(replicas),
    settings: sortedByName(model === undefined ? settings : { [MODEL]: model, ...settings }),
  }
}

/** A resource file that omits a fixed config asks for its default, whereas Kafka's requests keep the topic's. */
function refuseFixedChanges({ partitions = 0, settings }: Item, topic: KnownTopic): void {
  const refuse = (field: string, problem: string) => invalidField(`body.${field}`, `the Kafka topic '${topic.name}' ${problem}`)
  if (topic.filter !== undefined) throw refuse('name', 'is a view')
  if (partitions < topic.partitionCount) throw refuse('partitions', `has ${topic.partitionCount} partitions, which cannot be removed`)
  for (const [key, actual, fallback] of [
    [MODEL, modelOf(topic), 'independent'],
    [STORAGE, topic.isInMemory ? 'memory' : 'disk', 'disk'],
  ] as const)
    if ((settings[key] ?? fallback) !== actual) throw refuse('settings', `has ${key}=${actual}, which is fixed at creation`)
}

async function planCreation(deps: TopicDeps, { name, partitions, replicas, settings }: Item): Promise<ItemPlan<KnownTopic>> {
  const create = (options: ChangeOptions) =>
    deps.topics.changes.create({ name, partitionCount: partitions, replicationFactor: replicas, settings: changesOf(settings) }, options)
  const entry = throwIfRefused(await create({ validateOnly: true }))
  return { effects: () => deps.topics.effectsOf(name, undefined, entry), commit: commitOf(deps, name, create) }
}

async function planAlteration(
  deps: TopicDeps,
  stats: PartitionStatsCollector,
  item: Item,
  current: KnownTopic,
  { given }: ChangeRequest<typeof KAFKA_TOPICS>,
): Promise<ItemPlan<KnownTopic>> {
  const { name } = item
  const before = itemOf(deps, current)
  // A count in a request acts even if it is the topic's, unless the whole topic is sent back as it was shown. The shown replicas may be
  // fewer than the topic's factor, which must not drop to the size of today's cluster.
  const isSentBack = given?.partitions !== undefined && given.settings !== undefined
  const repeated = given === undefined ? before : isSentBack ? { ...before, replicas: shownReplicasOf(deps, current) } : undefined
  const countOf = (key: 'partitions' | 'replicas') => ((given ?? item)[key] === repeated?.[key] ? undefined : (given ?? item)[key])
  const changes = [
    ...changesOf(item.settings).filter((change) => change.value !== before.settings[change.name]),
    ...Object.keys(current.settings).flatMap((key) =>
      key in item.settings ? [] : { name: key, operation: 'delete' as const, value: null },
    ),
  ]
  const alter = (options: ChangeOptions) =>
    deps.topics.changes.alter(name, changes, { ...options, partitionCount: countOf('partitions'), factor: countOf('replicas') })
  const entry = throwIfRefused(await alter({ validateOnly: true }))
  return {
    effects: ({ estimate }) =>
      Promise.all(
        deps.topics.effectsOf(name, current, entry).map(async ({ keeps, ...effect }) => {
          const loss = keeps && (await estimate(estimateLoss(deps, stats, current, keeps)))
          return loss?.messages ? { ...effect, estimate: loss } : effect
        }),
      ),
    commit: commitOf(deps, name, alter),
  }
}

const commitOf = ({ context }: TopicDeps, name: string, write: (options: ChangeOptions) => Promise<unknown>) =>
  conditionalCommit<KnownTopic>((refusalOf) =>
    write({ precondition: (entry) => refusalOf(entry && knownTopicOf(name, entry, context.config())) }),
  )

const partitionsRoute = (deps: TopicDeps, stats: PartitionStatsCollector): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/kafka/topics/{name}/partitions',
      tag: KAFKA_TAG,
      summary: 'List the partitions of a Kafka topic',
      role: 'viewer',
      params: NAME,
      reply: z.object({ data: z.array(PARTITION), meta: z.object(MISSING_NODES) }),
      failures: [ERROR_CODES.notFound],
    },
    async ({ params: { name } }) => {
      const { partitions, shared } = deps.context
      const topic = await requireTopic(deps, name)
      const found = await stats.of([topic])
      const data = Array.from({ length: topic.partitionCount }, async (_, partition) => {
        const { firstOffset, endOffset, bytes } = found.of(topic, partition)
        if (topic.isInMemory) {
          const home = deps.topics.homes.homeOf(topic, partition)
          return { partition, leader: home, replicas: home === undefined ? [] : [home], firstOffset, endOffset, bytes }
        }
        const log = deps.topics.logOf(topic, partition)
        const { leader, replicas = [] } = log === undefined ? {} : partitions.replicaSetOf(log)
        const placed = { partition, group: log === undefined ? undefined : groupOfLog(log), leader, replicas: [...replicas], firstOffset }
        if (topic.filter === undefined) return { ...placed, endOffset, bytes }
        if (log !== undefined) await shared.messaging.store.confirm([log])
        const end = log === undefined ? undefined : await partitions.endOfMatching(log, topic.filter)
        return { ...placed, endOffset: Math.max(end ?? 0, firstOffset) }
      })
      return { data: await Promise.all(data), meta: missingIn(found.missing) }
    },
  )

const settingsRoute = (deps: TopicDeps): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/kafka/topics/{name}/settings',
      tag: KAFKA_TAG,
      summary: 'List the settings of a Kafka topic that have an effect or were set',
      role: 'viewer',
      params: NAME,
      reply: z.object({ data: z.array(SETTING) }),
      failures: [ERROR_CODES.notFound],
    },
    async ({ params }) => {
      const topic = await requireTopic(deps, params.name)
      const all = deps.settings
        .ofTopic(topic.settings, false, deps.topics.defaultsOf(topic))
        .map(({ name, value, source }) => ({ name, value, isSet: source === SOURCE.topic, effect: TOPIC_SETTINGS.get(name)?.effect }))
      return { data: all.filter(({ isSet, effect }) => isSet || effect !== undefined) }
    },
  )

/** Also finds views, and hidden and internal topics. Falls back to this node's cached topic when the meta service is unreachable. */
async function findTopic({ topics }: TopicDeps, name: string): Promise<KnownTopic | undefined> {
  await topics.upToDate().catch((error: unknown) => {
    if (topics.byName(name) === undefined) throw error
  })
  return topics.stored(name) ?? topics.byName(name)
}

function requireVisible(name: string, topic: KnownTopic | undefined): KnownTopic {
  if (topic?.isInternal) throw new PlatformError(ERROR_CODES.notFound, OFFSETS_TOPIC_USE)
  return throwIfRefused(topic === undefined || topic.unfinished === 'hidden' ? unknownTopic(name) : topic)
}

const requireTopic = async (deps: TopicDeps, name: string): Promise<KnownTopic> => requireVisible(name, await findTopic(deps, name))

const shownReplicasOf = ({ context }: TopicDeps, { replicas }: KnownTopic): number =>
  context.liveness === undefined ? 1 : (replicas ?? context.config().engine.defaultReplicas)

function topicReply(deps: TopicDeps, topic: KnownTopic, found: ClusterPartitionStats): ShownOf<typeof KAFKA_TOPICS> {
  const { name, filter, partitionCount, settings } = topic
  const replicas = shownReplicasOf(deps, topic)
  const shown = { name, id: Buffer.from(topic.id, 'hex').toString('base64url'), partitions: partitionCount, replicas }
  if (filter !== undefined) return { ...shown, filter, settings: {} }
  let [messages, bytes] = [0, 0]
  for (let partition = 0; partition < partitionCount; partition++) {
    const stats = found.of(topic, partition)
    messages += stats.endOffset - stats.firstOffset
    bytes += stats.bytes
  }
  return { ...shown, model: modelOf(topic), messages, bytes, settings }
}
