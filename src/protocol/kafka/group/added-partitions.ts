// SPDX-License-Identifier: Apache-2.0
// A consumer learns of a view's new partition with its next metadata refresh, and `auto.offset.reset=latest` would skip what arrived
// before. A group that was reading the view therefore starts such a partition at offset 0.
import type { KafkaTopic, KafkaTopics } from '../topic/topic.ts'
import type { ViewGrowthNotifier } from '../topic/view/view-growth-notifier.ts'
import type { LoadedGroup } from './loaded-group.ts'

/** Whether the group starts a partition at offset 0 if it has committed no offset there. */
export function startsAtZero(
  { offsets, viewSizes }: LoadedGroup,
  { id, partitionCount, firstAddedPartition }: KafkaTopic,
  index: number,
): boolean {
  const first = offsets.topics.has(id) ? firstAddedPartition : viewSizes.get(id)
  return first !== undefined && index >= first && index < partitionCount
}

/** Some clients commit nothing until they get a message, so a request for offsets also counts as reading. */
export function noteReader({ members, viewSizes }: LoadedGroup, { id, filter, partitionCount }: KafkaTopic): void {
  if (filter !== undefined && members.size > 0 && !viewSizes.has(id)) viewSizes.set(id, partitionCount)
}

/** Whether a classic group is due for a rebalance, because a view that it subscribes to has grown. True once for each notice. */
export function hasGrownView(group: LoadedGroup, topics: KafkaTopics, growth: ViewGrowthNotifier<LoadedGroup>): boolean {
  const { viewSizes, topicIds, members } = group
  return [...viewSizes.keys(), ...topicIds]
    .flatMap((id) => topics.byId(id) ?? [])
    .filter((topic) => growth.shouldNotify(group, topic, viewSizes.get(topic.id)))
    .some(({ name }) => members.subscribedTopics()?.has(name))
}
