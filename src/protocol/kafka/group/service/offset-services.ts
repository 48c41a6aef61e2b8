// SPDX-License-Identifier: Apache-2.0
// OffsetFetch and OffsetDelete.

import { ignoreFailure } from '#base/error'
import type { RequestOf, ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import type { TopicPartition } from '../../fetch/partition-ends.ts'
import { type Caller, type Service, serve } from '../../service.ts'
import { hasPartition } from '../../topic/topic.ts'
import { noteViewLag } from '../../topic/topic-notices.ts'
import { noteReader, startsAtZero } from '../added-partitions.ts'
import { type CommittedOffset, shownEpochOf } from '../core/offset-table.ts'
import { partitionKey } from '../core/partition-set.ts'
import type { LoadedGroup } from '../loaded-group.ts'
import { OFFSET_DELETE, OFFSET_FETCH } from '../message/offset-messages.ts'
import { forEachGroup } from './each-group.ts'
import type { GroupDeps } from './group-deps.ts'
import { refreshTopics } from './named-topics.ts'

type GroupRequest = RequestOf<typeof OFFSET_FETCH>['groups'][number] & { readonly requiresStable: boolean }
type Fetched = NonNullable<ResponseOf<typeof OFFSET_FETCH>['groups']>[number]
type Deleted = ResponseOf<typeof OFFSET_DELETE>

const FROM_START: CommittedOffset = { offset: 0, leaderEpoch: -1, metadata: '', committedAtMs: 0 }

export const offsetServices = (deps: GroupDeps): readonly Service[] => [
  serve(OFFSET_FETCH, async ({ groupId, topics, groups, requiresStable }, { caller, version }) => {
    if (version >= 8)
      return { groups: await forEachGroup(deps, groups, (requested) => fetchOffsets(deps, caller, { ...requested, requiresStable })) }
    const fetched = await fetchOffsets(deps, caller, { groupId, topics, memberId: null, epoch: -1, requiresStable })
    if (version >= 2 || fetched.error === KAFKA_ERROR.none) return fetched
    // Version 1 has no top-level error code.
    return {
      topics: topics?.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map((index) => partitionResult(index, undefined, fetched.error)),
      })),
    }
  }),
  serve(OFFSET_DELETE, (request, { caller }) => deleteOffsets(deps, caller, request)),
]

/** Consumers resume from these offsets, so they must be persisted and come from the current coordinator. */
async function fetchOffsets(deps: GroupDeps, caller: Caller, requested: GroupRequest): Promise<Fetched> {
  const { groupId, memberId, epoch } = requested
  const refusal = (error: KafkaError): Fetched => ({ groupId, topics: [], error })
  const answer = (group: LoadedGroup | undefined): Fetched => ({
    groupId,
    topics: offsetsOf(deps, caller, group, requested),
    error: KAFKA_ERROR.none,
  })
  if (!caller.permissions.may('describe', 'group', groupId)) return refusal(KAFKA_ERROR.groupAuthorizationFailed)
  if (!(await refreshTopics(deps, requested.topics ?? []))) return refusal(KAFKA_ERROR.notCoordinator)
  const found = async (group: LoadedGroup): Promise<Fetched> => {
    const restarting = deps.coordinator.rewinder.restartReplaced(group, partitionsOf(deps, requested))
    if (restarting !== undefined && !(await restarting.then(() => true, ignoreFailure))) return refusal(KAFKA_ERROR.notCoordinator)
    const { members } = group
    const isOfMember = members.type === 'consumer' && (epoch >= 0 || Boolean(memberId))
    const error = isOfMember ? members.checkFetch(memberId ?? '', epoch) : KAFKA_ERROR.none
    const fetched = error === KAFKA_ERROR.none ? answer(group) : refusal(error)
    return (await group.confirmed()) ? fetched : refusal(KAFKA_ERROR.notCoordinator)
  }
  return await deps.coordinator.use(groupId, 'find', found, (error) =>
    error === KAFKA_ERROR.groupIdNotFound ? answer(undefined) : refusal(error),
  )
}

function offsetsOf({ topics }: GroupDeps, caller: Caller, group: LoadedGroup | undefined, requested: GroupRequest): Fetched['topics'] {
  const { permissions } = caller
  const unstable = requested.requiresStable ? group?.staged.partitions() : undefined
  const resultOf = (topicId: string, index: number, offset: CommittedOffset | undefined): ReturnType<typeof partitionResult> =>
    unstable?.has(partitionKey(topicId, index)) === true
      ? partitionResult(index, undefined, KAFKA_ERROR.unstableOffsetCommit)
      : partitionResult(index, offset)
  if (requested.topics === null) {
    return [...(group?.offsets.topics ?? [])].flatMap(([id, offsets]) => {
      const topic = topics.byId(id)
      if (topic === undefined || !permissions.can('describeOffsets', 'topic', topic.name, topic.filter)) return []
      // Consumers name their partitions, so this is a tool.
      if (topic.filter !== undefined) noteViewLag(caller, topic)
      return {
        name: topic.name,
        partitions: [...offsets].map(([index, offset]) => resultOf(id, index, offset)).sort((a, b) => a.index - b.index),
      }
    })
  }
  const answered = new Set<CommittedOffset>()
  return requested.topics.map(({ name, partitions }) => {
    const topic = topics.byName(name)
    const error = permissions.may('describeOffsets', 'topic', name, topic?.filter) ? KAFKA_ERROR.none : KAFKA_ERROR.topicAuthorizationFailed
    if (topic !== undefined && group !== undefined && error === KAFKA_ERROR.none) noteReader(group, topic)
    const offsets = partitions.flatMap((index) => {
      if (topic === undefined || error !== KAFKA_ERROR.none) return partitionResult(index, undefined, error)
      const offset = group?.offsets.get(topic.id, index)
      if (offset === undefined && group !== undefined && startsAtZero(group, topic, index)) return resultOf(topic.id, index, FROM_START)
      // Skip duplicates: offset metadata would amplify the response a thousandfold.
      if (offset !== undefined && answered.has(offset)) return []
      if (offset !== undefined) answered.add(offset)
      return resultOf(topic.id, index, offset)
    })
    return { name, partitions: offsets }
  })
}

const partitionsOf = ({ topics }: GroupDeps, requested: GroupRequest): readonly TopicPartition[] =>
  (requested.topics ?? []).flatMap(({ name, partitions }) => {
    const topic = topics.byName(name)
    return topic === undefined ? [] : partitions.map((index) => ({ topic, index }))
  })

const partitionResult = (
  index: number,
  committed: CommittedOffset | undefined,
  error: number = KAFKA_ERROR.none,
): Fetched['topics'][number]['partitions'][number] => ({
  index,
  offset: committed?.offset ?? -1,
  leaderEpoch: shownEpochOf(committed),
  metadata: committed?.metadata ?? '',
  error,
})

async function deleteOffsets(
  deps: GroupDeps,
  { permissions }: Caller,
  { groupId, topics }: RequestOf<typeof OFFSET_DELETE>,
): Promise<Deleted> {
  const refusal = (error: KafkaError): Deleted => ({ error, topics: [] })
  if (!permissions.may('delete', 'group', groupId)) return refusal(KAFKA_ERROR.groupAuthorizationFailed)
  if (groupId === '') return refusal(KAFKA_ERROR.invalidGroupId)
  if (!(await refreshTopics(deps, topics))) return refusal(KAFKA_ERROR.notCoordinator)
  const found = async (group: LoadedGroup): Promise<Deleted> => {
    if (group.members.type === 'share') return refusal(KAFKA_ERROR.groupIdNotFound)
    const subscribed = group.members.subscribedTopics()
    if (subscribed === undefined) return refusal(KAFKA_ERROR.nonEmptyGroup)
    const remove = (name: string, index: number): KafkaError => {
      const topic = deps.topics.byName(name)
      if (!permissions.may('read', 'topic', name, topic?.filter)) return KAFKA_ERROR.topicAuthorizationFailed
      if (!hasPartition(topic, index)) return KAFKA_ERROR.unknownTopicOrPartition
      if (subscribed.has(name)) return KAFKA_ERROR.groupSubscribedToTopic
      group.deleteOffset(topic.id, index)
      return KAFKA_ERROR.none
    }
    const outcomes = group.step(() =>
      topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(({ index }) => ({ index, error: remove(name, index) })) })),
    )
    return (await group.confirmed()) ? { error: KAFKA_ERROR.none, topics: outcomes } : refusal(KAFKA_ERROR.notCoordinator)
  }
  return await deps.coordinator.use(groupId, 'find', found, refusal)
}
