// SPDX-License-Identifier: Apache-2.0
// JoinGroup, SyncGroup, Heartbeat and LeaveGroup, for classic groups and the classic members of consumer groups.
import type { RequestOf, ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Call, type Caller, type Service, serve } from '../../service.ts'
import { ViewGrowthNotifier } from '../../topic/view/view-growth-notifier.ts'
import { hasGrownView } from '../added-partitions.ts'
import type { ClassicGroup } from '../core/classic-group.ts'
import { type Join, type JoinResult, joinError, type SyncResult, syncError } from '../core/classic-member.ts'
import type { ConsumerGroup } from '../core/consumer-group.ts'
import type { LoadedGroup } from '../loaded-group.ts'
import { HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from '../message/member-messages.ts'
import { asMember, checkGroup, type GroupDeps, hostOfMember, logRejection, randomId } from './group-deps.ts'

/** Maximum length of the client or instance id that prefixes a member id. */
const ID_PREFIX_MAX = 200
/** Clients send one protocol per assignor, and each is compared against every other member. */
const PROTOCOLS_MAX = 64
/** How long after a broker failure members may still be rediscovering their coordinator. */
const AFTER_LOSS_MS = 30_000

export const classicServices = (deps: GroupDeps): readonly Service[] => [
  serve(JOIN_GROUP, async (request, call) => {
    const answer = await join(deps, request, call)
    logRejection(call.caller, request.groupId, answer.error)
    return { ...answer, protocolName: answer.protocolName ?? (call.version < 7 ? '' : null) }
  }),
  serve(SYNC_GROUP, (request, call) => sync(deps, request, call)),
  heartbeatService(deps),
  serve(LEAVE_GROUP, (request, call) => leave(deps, request, call)),
]

function heartbeatService(deps: GroupDeps): Service {
  const growth = new ViewGrowthNotifier<LoadedGroup>(deps.ports.clock)
  return serve(HEARTBEAT, (request, call) => {
    const found = (group: LoadedGroup, members: ClassicGroup | ConsumerGroup): ResponseOf<typeof HEARTBEAT> =>
      group.step((nowMs) => {
        if (members.type === 'consumer') return { error: members.classicHeartbeat(request, nowMs) }
        if (members.isLeader(request.memberId) && hasGrownView(group, deps.topics, growth)) members.rebalance(nowMs)
        return { error: members.heartbeat(request, nowMs) }
      })
    return inClassic(deps, request.groupId, call, found, (error) => ({ error }))
  })
}

function inClassic<T>(
  deps: GroupDeps,
  groupId: string,
  { caller }: Call,
  found: (group: LoadedGroup, members: ClassicGroup | ConsumerGroup) => T | Promise<T>,
  refused: (error: KafkaError) => T,
): T | Promise<T> {
  const ifClassic = (group: LoadedGroup): T | Promise<T> =>
    group.members.type === 'share' ? refused(KAFKA_ERROR.unknownMemberId) : found(group, group.members)
  return asMember(deps, { caller, groupId, access: 'find' }, ifClassic, refused)
}

/** `begin` hands `reply` to the group. `closed` replies in its place when the client leaves or the node stops. */
async function waitFor<T>(
  caller: Caller,
  begin: (reply: (answer: T) => void) => void,
  closed: (reply: (answer: T) => void) => void,
): Promise<T> {
  let forget = (): void => {}
  const answer = await new Promise<T>((reply) => {
    begin(reply)
    forget = caller.whenClosed(() => closed(reply))
  })
  forget()
  return answer
}

function join(deps: GroupDeps, request: RequestOf<typeof JOIN_GROUP>, call: Call): JoinResult | Promise<JoinResult> {
  const { groupId, memberId, sessionTimeoutMs, protocols } = request
  const { caller } = call
  const { sessionTimeoutMin, sessionTimeoutMax, initialRebalanceDelay } = deps.coordinator.settings
  const refused = (error: KafkaError): JoinResult => joinError(error, memberId)
  const refusal = checkGroup(caller, groupId)
  if (refusal !== undefined) return refused(refusal)
  if (sessionTimeoutMs < sessionTimeoutMin || sessionTimeoutMs > sessionTimeoutMax) return refused(KAFKA_ERROR.invalidSessionTimeout)
  if (protocols.length > PROTOCOLS_MAX) return refused(KAFKA_ERROR.inconsistentGroupProtocol)
  const found = async (group: LoadedGroup): Promise<JoinResult> => {
    const members = group.forClassicJoin()
    if (members === undefined) return refused(KAFKA_ERROR.inconsistentGroupProtocol)
    const joining = joinOf(deps, request, call)
    const isAfterLoss = deps.ports.clock.monotonic() - deps.brokers.missedAtMs < AFTER_LOSS_MS
    const rules = { ...group.limits, initialDelayMs: initialRebalanceDelay, isAfterLoss }
    const answer =
      members.type === 'consumer'
        ? group.step((nowMs) => members.classicJoin(joining, rules, nowMs))
        : await waitFor<JoinResult>(
            caller,
            (reply) => group.step((nowMs) => members.join(joining, rules, nowMs, reply)),
            (reply) => {
              reply(refused(KAFKA_ERROR.notCoordinator))
              group.step((nowMs) => members.withdraw(reply, nowMs))
            },
          )
    return answer.error !== KAFKA_ERROR.none || (await group.saved()) ? answer : refused(KAFKA_ERROR.notCoordinator)
  }
  return asMember(deps, { caller, groupId, access: memberId === '' ? 'create' : 'find' }, found, refused)
}

function joinOf(deps: GroupDeps, request: RequestOf<typeof JOIN_GROUP>, { caller, clientId, version }: Call): Join {
  const { memberId, instanceId, protocolType, sessionTimeoutMs, rebalanceTimeoutMs } = request
  return {
    memberId,
    freshId: `${(instanceId ?? clientId).slice(0, ID_PREFIX_MAX).replace(/\p{Surrogate}/u, '')}-${randomId(deps)}`,
    protocolType,
    offer: {
      instanceId,
      clientId,
      host: hostOfMember(caller),
      sessionTimeoutMs,
      rebalanceTimeoutMs: rebalanceTimeoutMs > 0 ? rebalanceTimeoutMs : sessionTimeoutMs,
      protocols: new Map(request.protocols.map(({ name, metadata }) => [name, Buffer.from(metadata)])),
    },
    learnsIdFirst: version >= 4,
    canSkipAssignment: version >= 9,
  }
}

function sync(deps: GroupDeps, request: RequestOf<typeof SYNC_GROUP>, call: Call): SyncResult | Promise<SyncResult> {
  const found = async (group: LoadedGroup, members: ClassicGroup | ConsumerGroup): Promise<SyncResult> => {
    const answer =
      members.type === 'consumer'
        ? group.step((nowMs) => members.classicSync(request, nowMs))
        : await waitFor<SyncResult>(
            call.caller,
            (reply) => group.step((nowMs) => members.sync(request, group.limits, nowMs, reply)),
            (reply) => reply(syncError(KAFKA_ERROR.notCoordinator)),
          )
    logRejection(call.caller, group.id, answer.error)
    return answer.error !== KAFKA_ERROR.none || (await group.saved()) ? answer : syncError(KAFKA_ERROR.notCoordinator)
  }
  return inClassic(deps, request.groupId, call, found, syncError)
}

type LeaveResponse = ResponseOf<typeof LEAVE_GROUP>

/** Also for groups of the consumer protocol: admin clients remove the members of both kinds by this request. */
function leave(deps: GroupDeps, request: RequestOf<typeof LEAVE_GROUP>, call: Call): LeaveResponse | Promise<LeaveResponse> {
  const isBatched = call.version >= 3
  const leavers = isBatched ? request.members : [{ memberId: request.memberId, instanceId: null }]
  const outcome = (errorOf: (leaver: (typeof leavers)[number]) => KafkaError): LeaveResponse => {
    const members = leavers.map((leaver) => ({ ...leaver, error: errorOf(leaver) }))
    return { error: isBatched ? KAFKA_ERROR.none : (members[0]?.error ?? KAFKA_ERROR.none), members }
  }
  const found = async (group: LoadedGroup): Promise<LeaveResponse> => {
    const left = group.step((nowMs) => outcome((leaver) => group.members.leave(leaver, nowMs)))
    return (await group.saved()) ? left : { error: KAFKA_ERROR.notCoordinator }
  }
  return asMember(deps, { caller: call.caller, groupId: request.groupId, access: 'find' }, found, (error) =>
    error === KAFKA_ERROR.unknownMemberId ? outcome(() => error) : { error },
  )
}
