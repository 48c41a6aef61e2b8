// SPDX-License-Identifier: Apache-2.0
// OffsetCommit. Clients pipeline commits, so a connection's requests run concurrently but apply in order.
import type { RequestOf, ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Caller, type Service, serve } from '../../service.ts'
import { hasPartition, type KafkaTopic } from '../../topic/topic.ts'
import type { Access } from '../coordinator.ts'
import { OFFSET_METADATA_BYTES_MAX } from '../core/offset-table.ts'
import { partitionKey } from '../core/partition-set.ts'
import type { TransactionRef } from '../core/staged-offsets.ts'
import type { LoadedGroup } from '../loaded-group.ts'
import { OFFSET_COMMIT } from '../message/offset-messages.ts'
import { type GroupDeps, logRejection } from './group-deps.ts'
import { knowsAll, refreshTopics } from './named-topics.ts'

type Request = RequestOf<typeof OFFSET_COMMIT>
type Response = ResponseOf<typeof OFFSET_COMMIT>
type Commit = Omit<Request['topics'][number]['partitions'][number], 'timeMs'>

interface Offsets {
  readonly groupId: string
  readonly generation: number
  readonly topics: readonly { readonly name: string; readonly partitions: readonly Commit[] }[]
}

/** What differs between a commit and the staging of offsets in a transaction. */
interface Destination {
  /** Why the sender may not commit; 0 if it may. */
  check(nowMs: number, partitions: Iterable<string>): KafkaError
  /** The transaction that stages the offsets. */
  readonly transaction?: TransactionRef
}

export function offsetCommitService(deps: GroupDeps): Service {
  /** For a connection with commits that wait for their group or topics: settles when the last of them has taken effect. */
  const delayed = new Map<Caller, Promise<unknown>>()
  const answer = (request: Request, caller: Caller): Response | Promise<Response> => {
    if (!caller.permissions.may('read', 'group', request.groupId)) return refuseOffsets(request, KAFKA_ERROR.groupAuthorizationFailed)
    const earlier = delayed.get(caller)
    const group = deps.coordinator.loaded(request.groupId)
    if (earlier === undefined && group !== undefined && knowsAll(deps, request.topics)) return commit(deps, group, request, caller)
    const applied = commitAfter(earlier, deps, request, caller).finally(() => {
      if (delayed.get(caller) === applied) delayed.delete(caller)
    })
    delayed.set(caller, applied)
    return applied.then(({ response }) => response)
  }
  return serve(OFFSET_COMMIT, (request, { caller }) => answer(request, caller), { overlaps: true })
}

/** Resolves when the commit has taken effect, which is before it is stored. */
async function commitAfter(
  earlier: Promise<unknown> | undefined,
  deps: GroupDeps,
  request: Request,
  caller: Caller,
): Promise<{ readonly response: Response | Promise<Response> }> {
  await earlier
  if (!(await refreshTopics(deps, request.topics))) return { response: refuseOffsets(request, KAFKA_ERROR.notCoordinator) }
  return await deps.coordinator.use<{ readonly response: Response | Promise<Response> }>(
    request.groupId,
    accessFor(deps, request, caller),
    (group) => ({ response: commit(deps, group, request, caller) }),
    (error) => ({ response: refuseWithoutGroup(deps, request, caller, error) }),
  )
}

const commit = (deps: GroupDeps, group: LoadedGroup, request: Request, caller: Caller): Promise<Response> =>
  storeOffsets(deps, group, request, caller, { check: (nowMs, partitions) => group.members.checkCommit(request, nowMs, partitions) })

/** A commit from outside a group creates the group, unless none of its offsets can be stored. */
export function accessFor({ topics }: GroupDeps, request: Offsets, { permissions }: Caller): Access {
  const isStorable = ({ name, partitions }: Offsets['topics'][number]): boolean => {
    const topic = topics.byName(name)
    return partitions.some(({ index }) => hasPartition(topic, index)) && permissions.can('read', 'topic', name, topic?.filter)
  }
  return request.generation < 0 && request.topics.some(isStorable) ? 'create' : 'find'
}

/** A member of an unknown group is told to rejoin. */
export function refuseWithoutGroup(deps: GroupDeps, request: Offsets, caller: Caller, error: KafkaError): Response {
  logRejection(caller, request.groupId, error)
  return answerEach(deps, request, caller, () => (error === KAFKA_ERROR.groupIdNotFound ? KAFKA_ERROR.illegalGeneration : error))
}

/** Asks `outcomeOf` about the partitions that exist and that the caller may read. */
function answerEach(
  deps: GroupDeps,
  request: Offsets,
  { permissions }: Caller,
  outcomeOf: (topic: KafkaTopic, commit: Commit) => KafkaError,
): Response {
  const topics = request.topics.map(({ name, partitions }) => {
    const topic = deps.topics.byName(name)
    const mayRead = permissions.may('read', 'topic', name, topic?.filter)
    const errorOf = (one: Commit): KafkaError => {
      if (!mayRead) return KAFKA_ERROR.topicAuthorizationFailed
      return hasPartition(topic, one.index) ? outcomeOf(topic, one) : KAFKA_ERROR.unknownTopicOrPartition
    }
    return { name, partitions: partitions.map((one) => ({ index: one.index, error: errorOf(one) })) }
  })
  return { topics }
}

function* partitionKeysOf({ topics }: GroupDeps, request: Offsets): Generator<string> {
  for (const { name, partitions } of request.topics) {
    const topic = topics.byName(name)
    for (const { index } of partitions) if (hasPartition(topic, index)) yield partitionKey(topic.id, index)
  }
}

export async function storeOffsets(
  deps: GroupDeps,
  group: LoadedGroup,
  request: Offsets,
  caller: Caller,
  { check, transaction }: Destination,
): Promise<Response> {
  const committedAtMs = deps.ports.clock.realtime()
  let freeBytes = deps.coordinator.freeBytes
  let rewound: Set<string> | undefined
  const put = (topic: KafkaTopic, { index, offset, leaderEpoch, metadata }: Commit): KafkaError => {
    const log = topic.isInMemory ? undefined : deps.topics.logOf(topic, index)
    const committed = { offset, leaderEpoch, metadata: metadata ?? '', committedAtMs, log }
    if (Buffer.byteLength(committed.metadata) > OFFSET_METADATA_BYTES_MAX) {
      logRejection(caller, group.id, KAFKA_ERROR.offsetMetadataTooLarge)
      return KAFKA_ERROR.offsetMetadataTooLarge
    }
    const table = transaction === undefined ? group.offsets : group.staged.tableOf(transaction)
    const growth = table.growthBy(topic.id, index, committed)
    if (growth > 0 && growth > freeBytes) {
      logRejection(caller, group.id, KAFKA_ERROR.invalidCommitOffsetSize)
      return KAFKA_ERROR.invalidCommitOffsetSize
    }
    freeBytes -= growth
    // Once a group has an offset in a topic, retention holds the partitions without one from their start.
    if (offset < (group.offsets.get(topic.id, index)?.offset ?? 0) || !group.offsets.topics.has(topic.id))
      rewound = (rewound ?? new Set<string>()).add(topic.filter ?? topic.name)
    if (transaction === undefined) group.commitOffset(topic.id, index, committed)
    else group.staged.stage(transaction, topic.id, index, committed)
    return KAFKA_ERROR.none
  }
  const response = group.step((nowMs): Response => {
    const error = check(nowMs, partitionKeysOf(deps, request))
    if (error !== KAFKA_ERROR.none) return answerEach(deps, request, caller, () => error)
    deps.commits.add(1)
    return answerEach(deps, request, caller, put)
  })
  if (!(await group.saved())) return refuseOffsets(request, KAFKA_ERROR.notCoordinator)
  if (rewound !== undefined) await deps.announceReader([...rewound])
  return response
}

export const refuseOffsets = ({ topics }: Offsets, error: KafkaError): Response => ({
  topics: topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(({ index }) => ({ index, error })) })),
})
