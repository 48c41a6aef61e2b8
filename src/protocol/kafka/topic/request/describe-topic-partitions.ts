// SPDX-License-Identifier: Apache-2.0
// DescribeTopicPartitions (KIP-966): the partitions of Metadata in pages, ordered by topic name. It never creates a topic.
import { inTurns } from '#base/async/turns'
import { withLiveBrokers } from '../../cluster/brokers.ts'
import { api, type RequestOf, type ResponseOf } from '../../codec/api.ts'
import { array, bool, int16, int32, list, NO_UUID, nullableString, nullableStruct, string, uuid } from '../../codec/field.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Caller, type Service, serve } from '../../service.ts'
import { orTimeout, Refusal } from '../refusal.ts'
import { checkName } from '../topic-changes.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { OPERATIONS_OMITTED, topicOperations } from './operations.ts'

/** Kafka's default for max.request.partition.size.limit. */
const PAGE_PARTITIONS_MAX = 2000
const CURSOR = nullableStruct({ name: string, index: int32 }).or(null)

export const DESCRIBE_TOPIC_PARTITIONS = api(
  { name: 'DescribeTopicPartitions', key: 75, versions: [0, 0], flexibleFrom: 0 },
  { topics: list({ name: string }), partitionsMax: int32.or(PAGE_PARTITIONS_MAX), cursor: CURSOR },
  {
    throttleMs: int32.or(0),
    topics: list({
      error: int16.or(KAFKA_ERROR.none),
      name: nullableString,
      id: uuid.or(NO_UUID),
      isInternal: bool.or(false),
      partitions: list({
        error: int16.or(KAFKA_ERROR.none),
        index: int32,
        leader: int32,
        leaderEpoch: int32.or(-1),
        replicas: array(int32),
        inSync: array(int32),
        eligibleLeaders: array(int32).or([]),
        lastKnownEligibleLeaders: array(int32).or([]),
        offline: array(int32),
      }),
      operations: int32.or(OPERATIONS_OMITTED),
    }),
    cursor: CURSOR,
  },
)

type Request = RequestOf<typeof DESCRIBE_TOPIC_PARTITIONS>
type Response = ResponseOf<typeof DESCRIBE_TOPIC_PARTITIONS>

export const describeTopicPartitionsService = (deps: TopicDeps): Service =>
  serve(DESCRIBE_TOPIC_PARTITIONS, async (request, { caller }) => {
    const { permissions } = caller
    const { topics, brokers } = deps
    const { cursor } = request
    const named = [...new Set(request.topics.map(({ name }) => name))]
    if (cursor !== null && (cursor.index < 0 || (named.length > 0 && !named.includes(cursor.name))))
      return { topics: named.map((name) => ({ name, error: KAFKA_ERROR.invalidRequest, partitions: [] })) }
    const isStale = named.some((name) => topics.byName(name) === undefined) && (await orTimeout(topics.upToDate())) instanceof Refusal
    const missing = isStale ? KAFKA_ERROR.leaderNotAvailable : KAFKA_ERROR.unknownTopicOrPartition
    const all =
      named.length > 0
        ? named
        : topics.listed().flatMap(({ name, filter }) => (permissions.can('describe', 'topic', name, filter) ? name : []))
    const names = all.filter((name) => name >= (cursor?.name ?? '')).sort()
    return await withLiveBrokers(
      brokers,
      () => pageOf(deps, request, caller, names, missing),
      (page) => page.topics.flatMap(({ partitions }) => partitions.map(({ leader }) => leader)),
    )
  })

async function pageOf(
  { context, topics, places, brokers }: TopicDeps,
  { cursor, partitionsMax }: Request,
  { permissions, listener }: Caller,
  names: readonly string[],
  missing: KafkaError,
): Promise<Response> {
  const results: Response['topics'][number][] = []
  let left = Math.max(1, Math.min(partitionsMax, PAGE_PARTITIONS_MAX))
  let next: Request['cursor'] = null
  await inTurns(context.ports.clock, names, (name) => {
    if (left === 0) {
      next ??= { name, index: 0 }
      return
    }
    const topic = topics.byName(name)
    const invalid = topic === undefined ? checkName(name)?.error : undefined
    const error = invalid ?? (permissions.can('describe', 'topic', name, topic?.filter) ? undefined : KAFKA_ERROR.topicAuthorizationFailed)
    if (topic === undefined || error !== undefined) {
      const operations = error === undefined ? topicOperations(permissions, { name }) : undefined
      results.push({ name, error: error ?? missing, partitions: [], operations })
      return
    }
    const first = name === cursor?.name ? Math.min(cursor.index, topic.partitionCount) : 0
    const length = Math.min(left, topic.partitionCount - first)
    const listed = brokers.withListener(listener)
    const partitions = Array.from({ length }, (_, at) => ({
      index: first + at,
      leaderEpoch: topics.epochs.current,
      ...places.of(topic, first + at, listed),
    }))
    results.push({ name, id: topic.id, isInternal: topic.isInternal === true, partitions, operations: topicOperations(permissions, topic) })
    left -= length
    if (first + length < topic.partitionCount) next = { name, index: first + length }
  })
  return { topics: results, cursor: next }
}
