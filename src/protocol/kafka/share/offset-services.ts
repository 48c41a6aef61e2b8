// SPDX-License-Identifier: Apache-2.0
// DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets.
import { LoopShare } from '#base/async/loop-share'
import { isPlatformError } from '#base/error'
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { NO_UUID } from '../codec/field.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { Access } from '../group/coordinator.ts'
import type { ShareGroup } from '../group/core/share-group.ts'
import type { LoadedGroup } from '../group/loaded-group.ts'
import { LagCalculator } from '../group/operator/lag.ts'
import { forEachGroup } from '../group/service/each-group.ts'
import { type Caller, type Service, serve } from '../service.ts'
import { notAuthorized, Refusal, unknownTopic } from '../topic/refusal.ts'
import { hasPartition, type KafkaTopic } from '../topic/topic.ts'
import { ALTER_SHARE_GROUP_OFFSETS, DELETE_SHARE_GROUP_OFFSETS, DESCRIBE_SHARE_GROUP_OFFSETS } from './share-api.ts'
import { invalid, NOT_A_SHARE_GROUP, type Outcome, refusalOf, type ShareDeps } from './share-deps.ts'
import { partitionsOf } from './share-partitions.ts'

type DescribeRequest = RequestOf<typeof DESCRIBE_SHARE_GROUP_OFFSETS>['groups'][number]
type Described = Omit<ResponseOf<typeof DESCRIBE_SHARE_GROUP_OFFSETS>['groups'][number], 'groupId'>
type Altered = ResponseOf<typeof ALTER_SHARE_GROUP_OFFSETS>
type Deleted = ResponseOf<typeof DELETE_SHARE_GROUP_OFFSETS>

export const shareOffsetServices = (deps: ShareDeps): readonly Service[] => [
  serve(DESCRIBE_SHARE_GROUP_OFFSETS, async ({ groups }, { caller }) => ({
    groups: await forEachGroup(deps, groups, async (request) => ({
      groupId: request.groupId,
      ...(await describe(deps, caller, request).catch(asRetriable)),
    })),
  })),
  serve(ALTER_SHARE_GROUP_OFFSETS, (request, { caller }) => alter(deps, caller, request).catch(asRetriable)),
  serve(DELETE_SHARE_GROUP_OFFSETS, (request, { caller }) => remove(deps, caller, request).catch(asRetriable)),
]

function asRetriable(error: unknown): Refusal {
  if (!isPlatformError(error)) throw error
  return new Refusal(KAFKA_ERROR.coordinatorNotAvailable, error.message)
}

/** An unknown group, topic or partition has no offset, which is not an error. A log that is down fails only its own partitions. */
async function describe(deps: ShareDeps, caller: Caller, request: DescribeRequest): Promise<Described> {
  const { permissions } = caller
  const { groupId } = request
  if (!permissions.may('describe', 'group', groupId)) return { error: KAFKA_ERROR.groupAuthorizationFailed }
  await deps.topics.upToDate()
  const error = await deps.coordinator.ensureLoaded(groupId, 'find')
  const loaded = deps.coordinator.loaded(groupId)
  if (loaded === undefined && error !== KAFKA_ERROR.groupIdNotFound) return { error: error || KAFKA_ERROR.notCoordinator }
  const group = loaded?.members.type === 'share' ? loaded : undefined
  const own = (group?.topicIds ?? []).flatMap((id) => deps.topics.byId(id) ?? [])
  const named = request.topics && new Set(request.topics.map(({ name }) => name))
  const needed = own.filter(({ name }) => named?.has(name) ?? true).flatMap(partitionsOf)
  const failures = new Map(
    Array.from(await deps.ends.catchUpEach(needed, caller), ([{ topic, index }, error]) => [`${topic.name} ${index}`, { error }]),
  )
  const calculator = new LagCalculator(deps.topics, deps.ends, deps.shares)
  const share = new LoopShare(deps.ports.clock)
  const visible = own.filter(({ name, filter }) => permissions.can('describeOffsets', 'topic', name, filter))
  const topics: NonNullable<Described['topics']>[number][] = []
  for (const { name, partitions } of request.topics ?? visible.map(({ name }) => ({ name, partitions: undefined }))) {
    await share.enter()
    const topic = deps.topics.byName(name)
    if (!permissions.can('describeOffsets', 'topic', name, topic?.filter)) {
      topics.push({ name, id: NO_UUID, partitions: (partitions ?? []).map((index) => ({ index, ...notAuthorized() })) })
      continue
    }
    const indexes = partitions ?? [...new Array(topic?.partitionCount ?? 0).keys()]
    const failureAt = (index: number): Outcome | undefined => failures.get(`${name} ${index}`)
    const answering = [...new Set(indexes)].filter(
      (index) => topic !== undefined && hasPartition(topic, index) && failureAt(index) === undefined,
    )
    const positions = group && topic && (await calculator.positionsOf(group, topic, answering))
    topics.push({
      name,
      id: topic?.id ?? NO_UUID,
      partitions: indexes.map((index) => ({ index, ...positions?.get(index), ...failureAt(index) })),
    })
  }
  return { topics }
}

function alter(deps: ShareDeps, caller: Caller, { groupId, topics }: RequestOf<typeof ALTER_SHARE_GROUP_OFFSETS>): Promise<Altered> {
  const reset = async (topic: KafkaTopic | Refusal, index: number, offset: number): Promise<Outcome> => {
    if (topic instanceof Refusal) return topic
    if (!hasPartition(topic, index)) return { error: KAFKA_ERROR.unknownTopicOrPartition }
    if (offset < 0 || !Number.isSafeInteger(offset)) return invalid(`${offset} is not a valid start offset.`)
    return await deps.shares.reset(groupId, { topic, index }, offset).then(
      () => ({}),
      (error: unknown) => refusalOf(error, caller),
    )
  }
  return withEmptyGroup(deps, caller, 'read', groupId, 'create', async (group, members): Promise<Altered> => {
    const found = topics.map((named) => ({ ...named, topic: readable(deps, caller, named.name) }))
    group.step(() => members.trackTopics(found.flatMap(({ name, topic }) => (topic instanceof Refusal ? [] : name))))
    if (!(await group.confirmed())) return { error: KAFKA_ERROR.notCoordinator }
    const altered = found.map(async ({ name, topic, partitions }) => ({
      name,
      id: topic instanceof Refusal ? NO_UUID : topic.id,
      partitions: await Promise.all(partitions.map(async ({ index, offset }) => ({ index, ...(await reset(topic, index, offset)) }))),
    }))
    return { topics: await Promise.all(altered) }
  })
}

function remove(deps: ShareDeps, caller: Caller, request: RequestOf<typeof DELETE_SHARE_GROUP_OFFSETS>): Promise<Deleted> {
  return withEmptyGroup(deps, caller, 'delete', request.groupId, 'find', async (group, members): Promise<Deleted> => {
    if (!(await group.confirmed())) return { error: KAFKA_ERROR.notCoordinator }
    const own = new Set(members.topicIds)
    const topics = request.topics.map(({ name }): Outcome & { name: string; id: string } => {
      const topic = readable(deps, caller, name)
      if (topic instanceof Refusal) return { name, id: NO_UUID, ...topic }
      if (own.delete(topic.id)) return { name, id: topic.id }
      return { name, id: topic.id, error: KAFKA_ERROR.unknownTopicOrPartition, message: 'The group has no offsets in this topic.' }
    })
    const removed = topics.filter(({ error }) => error === undefined)
    await deps.shares.remove(
      group.id,
      removed.map(({ id }) => id),
    )
    for (const { name } of removed) group.step(() => members.forgetTopic(name))
    return (await group.saved()) ? { topics } : { error: KAFKA_ERROR.notCoordinator }
  })
}

async function withEmptyGroup<Response>(
  { topics, coordinator }: ShareDeps,
  { permissions }: Caller,
  operation: 'read' | 'delete',
  groupId: string,
  access: Access,
  change: (group: LoadedGroup, members: ShareGroup) => Promise<Response>,
): Promise<Response | Outcome> {
  if (!permissions.may(operation, 'group', groupId)) return { error: KAFKA_ERROR.groupAuthorizationFailed }
  if (groupId === '') return { error: KAFKA_ERROR.invalidGroupId }
  await topics.upToDate()
  const found = (group: LoadedGroup): Promise<Response> | Outcome => {
    const members = access === 'create' ? group.asShare() : group.members
    if (members?.type !== 'share') return NOT_A_SHARE_GROUP
    return members.size > 0 ? new Refusal(KAFKA_ERROR.nonEmptyGroup, 'The group has members; stop them first.') : change(group, members)
  }
  return await coordinator.use<Response | Outcome>(groupId, access, found, (error) => ({ error }))
}

function readable({ topics }: ShareDeps, { permissions }: Caller, name: string): KafkaTopic | Refusal {
  const topic = topics.byName(name)
  return permissions.may('read', 'topic', name, topic?.filter) ? (topic ?? unknownTopic(name)) : notAuthorized()
}
