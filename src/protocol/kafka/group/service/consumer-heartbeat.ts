// SPDX-License-Identifier: Apache-2.0
// ConsumerGroupHeartbeat: how KIP-848 members join, stay in and leave a group.

import type { RequestOf, ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Call, type Caller, type Service, serve } from '../../service.ts'
import type { KafkaTopic } from '../../topic/topic.ts'
import { ASSIGNORS } from '../core/assignors.ts'
import { EPOCH, type Matches } from '../core/consumer-member.ts'
import { listPartitions, partitionSetOf } from '../core/partition-set.ts'
import type { LoadedGroup } from '../loaded-group.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../message/member-messages.ts'
import { asMember, type GroupDeps, hostOfMember, logRejection, randomId } from './group-deps.ts'
import { PatternMatcher } from './subscription-pattern.ts'

type Request = RequestOf<typeof CONSUMER_GROUP_HEARTBEAT>
type Response = ResponseOf<typeof CONSUMER_GROUP_HEARTBEAT>

/** Members awaiting partitions heartbeat sooner, since those partitions go unconsumed meanwhile. */
const WAITING_INTERVAL_MS = 250

interface Deps extends GroupDeps {
  readonly patterns: PatternMatcher
}

export function consumerHeartbeatService(groupDeps: GroupDeps): Service {
  const deps = { ...groupDeps, patterns: new PatternMatcher(groupDeps.ports.clock) }
  const heartbeat = async (request: Request, call: Call): Promise<Response> => {
    const { groupId, epoch, regex } = request
    const refusal = check(deps, request, call)
    if (refusal !== undefined) return refusal
    // Before the group is created.
    const compiled = regex && epoch === EPOCH.joining ? await deps.patterns.compile(regex) : undefined
    if (typeof compiled === 'string') return invalidPattern(compiled)
    const access = epoch === EPOCH.joining ? 'create' : 'find'
    return await asMember(
      deps,
      { caller: call.caller, groupId, access },
      (group) => answer(deps, group, request, call),
      (error): Response => ({ error }),
    )
  }
  return serve(CONSUMER_GROUP_HEARTBEAT, heartbeat, { feature: { name: 'group.version', level: 1 } })
}

function check({ topics }: GroupDeps, request: Request, { caller, version }: Call): Response | undefined {
  const { groupId, memberId, epoch, instanceId, topicNames, regex, assignor } = request
  const refusal = (error: KafkaError, message: string): Response => ({ error, message })
  const invalid = (message: string): Response => refusal(KAFKA_ERROR.invalidRequest, message)
  if (!caller.permissions.may('read', 'group', groupId)) return { error: KAFKA_ERROR.groupAuthorizationFailed }
  if ([groupId, instanceId, request.rackId].includes('')) return invalid('the group id, instance id and rack must not be empty')
  if (epoch < EPOCH.away) return invalid(`${epoch} is not a valid member epoch`)
  if (epoch === EPOCH.away && instanceId === null) return invalid('only a member with an instance id can leave temporarily')
  if (memberId === '' && (epoch === EPOCH.joining ? version >= 1 : instanceId === null)) return invalid('the member id is missing')
  if (epoch === EPOCH.joining && (request.rebalanceTimeoutMs < 0 || (topicNames === null && regex === null)))
    return invalid('a joining member must specify its rebalance timeout, and topics or a regular expression')
  if (epoch === EPOCH.joining && request.owned?.length) return invalid('a joining member owns no partitions')
  if (epoch < 0) return undefined
  if (assignor !== null && !ASSIGNORS.has(assignor))
    return refusal(KAFKA_ERROR.unsupportedAssignor, `the assignors are ${[...ASSIGNORS.keys()].join(' and ')}`)
  const denied = topicNames?.find((name) => !caller.permissions.may('read', 'topic', name, topics.byName(name)?.filter))
  return denied === undefined ? undefined : refusal(KAFKA_ERROR.topicAuthorizationFailed, `the ACL rules do not allow reading '${denied}'`)
}

async function answer(deps: Deps, group: LoadedGroup, request: Request, { caller, clientId }: Call): Promise<Response> {
  const { coordinator } = deps
  const memberId = request.memberId === '' && request.epoch === EPOCH.joining ? randomId(deps) : request.memberId
  const regex = group.members.type === 'consumer' ? group.members.regexToMatch(memberId, request.regex) : request.regex || undefined
  const matched = regex === undefined || request.epoch < 0 ? undefined : await match(deps, caller, regex)
  if (typeof matched === 'string') return invalidPattern(matched)
  if (coordinator.loaded(group.id) !== group) return { error: KAFKA_ERROR.notCoordinator }
  if (request.epoch !== EPOCH.joining && group.members.type !== 'consumer') return { error: KAFKA_ERROR.unknownMemberId }

  const { sessionTimeoutMs, heartbeatIntervalMs: intervalMs } = group.consumerTimeouts
  const owned = request.owned && partitionSetOf(request.owned)
  const heartbeat = { ...request, memberId, clientId, host: hostOfMember(caller), owned, matched }
  const rules = { ...group.limits, sessionTimeoutMs }
  const result = group.stepAsConsumer((members, nowMs) => members.heartbeat(heartbeat, rules, nowMs))
  if (typeof result === 'string') return { error: KAFKA_ERROR.groupIdNotFound, message: result }
  const { error, epoch, assignment, isWaiting } = result
  logRejection(caller, group.id, error)
  if (!(await group.saved())) return { error: KAFKA_ERROR.notCoordinator }
  if (error !== KAFKA_ERROR.none) return { error }
  return {
    error,
    memberId,
    epoch,
    heartbeatIntervalMs: isWaiting ? Math.min(intervalMs, WAITING_INTERVAL_MS) : intervalMs,
    assignment: assignment === undefined ? null : { topics: listPartitions(assignment) },
  }
}

/** The authorized topics whose full name matches, or why the expression is refused. */
async function match({ topics, coordinator, patterns }: Deps, { permissions }: Caller, regex: string): Promise<Matches | string> {
  const compiled = await patterns.compile(regex)
  const version = coordinator.topicsVersion
  const isReadable = ({ name, filter }: KafkaTopic): boolean =>
    permissions.can('describe', 'topic', name, filter) && permissions.may('read', 'topic', name, filter)
  const matching = typeof compiled === 'string' ? compiled : await patterns.filter(compiled, topics.all(), isReadable)
  return typeof matching === 'string' ? matching : { regex, names: matching.map(({ name }) => name), version }
}

const invalidPattern = (message: string): Response => ({ error: KAFKA_ERROR.invalidRegularExpression, message })
