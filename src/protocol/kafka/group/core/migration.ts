// SPDX-License-Identifier: Apache-2.0
// Online migration (KIP-848). A classic group becomes a consumer group when its first member of the consumer protocol joins, and a
// classic group again when the last one leaves. Both functions leave their argument unchanged.
import { must } from '#base/assert'
import { ClassicGroup } from './classic-group.ts'
import { type ClassicMember, classicMember, isWaiting } from './classic-member.ts'
import { assignmentBytesOf, assignmentOf, classicSubscriberOf } from './classic-subscriber.ts'
import { ConsumerGroup } from './consumer-group.ts'
import { type ConsumerMember, consumerMember, type TopicCatalogue } from './consumer-member.ts'
import { CONSUMER_PROTOCOL_TYPE, hasUserData } from './consumer-protocol.ts'
import { PartitionHolders, without } from './partition-set.ts'

/** Assignors whose members work without the user data of their assignments. librdkafka fills it in for all of them. */
const BUILT_IN_ASSIGNORS: ReadonlySet<string | null> = new Set(['range', 'roundrobin', 'sticky', 'cooperative-sticky'])

/**
 * Returns the consumer group, or why there can be none.
 *
 * A member holds its assignment, and also what it owned at its last join: during a cooperative rebalance it still consumes partitions
 * that its assignment omits. Such a claim may be outdated, so it must be revoked if another member holds the partition too.
 */
export function upgrade(group: ClassicGroup, catalogue: TopicCatalogue, nowMs: number): ConsumerGroup | string {
  if (group.protocolType !== CONSUMER_PROTOCOL_TYPE) return `its members are of the protocol type '${group.protocolType}'`
  if (!BUILT_IN_ASSIGNORS.has(group.protocolName) && group.members.some(({ assignment }) => hasUserData(assignment)))
    return `its assignor '${group.protocolName}' sends user data, which the coordinator's assignors cannot produce`
  const members: ConsumerMember[] = []
  const holders = new PartitionHolders()
  for (const former of group.members) {
    const subscriber = classicSubscriberOf(former.offer, catalogue)
    if (subscriber === undefined) return 'the subscription of a member is malformed'
    // A new member owns nothing, and may not know its id.
    if (former.isNew) continue
    const target = assignmentOf(former.assignment, catalogue)
    const assigned = new Set([...target, ...subscriber.owned])
    const epoch = former.epoch ?? group.generation
    holders.add(assigned)
    members.push({
      ...consumerMember(former.id, subscriber.profile),
      epoch,
      previousEpoch: epoch,
      commitEpochMin: epoch,
      assigned,
      target,
      expiresMs: isWaiting(former) ? nowMs + former.offer.sessionTimeoutMs : former.expiresMs,
      missedSinceMs: former.missedSinceMs,
    })
  }
  for (const member of members) {
    member.revoking = new Set([...without(member.assigned, member.target)].filter((key) => holders.count(key) > 1))
    member.assigned = without(member.assigned, member.revoking)
    // Assignments are empty until the leader has synced. The claims keep the partitions in place then.
    if (member.target.size === 0) member.target = member.assigned
  }
  return ConsumerGroup.of(catalogue, group.generation, members)
}

/** For a group whose members are all classic. It rebalances, so that it gets a leader and the members' own assignor applies again. */
export function downgrade(group: ConsumerGroup, catalogue: TopicCatalogue, nowMs: number): ClassicGroup {
  const members = group.members.map((member): ClassicMember => {
    const { id, profile, epoch, expiresMs, missedSinceMs } = member
    const { instanceId, clientId, host, rebalanceTimeoutMs, classic } = profile
    const offer = { instanceId, clientId, host, rebalanceTimeoutMs, ...must(classic, 'all members are classic') }
    const assignment = assignmentBytesOf(member, catalogue)
    return { ...classicMember(id, offer, nowMs), isNew: false, assignment, epoch, expiresMs, missedSinceMs }
  })
  return ClassicGroup.rebalancing(group.generation, members, nowMs)
}
