// SPDX-License-Identifier: Apache-2.0
// Asks the source for its groups, their offsets and their members.
import { kafkaErrorOf, responseError, throwIfError } from '../client/client-error.ts'
import type { KafkaClient } from '../client/kafka-client.ts'
import { type CommittedOffset, committedOffsets } from '../client/offsets.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { decodeAssignment } from '../group/core/consumer-protocol.ts'
import { CONSUMER_GROUP_DESCRIBE, DESCRIBE_GROUPS, LIST_GROUPS } from '../group/message/admin-messages.ts'
import { DESCRIBE_SHARE_GROUP_OFFSETS, SHARE_GROUP_DESCRIBE } from '../share/share-api.ts'
import type { NamePatterns } from './name-patterns.ts'
import { incompleteListing, type Problem } from './problem.ts'

export interface SourceGroup {
  readonly isShare: boolean
  readonly offsets: readonly CommittedOffset[]
}

/** The errors by which a broker says that it has no group of the requested type. */
const OTHER_TYPE: readonly (number | undefined)[] = [KAFKA_ERROR.groupIdNotFound, KAFKA_ERROR.unsupportedVersion]

/** The groups that match a wildcard. Kafka lists only the groups that the user may describe. */
export async function listGroups(client: KafkaClient, patterns: NamePatterns): Promise<readonly string[]> {
  if (!patterns.hasWildcards) return []
  const { brokers } = await client.metadata([])
  const responses = await Promise.all(brokers.map((broker) => client.request(broker, LIST_GROUPS, {})))
  for (const { error } of responses) throwIfError(error, 'listing the groups')
  return responses.flatMap(({ groups }) => groups.map(({ groupId }) => groupId)).filter((name) => patterns.matches(name))
}

/** The problems of the patterns that match more than the user may describe, by pattern. */
export async function hiddenGroups(client: KafkaClient, { probes }: NamePatterns): Promise<ReadonlyMap<string, Problem>> {
  const hidden = new Map<string, Problem>()
  for (const { pattern, name } of probes)
    await unlessOtherType(committedOffsets(client, name, [])).catch((error: unknown) => {
      if (kafkaErrorOf(error) !== KAFKA_ERROR.groupAuthorizationFailed) throw error
      hidden.set(pattern, incompleteListing('group', pattern))
    })
  return hidden
}

/** An unknown group has no offsets. */
export async function readGroup(client: KafkaClient, name: string): Promise<SourceGroup> {
  const offsets = (await unlessOtherType(committedOffsets(client, name, null))) ?? []
  const shared = offsets.length > 0 ? undefined : await unlessOtherType(shareOffsets(client, name))
  return shared?.length ? { isShare: true, offsets: shared } : { isShare: false, offsets }
}

async function shareOffsets(client: KafkaClient, groupId: string): Promise<readonly CommittedOffset[]> {
  const { groups } = await client.requestCoordinator(groupId, DESCRIBE_SHARE_GROUP_OFFSETS, { groups: [{ groupId, topics: null }] })
  return answerOf(client, groupId, groups).topics.flatMap(({ name, partitions }) =>
    partitions.flatMap(({ index, offset, error }) => {
      throwIfError(error, `reading the offset of the group ${groupId} in ${name}-${index}`)
      return offset < 0 ? [] : { topic: name, partition: index, offset, metadata: null }
    }),
  )
}

/**
 * The topics that are assigned to each member. Each group protocol has its own request, and DescribeGroups calls a group of another
 * protocol dead.
 */
export async function readMembers(client: KafkaClient, name: string): Promise<readonly (readonly string[])[]> {
  const request = { groupIds: [name] }
  const namesOf = (topics: readonly { readonly name: string }[]): readonly string[] => topics.map((topic) => topic.name)
  const describeConsumerGroup = async () =>
    answerOf(client, name, (await client.requestCoordinator(name, CONSUMER_GROUP_DESCRIBE, request)).groups).members
  const describeShareGroup = async () =>
    answerOf(client, name, (await client.requestCoordinator(name, SHARE_GROUP_DESCRIBE, request)).groups).members
  const describeClassicGroup = async () =>
    answerOf(client, name, (await client.requestCoordinator(name, DESCRIBE_GROUPS, request)).groups).members
  const members = (await unlessOtherType(describeConsumerGroup())) ?? (await unlessOtherType(describeShareGroup()))
  if (members !== undefined) return members.map(({ assignment }) => namesOf(assignment.topics))
  return ((await unlessOtherType(describeClassicGroup())) ?? []).map(({ assignment }) => namesOf(decodeAssignment(assignment)))
}

function answerOf<Answer extends { readonly error: number }>(client: KafkaClient, name: string, [answer]: readonly Answer[]): Answer {
  if (answer?.error === KAFKA_ERROR.none) return answer
  if (!OTHER_TYPE.includes(answer?.error)) client.forgetCoordinator(name)
  throw responseError(answer?.error ?? KAFKA_ERROR.unknownServerError, `describing the group ${name}`)
}

const unlessOtherType = <Result>(request: Promise<Result>): Promise<Result | undefined> =>
  request.catch((error: unknown) => {
    if (OTHER_TYPE.includes(kafkaErrorOf(error))) return undefined
    throw error
  })
