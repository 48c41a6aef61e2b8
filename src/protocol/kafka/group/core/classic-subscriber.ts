// SPDX-License-Identifier: Apache-2.0
// Translates for the classic members of a consumer group, whose messages embed their subscriptions and name topics instead of ids.
import { type MemberMetadata, NO_BYTES } from './classic-member.ts'
import type { ConsumerMember, MemberProfile, TopicCatalogue } from './consumer-member.ts'
import { decodeAssignment, decodeSubscription, decodeSubscriptionDetails, encodeAssignment } from './consumer-protocol.ts'
import type { TopicPartitions } from './membership.ts'
import { listPartitions, type PartitionSet, partitionSetOf } from './partition-set.ts'

export interface ClassicSubscriber {
  readonly profile: MemberProfile
  /** What a cooperative member keeps consuming while it joins. An eager member has revoked everything. */
  readonly owned: PartitionSet
}

/** Undefined if the subscription is malformed. All protocols of a member carry the same topics and owned partitions. */
export function classicSubscriberOf(offer: MemberMetadata, catalogue: TopicCatalogue): ClassicSubscriber | undefined {
  const { sessionTimeoutMs, protocols, ...client } = offer
  const [metadata = NO_BYTES] = protocols.values()
  const topics = decodeSubscription(metadata)
  if (topics === undefined) return undefined
  const { owned, rackId } = decodeSubscriptionDetails(metadata)
  const topicNames = [...new Set(topics)].sort()
  return {
    profile: { ...client, rackId, topicNames, regex: null, assignor: null, classic: { sessionTimeoutMs, protocols } },
    owned: existingPartitions(owned, catalogue),
  }
}

export const assignmentOf = (bytes: Buffer, catalogue: TopicCatalogue): PartitionSet =>
  existingPartitions(decodeAssignment(bytes), catalogue)

/** Omits topics that were deleted, or that the member no longer subscribes to. */
export function assignmentBytesOf({ profile, assigned }: ConsumerMember, catalogue: TopicCatalogue): Buffer {
  const names = new Map(profile.topicNames.map((name) => [catalogue.byName(name)?.id, name]))
  return encodeAssignment(
    listPartitions(assigned).flatMap(({ topicId, partitions }) => {
      const name = names.get(topicId)
      return name === undefined ? [] : { name, partitions }
    }),
  )
}

const existingPartitions = (topics: readonly TopicPartitions[], catalogue: TopicCatalogue): PartitionSet =>
  partitionSetOf(
    topics.flatMap(({ name, partitions }) => {
      const topic = catalogue.byName(name)
      return topic === undefined ? [] : { topicId: topic.id, partitions: partitions.filter((at) => at >= 0 && at < topic.partitionCount) }
    }),
  )
