// SPDX-License-Identifier: Apache-2.0
// Looks up the bounds of remote partitions, and the offsets that a group has committed.
import { groupBy } from '#base/collection/group-by'
import type { BrokerAddress } from '#contract/client/kafka-gateway'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { LIST_OFFSETS, READ_COMMITTED } from '../fetch/fetch-api.ts'
import { OFFSET_FETCH } from '../group/message/offset-messages.ts'
import { outage, responseError, throwIfError } from './client-error.ts'
import type { KafkaClient } from './kafka-client.ts'

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

export interface CommittedOffset extends TopicPartition {
  readonly offset: number
  readonly metadata: string | null
}

/** The log start offset, the last stable offset and the high watermark, as ListOffsets asks for them. */
const BOUNDS = {
  earliest: { timeMs: -2, isolation: 0 },
  stable: { timeMs: -1, isolation: READ_COMMITTED },
  latest: { timeMs: -1, isolation: 0 },
} as const

/** The last version that reads a single group. Kafka 4 still has it. */
const OFFSET_FETCH_VERSION_MAX = 7

/** Rejects unless every partition has an answer. */
export async function listOffsets<Partition extends TopicPartition>(
  client: KafkaClient,
  partitions: readonly Partition[],
  bound: keyof typeof BOUNDS,
): Promise<Map<Partition, number>> {
  const names = [...new Set(partitions.map(({ topic }) => topic))]
  const topics = new Map((await client.topics(names)).map((topic) => [topic.name, topic]))
  const byLeader = groupBy(partitions, ({ topic, partition }) => {
    const metadata = topics.get(topic)
    const leader = metadata?.partitions[partition]?.leader
    if (leader !== undefined) return leader
    client.invalidate(topic)
    throw responseError(metadata?.error || KAFKA_ERROR.leaderNotAvailable, `listing the offsets of ${topic}-${partition}`)
  })
  try {
    return new Map((await Promise.all([...byLeader].map(([leader, led]) => listAt(client, leader, led, bound)))).flat())
  } catch (error) {
    for (const name of names) client.invalidate(name)
    throw error
  }
}

async function listAt<Partition extends TopicPartition>(
  client: KafkaClient,
  leader: BrokerAddress,
  partitions: readonly Partition[],
  bound: keyof typeof BOUNDS,
): Promise<(readonly [Partition, number])[]> {
  const { timeMs, isolation } = BOUNDS[bound]
  const topics = [...groupBy(partitions, ({ topic }) => topic)].map(([name, ofTopic]) => ({
    name,
    partitions: ofTopic.map(({ partition }) => ({ index: partition, timeMs })),
  }))
  const response = await client.request(leader, LIST_OFFSETS, { isolation, topics })
  const answers = new Map(response.topics.flatMap((topic) => topic.partitions.map((each) => [`${topic.name}-${each.index}`, each])))
  return partitions.map((partition) => {
    const name = `${partition.topic}-${partition.partition}`
    const { error = KAFKA_ERROR.none, offset = -1 } = answers.get(name) ?? {}
    throwIfError(error, `listing the offsets of ${name}`)
    if (offset < 0) throw outage(`listing the offsets of ${name}: the response has none`)
    return [partition, offset]
  })
}

/** Omits the partitions without a committed offset. Null names all topics. */
export async function committedOffsets(
  client: KafkaClient,
  group: string,
  topics: readonly { readonly name: string; readonly partitions: readonly number[] }[] | null,
): Promise<readonly CommittedOffset[]> {
  const response = await client.requestCoordinator(
    group,
    OFFSET_FETCH,
    { groupId: group, topics },
    { versionMax: OFFSET_FETCH_VERSION_MAX },
  )
  if (response.error !== KAFKA_ERROR.none) client.forgetCoordinator(group)
  throwIfError(response.error, `reading the offsets of the group ${group}`)
  return response.topics.flatMap(({ name, partitions }) =>
    partitions.flatMap(({ index, offset, metadata, error }) => {
      throwIfError(error, `reading the offset of the group ${group} in ${name}-${index}`)
      return offset < 0 ? [] : [{ topic: name, partition: index, offset, metadata }]
    }),
  )
}
