// SPDX-License-Identifier: Apache-2.0
// OffsetCommit. Clients pipeline commits, so a connection's requests run concurrently but apply in order.
import type { RequestOf, ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Caller, type Service, serve } from '../../service.ts'
import type { KafkaTopic } from '../../topic/topic.ts'
import { hasPartition } from '../../topic/topic.ts'
import { OFFSET_METADATA_BYTES_MAX, type OffsetTable } from '../core/offset-table.ts'
import type { LoadedGroup } from '../loaded-group.ts'
import { OFFSET_COMMIT } from '../message/offset-messages.ts'
import { type GroupDeps, logRejection } from './group-deps.ts'
import { knowsAll, refreshTopics } from './named-topics.ts'

type Request = RequestOf<typeof OFFSET_COMMIT>
type Response = ResponseOf<typeof OFFSET_COMMIT>
type Commit = Omit<Request['topics'][number]['partitions'][number], 'timeMs'>

interface Offsets {
  readonly topics: readonly { readonly name: string; readonly partitions: readonly Commit[] }[]
}

/** What differs between a commit and the staging of offsets in a transaction. */
interface Destination {
  /** Why the sender may not commit; 0 if it may. */
  check(nowMs: number): KafkaError
  table(): OffsetTable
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
  const { groupId, generation } = request
  await earlier
  if (!(await refreshTopics(deps, request.topics))) return { response: refuseOffsets(request, KAFKA_ERROR.notCoordinator) }
  return await deps.coordinator.use<{ readonly response: Response | Promise<Response> }>(
    groupId,
    generation < 0 ? 'create' : 'find',
    (group) => ({ response: commit(deps, group, request, caller) }),
    (error) => {
      logRejection(caller, groupId, error)
      return { response: refuseOffsets(request, error === KAFKA_ERROR.groupIdNotFound ? KAFKA_ERROR.illegalGeneration : error) }
    },
  )
}

const commit = (deps: GroupDeps, group: LoadedGroup, request: Request, caller: Caller): Promise<Response> =>
  storeOffsets(deps, group, request, caller, { check: (nowMs) => group.members.checkCommit(request, nowMs), table: () => group.offsets })

export async function storeOffsets(
  deps: GroupDeps,
  group: LoadedGroup,
  request: Offsets,
  caller: Caller,
  destination: Destination,
): Promise<Response> {
  const committedAtMs = deps.ports.clock.realtime()
  let freeBytes = deps.coordinator.freeBytes
  let rewound: Set<string> | undefined
  const put = (topic: KafkaTopic | undefined, { index, offset, leaderEpoch, metadata }: Commit): KafkaError => {
    if (!hasPartition(topic, index)) return KAFKA_ERROR.unknownTopicOrPartition
    const committed = { offset, leaderEpoch, metadata: metadata ?? '', committedAtMs, log: deps.topics.logOf(topic, index) }
    if (Buffer.byteLength(committed.metadata) > OFFSET_METADATA_BYTES_MAX) {
      logRejection(caller, group.id, KAFKA_ERROR.offsetMetadataTooLarge)
      return KAFKA_ERROR.offsetMetadataTooLarge
    }
    const growth = destination.table().growthBy(topic.id, index, committed)
    if (growth > 0 && growth > freeBytes) {
      logRejection(caller, group.id, KAFKA_ERROR.invalidCommitOffsetSize)
      return KAFKA_ERROR.invalidCommitOffsetSize
    }
    freeBytes -= growth
    // Once a group has an offset in a topic, retention holds the partitions without one from their start.
    if (offset < (group.offsets.get(topic.id, index)?.offset ?? 0) || !group.offsets.topics.has(topic.id))
      rewound = (rewound ?? new Set<string>()).add(topic.filter ?? topic.name)
    destination.table().set(topic.id, index, committed)
    return KAFKA_ERROR.none
  }
  const response = group.step((nowMs): Response => {
    const error = destination.check(nowMs)
    if (error !== KAFKA_ERROR.none) return refuseOffsets(request, error)
    deps.commits.add(1)
    const topics = request.topics.map(({ name, partitions }) => {
      const topic = deps.topics.byName(name)
      const mayRead = caller.permissions.may('read', 'topic', name, topic?.filter)
      return {
        name,
        partitions: partitions.map((each) => ({
          index: each.index,
          error: mayRead ? put(topic, each) : KAFKA_ERROR.topicAuthorizationFailed,
        })),
      }
    })
    return { topics }
  })
  if (!(await group.saved())) return refuseOffsets(request, KAFKA_ERROR.notCoordinator)
  if (rewound !== undefined) await deps.announceReader([...rewound])
  return response
}

export const refuseOffsets = ({ topics }: Offsets, error: KafkaError): Response => ({
  topics: topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(({ index }) => ({ index, error })) })),
})
