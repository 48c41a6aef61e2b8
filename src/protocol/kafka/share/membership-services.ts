// SPDX-License-Identifier: Apache-2.0
// ShareGroupHeartbeat and ShareGroupDescribe.
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { EPOCH } from '../group/core/consumer-member.ts'
import type { LoadedGroup } from '../group/loaded-group.ts'
import { topicsNamedBy } from '../group/member-views.ts'
import { forEachGroup } from '../group/service/each-group.ts'
import { asMember, hostOfMember, logRejection, mayDescribeTopics } from '../group/service/group-deps.ts'
import { type Call, type Caller, type Service, serve } from '../service.ts'
import { excerpt, Refusal } from '../topic/refusal.ts'
import { groupOperations } from '../topic/request/operations.ts'
import { OFFSETS_TOPIC, unsupportedIn } from '../topic/topic.ts'
import { SHARE_GROUP_DESCRIBE, SHARE_GROUP_HEARTBEAT } from './share-api.ts'
import { checkIds, invalid, NOT_A_SHARE_GROUP, type ShareDeps } from './share-deps.ts'

type Heartbeat = RequestOf<typeof SHARE_GROUP_HEARTBEAT>
type Response = ResponseOf<typeof SHARE_GROUP_HEARTBEAT>
type Described = ResponseOf<typeof SHARE_GROUP_DESCRIBE>['groups'][number]

export const membershipServices = (deps: ShareDeps): readonly Service[] => [
  serve(
    SHARE_GROUP_HEARTBEAT,
    (request, call) =>
      check(deps, request, call.caller) ??
      asMember<Response>(
        deps,
        { caller: call.caller, groupId: request.groupId, access: request.epoch === EPOCH.joining ? 'create' : 'find' },
        async (group) => {
          const response = group.step((nowMs) => heartbeat(deps, group, request, call, nowMs))
          return (await group.saved()) ? response : { error: KAFKA_ERROR.notCoordinator }
        },
        (error) => ({ error }),
      ),
    { feature: { name: 'share.version', level: 1 } },
  ),
  serve(SHARE_GROUP_DESCRIBE, async ({ groupIds, asksOperations }, { caller }) => ({
    groups: await forEachGroup(deps, groupIds, (groupId) => describe(deps, caller, groupId, asksOperations)),
  })),
]

function check({ topics }: ShareDeps, { groupId, memberId, epoch, topicNames }: Heartbeat, caller: Caller): Refusal | undefined {
  if (!caller.permissions.may('read', 'group', groupId)) return new Refusal(KAFKA_ERROR.groupAuthorizationFailed, 'Authorization failed.')
  if (epoch < EPOCH.leaving) return invalid(`${epoch} is not a valid member epoch.`)
  if (epoch === EPOCH.joining && !topicNames?.length) return invalid('A joining member must specify its topics.')
  const denied = topicNames?.find((name) => !caller.permissions.may('read', 'topic', name, topics.byName(name)?.filter))
  if (epoch === EPOCH.leaving) return checkIds(groupId, memberId)
  if (topicNames?.some((name) => topics.byName(name)?.isInternal)) return invalid(`A share group cannot read '${OFFSETS_TOPIC.name}'.`)
  if (denied !== undefined)
    return new Refusal(KAFKA_ERROR.topicAuthorizationFailed, `The ACL rules do not allow reading '${excerpt(denied)}'.`)
  for (const name of topicNames ?? []) {
    const unsupported = unsupportedIn(topics.byName(name) ?? {}, 'share groups')
    if (unsupported !== undefined) return invalid(`Cannot subscribe to '${name}': ${unsupported}.`)
  }
  return checkIds(groupId, memberId)
}

function heartbeat({ settings }: ShareDeps, group: LoadedGroup, request: Heartbeat, { caller, clientId }: Call, nowMs: number): Response {
  const { memberId, epoch } = request
  const members = epoch === EPOCH.joining ? group.asShare() : group.members
  if (members?.type !== 'share') return NOT_A_SHARE_GROUP
  if (epoch === EPOCH.leaving) return { error: members.leave(request), memberId, epoch }
  const { sessionTimeoutMs, heartbeatIntervalMs } = settings.of(group.id)
  const member = members.heartbeat({ ...request, clientId, host: hostOfMember(caller) }, { ...group.limits, sessionTimeoutMs }, nowMs)
  if (typeof member === 'number') {
    logRejection(caller, group.id, member)
    return { error: member }
  }
  const isKnown = member.epoch === epoch && request.topicNames === null
  return { memberId, epoch: member.epoch, heartbeatIntervalMs, assignment: isKnown ? null : { topics: members.assignmentOf(member) } }
}

function describe(deps: ShareDeps, caller: Caller, groupId: string, asksOperations: boolean): Described | Promise<Described> {
  const { permissions } = caller
  if (!permissions.may('describe', 'group', groupId)) return { groupId, error: KAFKA_ERROR.groupAuthorizationFailed }
  if (groupId === '') return { groupId, error: KAFKA_ERROR.invalidGroupId }
  const found = ({ members: group }: LoadedGroup): Described => {
    if (group.type !== 'share') return { groupId, ...NOT_A_SHARE_GROUP }
    if (!mayDescribeTopics(deps, caller, topicsNamedBy(deps.topics, group))) return { groupId, error: KAFKA_ERROR.topicAuthorizationFailed }
    const { state, generation: epoch, assignor } = group
    const members = group.members.map((member) => ({ ...member, assignment: { topics: group.assignmentOf(member) } }))
    return {
      groupId,
      state,
      epoch,
      assignmentEpoch: epoch,
      assignor,
      members,
      operations: asksOperations ? groupOperations(permissions, groupId) : undefined,
    }
  }
  return deps.coordinator.use(groupId, 'find', found, (error) => ({ groupId, error }))
}
