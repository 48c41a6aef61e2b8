// SPDX-License-Identifier: Apache-2.0
// Admin API routes for Kafka topics. Topics belong to the cluster, so the routes also work on nodes with Kafka disabled.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { REPLICAS_MAX } from '#contract/client/cluster/placement-admin'
import { groupOfLog } from '#contract/client/cluster/replica-directory'
import { lossOf } from '#contract/http/preview'
import { GROUP_ID } from '#contract/http/replicas'
import {
  type ApiRoute,
  MISSING_NODES,
  missingIn,
  PAGE_QUERY,
  pageOf,
  RequestProblem,
  type RouteSource,
  tenantRoute,
} from '#contract/http/route'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import { orTimeout, Refusal, unknownTopic } from '../topic/refusal.ts'
import { SOURCE } from '../topic/setting/setting-describer.ts'
import { type SettingChange, TOPIC_SETTINGS } from '../topic/setting/topic-settings.ts'
import { OFFSETS_TOPIC_USE } from '../topic/topic.ts'
import type { TopicDeps } from '../topic/topic-deps.ts'
import { modelOf } from '../topic/topic-index.ts'
import type { KnownTopic } from '../topic/topics.ts'
import { estimateLoss } from './loss-estimate.ts'
import { type ClusterPartitionStats, PartitionStatsCollector } from './partition-stats.ts'

export const KAFKA_TAG = 'Kafka'

const NAME = z.object({ name: z.string() })
const COUNT = z.number().int()
const PARTITIONS = COUNT.min(1).max(2 ** 31 - 1)
const REPLICAS = COUNT.min(1).max(REPLICAS_MAX)
const VALUE = z.union([z.string(), z.number(), z.boolean()])

const TOPIC = z
  .object({
    name: z.string(),
    id: z.string().describe('In base64url, as the tools of Kafka write it.'),
    filter: z.string().optional().describe('Views only: the MQTT topic filter.'),
    model: z.enum(['independent', 'shared']).optional().describe('Whether the partitions share their logs. Missing for a view.'),
    partitions: COUNT,
    replicas: COUNT.describe('Replication factor, limited by the size of the cluster.'),
    messages: COUNT.optional().describe(
      'End offset minus start offset, summed over all partitions; includes compacted messages. Missing for a view.',
    ),
    bytes: COUNT.optional().describe('On the disk of one replica, or in memory. Missing for a view, which takes none.'),
    settings: z.record(z.string(), z.string()).describe('Topic-level overrides.'),
  })
  .meta({ id: 'KafkaTopic' })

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

/** The request field that each error refers to. */
const FIELDS: ReadonlyMap<KafkaError, string> = new Map([
  [KAFKA_ERROR.invalidTopic, 'body.name'],
  [KAFKA_ERROR.invalidPartitions, 'body.partitions'],
  [KAFKA_ERROR.invalidConfig, 'body.settings'],
])

export function kafkaTopicRoutes(deps: TopicDeps): readonly RouteSource[] {
  const stats = new PartitionStatsCollector(deps.context, deps.topics)
  return [() => routesOf(deps, stats)]
}

function routesOf(deps: TopicDeps, stats: PartitionStatsCollector): readonly ApiRoute[] {
  const show = async (name: string): Promise<z.input<typeof TOPIC>> => {
    const topic = await requireTopic(deps, name)
    return topicReply(deps, topic, await stats.of([topic]))
  }
  const one = { path: '/kafka/topics/{name}', tag: KAFKA_TAG, params: NAME }
  return [
    listRoute(deps, stats),
    createRoute(deps, show),
    tenantRoute(
      { ...one, method: 'get', summary: 'Show a Kafka topic', role: 'viewer', reply: TOPIC, failures: [ERROR_CODES.notFound] },
      ({ params: { name } }) => show(name),
    ),
    changeRoute(deps, stats, show),
    tenantRoute(
      {
        ...one,
        method: 'delete',
        summary: 'Delete a Kafka topic with all its messages',
        role: 'operator',
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        risk: 'data-loss',
        preview: async ({ params: { name }, estimate }) => {
          const topic = deps.topics.stored(name) ?? (await requireTopic(deps, name))
          throwIfRefused(deps.topics.changes.checkRemoval(name))
          const all = await estimate(estimateLoss(deps, stats, topic, { unit: 'bytes', amount: 0 }))
          return lossOf('data-loss', `the messages of Kafka topic '${name}' are deleted`, all)
        },
      },
      async ({ params: { name } }) => void throwIfRefused(await deps.topics.changes.remove(name)),
    ),
    partitionsRoute(deps, stats),
    settingsRoute(deps),
  ]
}

const listRoute = (deps: TopicDeps, stats: PartitionStatsCollector): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/kafka/topics',
      tag: KAFKA_TAG,
      summary: 'List Kafka topics and views',
      role: 'viewer',
      query: z.object({ ...PAGE_QUERY, contains: z.string().max(249).default('').describe('Only topics with this in their name.') }),
      reply: pageOf(TOPIC),
    },
    async ({ query: { after, limit, contains } }) => {
      await orTimeout(deps.topics.upToDate())
      const all = deps.topics.all().filter(({ name }) => name.includes(contains))
      const rest = all.filter(({ name }) => after === undefined || name > after)
      const page = rest.slice(0, limit)
      const found = await stats.of(page)
      const next = rest.length > limit ? page.at(-1)?.name : undefined
      return { data: page.map((topic) => topicReply(deps, topic, found)), meta: { next, total: all.length, ...missingIn(found.missing) } }
    },
  )

type Show = (name: string) => Promise<z.input<typeof TOPIC>>

const createRoute = ({ topics }: TopicDeps, show: Show): ApiRoute =>
  tenantRoute(
    {
      method: 'post',
      path: '/kafka/topics',
      tag: KAFKA_TAG,
      summary: 'Create a Kafka topic',
      role: 'operator',
      body: z
        .strictObject({
          name: z.string(),
          partitions: PARTITIONS.optional().describe('By default kafka.default_partitions.'),
          replicas: REPLICAS.optional().describe('An even number is rounded up. By default engine.default_replicas.'),
          settings: z.record(z.string(), VALUE).default({}).describe('Kafka topic configs.'),
        })
        .meta({ examples: [{ name: 'orders', partitions: 3, settings: { 'retention.ms': 86_400_000 } }] }),
      reply: TOPIC,
      failures: [ERROR_CODES.conflict],
      risk: 'data-loss',
      preview: async ({ body: { name, partitions, replicas, settings } }) => {
        const topic = { name, partitionCount: partitions, replicationFactor: replicas, settings: changesOf(settings) }
        const entry = throwIfRefused(await topics.changes.create(topic, { validateOnly: true }))
        return topics.effectsOf(name, undefined, entry)
      },
    },
    async ({ body: { name, partitions, replicas, settings } }) => {
      throwIfRefused(
        await topics.changes.create({ name, partitionCount: partitions, replicationFactor: replicas, settings: changesOf(settings) }),
      )
      return await show(name)
    },
  )

const changeRoute = (deps: TopicDeps, stats: PartitionStatsCollector, show: Show): ApiRoute =>
  tenantRoute(
    {
      method: 'patch',
      path: '/kafka/topics/{name}',
      tag: KAFKA_TAG,
      summary: 'Change the settings or replication factor of a Kafka topic, or add partitions',
      role: 'operator',
      params: NAME,
      body: z
        .strictObject({
          partitions: PARTITIONS.optional().describe(
            'New partition count, which must be an increase unless it comes with `settings`. Changes the mapping of keys to partitions.',
          ),
          replicas: REPLICAS.optional().describe('New replication factor. An even number is rounded up.'),
          settings: z
            .record(z.string(), VALUE.nullable())
            .optional()
            .describe('Null: restore the default. Omitted settings are unchanged.'),
        })
        .meta({ examples: [{ settings: { 'cleanup.policy': 'compact', 'retention.ms': null } }] }),
      reply: TOPIC,
      failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
      risk: 'data-loss',
      preview: async ({ params: { name }, body, estimate }) => {
        const { partitions, replicas, settings = {} } = await withoutRepeats(name, body, show)
        const { topics } = deps
        const topic = await requireTopic(deps, name)
        if (partitions !== undefined) throwIfRefused(await topics.changes.grow(name, partitions, { validateOnly: true }))
        const entry = throwIfRefused(await topics.changes.alter(name, changesOf(settings), { validateOnly: true, factor: replicas }))
        const effects = topics.effectsOf(name, topic, entry).map(async ({ keeps, ...effect }) => {
          const loss = keeps && (await estimate(estimateLoss(deps, stats, topic, keeps)))
          return loss?.messages ? { ...effect, estimate: loss } : effect
        })
        return await Promise.all(effects)
      },
    },
    async ({ params: { name }, body }) => {
      const { partitions, replicas, settings } = await withoutRepeats(name, body, show)
      const { changes } = deps.topics
      // Validate first, so that an error in either part changes nothing.
      if (partitions !== undefined) throwIfRefused(await changes.grow(name, partitions, { validateOnly: true }))
      if ((settings ?? replicas) !== undefined) throwIfRefused(await changes.alter(name, changesOf(settings ?? {}), { factor: replicas }))
      if (partitions !== undefined) throwIfRefused(await changes.grow(name, partitions))
      return await show(name)
    },
  )

/**
 * A topic that is sent back as it was shown repeats its counts, and asks for no change of them. The shown replicas may be fewer than the
 * topic's factor, which must not drop to the size of today's cluster.
 */
async function withoutRepeats<
  Change extends Partial<Record<'partitions' | 'replicas', number | undefined>> & { readonly settings?: unknown },
>(name: string, change: Change, show: Show): Promise<Change> {
  if (change.partitions === undefined || change.settings === undefined) return change
  const current = await show(name)
  const changed = (key: 'partitions' | 'replicas') => (change[key] === current[key] ? undefined : change[key])
  return { ...change, partitions: changed('partitions'), replicas: changed('replicas') }
}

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

/** Falls back to this node's cached topic when the meta service is unreachable. */
async function requireTopic({ topics }: TopicDeps, name: string): Promise<KnownTopic> {
  await topics.upToDate().catch((error: unknown) => {
    if (topics.byName(name) === undefined) throw error
  })
  const topic = topics.byName(name)
  if (topic === undefined) throw failureOf(unknownTopic(name))
  if (topic.isInternal) throw new PlatformError(ERROR_CODES.notFound, OFFSETS_TOPIC_USE)
  return topic
}

function topicReply({ context }: TopicDeps, topic: KnownTopic, found: ClusterPartitionStats): z.input<typeof TOPIC> {
  const { name, filter, partitionCount, settings } = topic
  const replicas = context.liveness === undefined ? 1 : (topic.replicas ?? context.config().engine.defaultReplicas)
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

const changesOf = (settings: Readonly<Record<string, z.output<typeof VALUE> | null>>): readonly SettingChange[] =>
  Object.entries(settings).map(([name, value]) =>
    value === null ? { name, operation: 'delete', value } : { name, operation: 'set', value: String(value) },
  )

function throwIfRefused<Outcome>(outcome: Outcome | Refusal): Outcome {
  if (outcome instanceof Refusal) throw failureOf(outcome)
  return outcome
}

function failureOf({ error, message }: Refusal): PlatformError {
  const field = FIELDS.get(error)
  if (field !== undefined) return new RequestProblem([{ field, message }])
  return new PlatformError(error === KAFKA_ERROR.unknownTopicOrPartition ? ERROR_CODES.notFound : ERROR_CODES.conflict, message)
}
