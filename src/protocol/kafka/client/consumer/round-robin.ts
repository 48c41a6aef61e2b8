// SPDX-License-Identifier: Apache-2.0
// The round-robin assignor, which the leader of a group runs.
import { groupBy } from '#base/collection/group-by'
import { decodeSubscription, encodeAssignment } from '../../group/core/consumer-protocol.ts'

/** The name that kafkajs uses. Earlier releases consume with kafkajs, and must share a group with this one during a rolling upgrade. */
export const ROUND_ROBIN = 'RoundRobinAssigner'

export interface Subscriber {
  readonly memberId: string
  readonly topics: readonly string[]
}

export const subscribersOf = (members: readonly { readonly memberId: string; readonly metadata: Buffer }[]): readonly Subscriber[] =>
  members.map(({ memberId, metadata }) => ({ memberId, topics: decodeSubscription(metadata) ?? [] }))

/** Deals out each topic's partitions to its subscribers. Every member gets an assignment, if only an empty one. */
export function assignRoundRobin(
  subscribers: readonly Subscriber[],
  partitionCounts: ReadonlyMap<string, number>,
): readonly { readonly memberId: string; readonly assignment: Buffer }[] {
  const members = subscribers
    .toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1))
    .map((subscriber) => ({ ...subscriber, assigned: [] as { readonly topic: string; readonly partition: number }[] }))
  let turn = 0
  for (const [topic, count] of partitionCounts) {
    const candidates = members.filter(({ topics }) => topics.includes(topic))
    for (let partition = 0; partition < count; partition++) candidates[turn++ % candidates.length]?.assigned.push({ topic, partition })
  }
  return members.map(({ memberId, assigned }) => {
    const byTopic = [...groupBy(assigned, ({ topic }) => topic)]
    const topics = byTopic.map(([name, ofTopic]) => ({ name, partitions: ofTopic.map(({ partition }) => partition) }))
    return { memberId, assignment: encodeAssignment(topics) }
  })
}
