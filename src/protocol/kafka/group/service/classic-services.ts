// SPDX-License-Identifier: Apache-2.0
// JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
import type { RequestOf, ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Call, type Caller, type Service, serve } from '../../service.ts'
import type { ClassicGroup } from '../core/classic-group.ts'
import { type Join, type JoinAnswer, joinRefusal, type SyncAnswer, syncRefusal } from '../core/classic-member.ts'
import type { HeldGroup } from '../held-group.ts'
import { HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from '../message/member-messages.ts'
import { asMember, explain, type GroupSide, hostOfMember, randomId } from './group-side.ts'

/** Maximum length of the client or instance id that prefixes a member id. */
const ID_PREFIX_MAX = 200
/** Clients send one protocol per assignor, and each is compared against every other member. */
const PROTOCOLS_MAX = 64
/** How long after a broker failure members may still be rediscovering their coordinator. */
const AFTER_LOSS_MS = 30_000

export const classicServices = (side: GroupSide): readonly Service[] => [
  serve(JOIN_GROUP, async (request, call) => {
    const answer = await join(side, request, call)
    explain(call.caller, request.groupId, answer.error)
    return { ...answer, protocolName: answer.protocolName ?? (call.version < 7 ? '' : null) }
  }),
  serve(SYNC_GROUP, (request, call) => sync(side, request, call)),
  serve(HEARTBEAT, (request, call) =>
    inClassic(
      side,
      request.groupId,
      call,
      (group, members) => ({ error: group.step((nowMs) => members.heartbeat(request, nowMs)) }),
      (error) => ({ error }),
    ),
  ),
  serve(LEAVE_GROUP, (request, call) => leave(side, request, call)),
]

function inClassic<T>(
  side: GroupSide,
  groupId: string,
  { caller }: Call,
  found: (group: HeldGroup, members: ClassicGroup) => T | Promise<T>,
  refused: (error: KafkaError) => T,
): T | Promise<T> {
  const ifClassic = (group: HeldGroup): T | Promise<T> =>
    group.members.type === 'classic' ? found(group, group.members) : refused(KAFKA_ERROR.unknownMemberId)
  return asMember(side, { caller, groupId, access: 'find' }, ifClassic, refused)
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

function join(side: GroupSide, request: RequestOf<typeof JOIN_GROUP>, call: Call): JoinAnswer | Promise<JoinAnswer> {
  const { groupId, memberId, sessionTimeoutMs, protocols } = request
  const { caller } = call
  const { sessionTimeoutMin, sessionTimeoutMax, initialRebalanceDelay } = side.coordinator.settings
  const refused = (error: KafkaError): JoinAnswer => joinRefusal(error, memberId)
  if (sessionTimeoutMs < sessionTimeoutMin || sessionTimeoutMs > sessionTimeoutMax) return refused(KAFKA_ERROR.invalidSessionTimeout)
  if (protocols.length > PROTOCOLS_MAX) return refused(KAFKA_ERROR.inconsistentGroupProtocol)
  const found = async (group: HeldGroup): Promise<JoinAnswer> => {
    const members = group.asClassic()
    if (members === undefined) return refused(KAFKA_ERROR.inconsistentGroupProtocol)
    const isAfterLoss = side.ports.clock.monotonic() - side.brokers.missedAtMs < AFTER_LOSS_MS
    const rules = { ...group.limits, initialDelayMs: initialRebalanceDelay, isAfterLoss }
    const answer = await waitFor<JoinAnswer>(
      caller,
      (reply) => group.step((nowMs) => members.join(joinOf(side, request, call), rules, nowMs, reply)),
      (reply) => {
        reply(refused(KAFKA_ERROR.notCoordinator))
        group.step((nowMs) => members.withdraw(reply, nowMs))
      },
    )
    return answer.error !== KAFKA_ERROR.none || (await group.saved()) ? answer : refused(KAFKA_ERROR.notCoordinator)
  }
  return asMember(side, { caller, groupId, access: memberId === '' ? 'create' : 'find' }, found, refused)
}

function joinOf(side: GroupSide, request: RequestOf<typeof JOIN_GROUP>, { caller, clientId, version }: Call): Join {
  const { memberId, instanceId, protocolType, sessionTimeoutMs, rebalanceTimeoutMs } = request
  return {
    memberId,
    freshId: `${(instanceId ?? clientId).slice(0, ID_PREFIX_MAX).replace(/\p{Surrogate}/u, '')}-${randomId(side)}`,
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

function sync(side: GroupSide, request: RequestOf<typeof SYNC_GROUP>, call: Call): SyncAnswer | Promise<SyncAnswer> {
  const found = async (group: HeldGroup, members: ClassicGroup): Promise<SyncAnswer> => {
    const answer = await waitFor<SyncAnswer>(
      call.caller,
      (reply) => group.step((nowMs) => members.sync(request, group.limits, nowMs, reply)),
      (reply) => reply(syncRefusal(KAFKA_ERROR.notCoordinator)),
    )
    explain(call.caller, group.id, answer.error)
    return answer.error !== KAFKA_ERROR.none || (await group.saved()) ? answer : syncRefusal(KAFKA_ERROR.notCoordinator)
  }
  return inClassic(side, request.groupId, call, found, syncRefusal)
}

type Left = ResponseOf<typeof LEAVE_GROUP>

/** Also for groups of the consumer protocol: admin clients remove the members of both kinds by this request. */
function leave(side: GroupSide, request: RequestOf<typeof LEAVE_GROUP>, call: Call): Left | Promise<Left> {
  const isBatched = call.version >= 3
  const leavers = isBatched ? request.members : [{ memberId: request.memberId, instanceId: null }]
  const outcome = (errorOf: (leaver: (typeof leavers)[number]) => KafkaError): Left => {
    const members = leavers.map((leaver) => ({ ...leaver, error: errorOf(leaver) }))
    return { error: isBatched ? KAFKA_ERROR.none : (members[0]?.error ?? KAFKA_ERROR.none), members }
  }
  const found = async (group: HeldGroup): Promise<Left> => {
    const left = group.step((nowMs) => outcome((leaver) => group.members.leave(leaver, nowMs)))
    return (await group.saved()) ? left : { error: KAFKA_ERROR.notCoordinator }
  }
  return asMember(side, { caller: call.caller, groupId: request.groupId, access: 'find' }, found, (error) =>
    error === KAFKA_ERROR.unknownMemberId ? outcome(() => error) : { error },
  )
}
