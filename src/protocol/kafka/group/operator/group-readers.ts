// SPDX-License-Identifier: Apache-2.0
// Where the groups that this node coordinates stand relative to one message. A consumer group is known only by its committed offsets.
import { matches } from '#base/topic-filter'
import { type MessagePlace, pageOfReaders, type ReaderPage, type ReaderState } from '#contract/client/message-readers'
import type { TopicPartition } from '../../fetch/partition-ends.ts'
import type { KafkaTopics } from '../../topic/topic.ts'
import { CONSUMER_PROTOCOL_TYPE, decodeSubscription } from '../core/consumer-protocol.ts'
import type { LoadedGroup } from '../loaded-group.ts'
import { memberViews } from '../member-views.ts'
import type { GroupDeps } from '../service/group-deps.ts'
import type { ShareState } from '../share-state.ts'

export async function groupReaders(
  { coordinator, topics, brokers }: GroupDeps,
  shares: ShareState,
  place: MessagePlace,
  after: string | undefined,
  limit: number,
): Promise<ReaderPage> {
  const partitions = partitionsOf(topics, place)
  const isWhole = partitions.length === 0 || (await coordinator.loadAll())
  const candidates = partitions.flatMap((partition) =>
    [...coordinator.groups.values()]
      .filter((group) => reads(topics, group, partition))
      .map((group) => ({ name: group.id, via: `${partition.topic.name}-${partition.index}`, group, partition })),
  )
  const page = await pageOfReaders(candidates, after, limit, async ({ group, partition }): Promise<ReaderState> => {
    const { topic, index, offset } = partition
    if (group.members.type === 'share') return (await shares.stateOf(group.id, partition, offset)) ?? 'waiting'
    return (group.offsets.topics.get(topic.id)?.get(index)?.offset ?? 0) > offset ? 'passed' : 'waiting'
  })
  return { ...page, missing: isWhole ? [] : [brokers.self] }
}

/** The partition that the message was produced to, or those of the views that show it. */
function partitionsOf(topics: KafkaTopics, place: MessagePlace): readonly (TopicPartition & { readonly offset: number })[] {
  if (place.partition !== undefined) {
    const { topicId, index, offset } = place.partition
    const topic = topics.byId(topicId)
    return topic === undefined ? [] : [{ topic, index, offset }]
  }
  return topics
    .all()
    .filter(({ filter }) => filter !== undefined && matches(filter, place.topic))
    .flatMap((topic) => Array.from({ length: topic.partitionCount }, (_, index) => ({ topic, index, offset: place.position })))
    .filter(({ topic, index }) => topics.logOf(topic, index) === place.log)
}

/** A group that has just subscribed has no offsets yet. */
const reads = (topics: KafkaTopics, { topicIds, members }: LoadedGroup, { topic }: TopicPartition): boolean =>
  topicIds.includes(topic.id) ||
  (members.protocolType === CONSUMER_PROTOCOL_TYPE &&
    memberViews(topics, members).some(({ metadata }) => decodeSubscription(metadata)?.includes(topic.name)))
