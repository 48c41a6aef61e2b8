// SPDX-License-Identifier: Apache-2.0
// The members of a group as tools and operators see them, whatever its protocol.
import type { KafkaTopics } from '../topic/topic.ts'
import { NO_BYTES } from './core/classic-member.ts'
import type { ConsumerGroup } from './core/consumer-group.ts'
import { type ConsumerMember, EPOCH } from './core/consumer-member.ts'
import { encodeAssignment, encodeSubscription } from './core/consumer-protocol.ts'
import type { TopicPartitions } from './core/membership.ts'
import { listPartitions, type PartitionSet } from './core/partition-set.ts'
import type { ShareGroup } from './core/share-group.ts'
import type { AnyGroup } from './loaded-group.ts'

export interface MemberView {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly host: string
  /** Encoded as in the classic protocol. */
  readonly metadata: Buffer
  readonly assignment: Buffer
}

/** Presents all group types in the classic form, for older tools. A rebalancing classic group has no metadata. */
export function memberViews(topics: KafkaTopics, group: AnyGroup): readonly MemberView[] {
  if (group.type === 'consumer') {
    return group.members.map(({ id, profile, assigned }) => ({
      memberId: id,
      instanceId: profile.instanceId,
      clientId: profile.clientId,
      host: profile.host,
      metadata: encodeSubscription(group.topicNamesOf(profile)),
      assignment: encodeAssignment(namedPartitions(topics, assigned)),
    }))
  }
  if (group.type === 'share') {
    return group.members.map((member) => ({
      ...member,
      instanceId: null,
      metadata: encodeSubscription(member.topicNames),
      assignment: encodeAssignment(group.assignmentOf(member)),
    }))
  }
  const isStable = group.state === 'Stable'
  return group.members.map(({ id, offer, assignment }) => ({
    memberId: id,
    instanceId: offer.instanceId,
    clientId: offer.clientId,
    host: offer.host,
    metadata: (isStable ? offer.protocols.get(group.protocolName ?? '') : undefined) ?? NO_BYTES,
    assignment,
  }))
}

/** Includes the partitions that the member has yet to revoke, and those that wait for a static member's return. */
export const heldBy = ({ epoch, assigned, revoking, target }: ConsumerMember): PartitionSet =>
  epoch === EPOCH.away ? target : new Set([...assigned, ...revoking])

/** The existing topics that the members subscribe to, or still hold after they have changed their subscription. */
export function topicsNamedBy(topics: KafkaTopics, group: ConsumerGroup | ShareGroup): readonly string[] {
  const held = group.type === 'consumer' ? group.members.flatMap((member) => namedPartitions(topics, heldBy(member))) : []
  return [...new Set([...group.subscribedTopics(), ...held.map(({ name }) => name)])].filter((name) => topics.byName(name) !== undefined)
}

/** The name of the assignor in force; empty while there is none. */
export function assignorOf(group: AnyGroup): string {
  if (group.type !== 'classic') return group.assignor
  return group.state === 'Stable' ? (group.protocolName ?? '') : ''
}

/** Adds topic names, omitting deleted topics. */
export const namedPartitions = (topics: KafkaTopics, set: PartitionSet): readonly (TopicPartitions & { readonly topicId: string })[] =>
  listPartitions(set).flatMap(({ topicId, partitions }) => {
    const name = topics.byId(topicId)?.name
    return name === undefined ? [] : { topicId, name, partitions }
  })
