// SPDX-License-Identifier: Apache-2.0
// ListGroups, DescribeGroups, ConsumerGroupDescribe and DeleteGroups.
import type { RequestOf, ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Call, type Caller, CLUSTER_NAME, type Service, serve } from '../../service.ts'
import { groupOperations, OPERATIONS_OMITTED } from '../../topic/request/operations.ts'
import type { LoadedGroup } from '../loaded-group.ts'
import { assignorOf, heldBy, memberViews, namedPartitions, topicsNamedBy } from '../member-views.ts'
import { CONSUMER_GROUP_DESCRIBE, DELETE_GROUPS, DESCRIBE_GROUPS, LIST_GROUPS, MEMBER_TYPE } from '../message/admin-messages.ts'
import { forEachGroup } from './each-group.ts'
import { type GroupDeps, mayDescribeTopics } from './group-deps.ts'

type Described = ResponseOf<typeof DESCRIBE_GROUPS>['groups'][number]
type ConsumersDescribed = ResponseOf<typeof CONSUMER_GROUP_DESCRIBE>['groups'][number]

export const adminServices = (deps: GroupDeps): readonly Service[] => [
  serve(LIST_GROUPS, (request, { caller }) => listGroups(deps, caller, request)),
  serve(DESCRIBE_GROUPS, async ({ groupIds, asksOperations }, call) => ({
    groups: await forEachGroup(deps, groupIds, (groupId) =>
      describe(deps, call, groupId, operationsOf(call.caller, groupId, asksOperations)),
    ),
  })),
  serve(CONSUMER_GROUP_DESCRIBE, async ({ groupIds, asksOperations }, { caller }) => ({
    groups: await forEachGroup(deps, groupIds, (groupId) =>
      describeConsumers(deps, caller, groupId, operationsOf(caller, groupId, asksOperations)),
    ),
  })),
  serve(DELETE_GROUPS, async ({ groupIds }, { caller }) => ({
    results: await forEachGroup(deps, groupIds, async (groupId) => ({ groupId, error: await deleteGroup(deps, caller, groupId) })),
  })),
]

const operationsOf = ({ permissions }: Caller, groupId: string, isAsked: boolean): number =>
  isAsked ? groupOperations(permissions, groupId) : OPERATIONS_OMITTED

/** The groups of this node only: clients ask every broker. */
async function listGroups(
  { coordinator }: GroupDeps,
  { permissions }: Caller,
  request: RequestOf<typeof LIST_GROUPS>,
): Promise<ResponseOf<typeof LIST_GROUPS>> {
  if (!(await coordinator.loadAll())) return { error: KAFKA_ERROR.coordinatorLoadInProgress, groups: [] }
  const seesAll = permissions.can('describe', 'cluster', CLUSTER_NAME)
  const [isOfStates, isOfTypes] = [filterOf(request.states), filterOf(request.types)]
  const groups = [...coordinator.groups.values()]
    .map(({ id, members: { protocolType, state, type } }) => ({ groupId: id, protocolType, state, type }))
    .filter(
      ({ groupId, state, type }) => isOfStates(state) && isOfTypes(type) && (seesAll || permissions.can('describe', 'group', groupId)),
    )
  return { error: KAFKA_ERROR.none, groups }
}

function filterOf(words: readonly string[]): (word: string) => boolean {
  const wanted = new Set(words.map((word) => word.toLowerCase()))
  return (word) => wanted.size === 0 || wanted.has(word.toLowerCase())
}

/** Tools that predate version 6 may know no other request, so they also get the groups of the newer protocols. */
function describe(deps: GroupDeps, { caller, version }: Call, groupId: string, operations: number): Described | Promise<Described> {
  if (!caller.permissions.may('describe', 'group', groupId)) return { groupId, error: KAFKA_ERROR.groupAuthorizationFailed }
  const described = { groupId, error: KAFKA_ERROR.none, operations }
  const notFound = (message: string): Described =>
    version < 6 ? { ...described, state: 'Dead' } : { groupId, error: KAFKA_ERROR.groupIdNotFound, message, state: 'Dead' }
  const found = ({ members }: LoadedGroup): Described => {
    if (members.type !== 'classic' && (version >= 6 || !mayDescribeTopics(deps, caller, topicsNamedBy(deps.topics, members))))
      return notFound(`Group ${groupId} is not a classic group.`)
    return {
      ...described,
      state: members.state === 'Reconciling' ? 'CompletingRebalance' : members.state,
      protocolType: members.protocolType,
      protocolName: assignorOf(members),
      members: memberViews(deps.topics, members),
    }
  }
  return deps.coordinator.use(groupId, 'find', found, (error) =>
    error === KAFKA_ERROR.groupIdNotFound ? notFound(`Group ${groupId} not found.`) : { groupId, error },
  )
}

/** A classic group is not found: that makes clients ask with DescribeGroups. */
function describeConsumers(
  deps: GroupDeps,
  caller: Caller,
  groupId: string,
  operations: number,
): ConsumersDescribed | Promise<ConsumersDescribed> {
  if (!caller.permissions.may('describe', 'group', groupId)) return { groupId, error: KAFKA_ERROR.groupAuthorizationFailed }
  if (groupId === '') return { groupId, error: KAFKA_ERROR.invalidGroupId }
  const found = ({ members: group }: LoadedGroup): ConsumersDescribed => {
    if (group.type !== 'consumer')
      return { groupId, error: KAFKA_ERROR.groupIdNotFound, message: `it is a group of the ${group.type} protocol` }
    if (!mayDescribeTopics(deps, caller, topicsNamedBy(deps.topics, group)))
      return { groupId, error: KAFKA_ERROR.topicAuthorizationFailed, message: 'the group reads topics that the client may not describe' }
    const members = group.members.map((member) => ({
      ...member.profile,
      memberId: member.id,
      memberType: member.profile.classic === undefined ? MEMBER_TYPE.consumer : MEMBER_TYPE.classic,
      epoch: member.epoch,
      regex: member.profile.regex ?? '',
      assignment: { topics: namedPartitions(deps.topics, heldBy(member)) },
      target: { topics: namedPartitions(deps.topics, member.target) },
    }))
    const { state, generation, assignor } = group
    return { groupId, error: KAFKA_ERROR.none, state, epoch: generation, assignmentEpoch: generation, assignor, members, operations }
  }
  return deps.coordinator.use(groupId, 'find', found, (error) => ({ groupId, error }))
}

/** A Kafka ACL on the group suffices. A client that may merely use the group must also be allowed to read the topics of its offsets. */
function deleteGroup({ coordinator, topics }: GroupDeps, { permissions }: Caller, groupId: string): KafkaError | Promise<KafkaError> {
  if (!permissions.may('delete', 'group', groupId)) return KAFKA_ERROR.groupAuthorizationFailed
  const mayRead = (id: string): boolean => {
    const topic = topics.byId(id)
    return topic === undefined || permissions.may('read', 'topic', topic.name, topic.filter)
  }
  return coordinator.use<KafkaError>(
    groupId,
    'find',
    (group) =>
      permissions.can('deleteAnyOffsets', 'group', groupId) || group.topicIds.every(mayRead)
        ? coordinator.delete(group)
        : KAFKA_ERROR.groupAuthorizationFailed,
    (error) => error,
  )
}
