// SPDX-License-Identifier: Apache-2.0
// ShareFetch and ShareAcknowledge. Both carry acknowledgements, which are committed before the response is sent.
import { sleep } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import type { RangeSettlement } from '#contract/client/range-queue-client'
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { TopicPartition } from '../fetch/partition-ends.ts'
import { type Caller, type Service, serve } from '../service.ts'
import { Refusal } from '../topic/refusal.ts'
import { GROUP_ID_BYTES_MAX } from '../topic/setting/group-settings.ts'
import { SHARE_ACKNOWLEDGE, SHARE_FETCH } from './share-api.ts'
import { checkIds, invalid, type Outcome, refusalOf, type ShareDeps } from './share-deps.ts'
import type { FetchedPartition, ShareFetcher } from './share-fetcher.ts'
import { keyOf, type PartitionId, SESSION_EPOCH, type ShareSession, type ShareSessions } from './share-sessions.ts'

type Request = RequestOf<typeof SHARE_ACKNOWLEDGE>
type Acknowledged = Request['topics'][number]['partitions'][number]

export interface SessionServiceDeps extends ShareDeps {
  readonly sessions: ShareSessions
  readonly fetcher: ShareFetcher
}

/** Indexed by acknowledge type. */
const ACTIONS = ['skip', 'accept', 'release', 'reject', 'renew'] as const
/** Clients retry a refused session at once. */
const REFUSAL_DELAY_MS = 500
const RENEWAL_DISABLED = new Refusal(KAFKA_ERROR.invalidRecordState, 'Locks cannot be renewed: share.renew.acknowledge.enable is false.')
const NOT_ACQUIRED = new Refusal(KAFKA_ERROR.invalidRecordState, 'A record is not acquired by this member. Its lock may have expired.')

export const sessionServices = (deps: SessionServiceDeps): readonly Service[] => [
  serve(SHARE_FETCH, async (request, { caller, quota }) => {
    const bytesMax = Math.min(request.bytesMax, quota?.fetchBytesMax ?? request.bytesMax)
    const response = await shareFetch(deps, { ...request, bytesMax }, caller)
    if (response.error === KAFKA_ERROR.shareSessionLimitReached)
      await sleep(deps.ports.clock, Math.max(0, Math.min(request.waitMsMax, REFUSAL_DELAY_MS)))
    return response
  }),
  serve(SHARE_ACKNOWLEDGE, async (request, { caller }) => {
    const session = sessionOf(deps, request, caller, false)
    if (session instanceof Refusal) return session
    return { lockMs: deps.settings.of(session.groupId).leaseMs, topics: byTopic(await acknowledge(deps, session, request, caller)) }
  }),
]

async function shareFetch(
  deps: SessionServiceDeps,
  request: RequestOf<typeof SHARE_FETCH>,
  caller: Caller,
): Promise<ResponseOf<typeof SHARE_FETCH>> {
  const { topics, forgotten, acquireMode } = request
  const isOpening = request.epoch === SESSION_EPOCH.opening
  if (isOpening && topics.some(({ partitions }) => partitions.some(({ batches }) => batches.length > 0)))
    return invalid('The request that opens a share session cannot acknowledge records.')
  if (acquireMode !== 0 && acquireMode !== 1) return invalid(`Unknown acquire mode ${acquireMode}.`)
  const session = sessionOf(deps, request, caller, isOpening)
  if (session instanceof Refusal) return session
  const refusal = deps.sessions.update(
    session,
    topics.flatMap(({ id, partitions }) => partitions.map(({ index }) => ({ topicId: id, index }))),
    forgotten.flatMap(({ id, partitions }) => partitions.map((index) => ({ topicId: id, index }))),
  )
  if (refusal !== undefined) {
    await deps.sessions.close(session)
    return refusal
  }
  const results = new Map<string, FetchedPartition>()
  for (const { error, message, ...partition } of await acknowledge(deps, session, request, caller))
    results.set(keyOf(partition), { ...partition, acknowledgeError: error, acknowledgeMessage: message })
  // Waiting for records would use up the time that a renewal has gained (KIP-1222).
  if (!request.hasRenewals && request.recordsMax > 0)
    for (const fetched of await deps.fetcher.fetch(session, request, caller))
      results.set(keyOf(fetched), { ...results.get(keyOf(fetched)), ...fetched })
  return { lockMs: deps.settings.of(session.groupId).leaseMs, topics: byTopic(results.values()) }
}

function sessionOf({ sessions }: SessionServiceDeps, request: Request, caller: Caller, opens: boolean): ShareSession | Refusal {
  const [groupId, memberId] = [request.groupId ?? '', request.memberId ?? '']
  if (!caller.permissions.may('read', 'group', groupId)) return new Refusal(KAFKA_ERROR.groupAuthorizationFailed, 'Authorization failed.')
  if (Buffer.byteLength(groupId) > GROUP_ID_BYTES_MAX) return invalid(`A group id has at most ${GROUP_ID_BYTES_MAX} bytes.`)
  return (
    checkIds(groupId, memberId) ?? (opens ? sessions.open(groupId, memberId, caller) : sessions.resume(groupId, memberId, request.epoch))
  )
}

/** Returns an outcome for each partition of the request, and closes the session after its last request. */
async function acknowledge(
  deps: SessionServiceDeps,
  session: ShareSession,
  request: Request,
  caller: Caller,
): Promise<readonly (PartitionId & Outcome)[]> {
  const { groupId, memberId } = session
  const settle = async (partition: TopicPartition, { batches }: Acknowledged): Promise<Outcome> => {
    if (batches.length === 0) return {}
    const settlements = settlementsOf(batches, request.hasRenewals)
    if (settlements instanceof Refusal) return settlements
    const isRenewal = settlements.some(({ action }) => action === 'renew')
    if (isRenewal && !deps.settings.of(groupId).mayRenew) return RENEWAL_DISABLED
    if (session.lastAttemptUntilMs > 0)
      session.lastAttemptUntilMs = isRenewal ? deps.ports.clock.monotonic() + deps.settings.of(groupId).leaseMs : 0
    try {
      const queue = deps.shares.queueOf(groupId, partition)
      return queue && (await deps.queues.settle(queue, deps.settings.of(groupId), memberId, settlements)) === 'done' ? {} : NOT_ACQUIRED
    } catch (error) {
      return refusalOf(error, caller)
    }
  }
  const outcomes = await deps.lookup.find<Acknowledged & PartitionId, Promise<PartitionId & Outcome>>(
    request.topics.map(({ id, partitions }) => ({ id, name: '', partitions: partitions.map((one) => ({ ...one, topicId: id })) })),
    caller,
    async (topic, one) => ({ topicId: topic.id, index: one.index, ...(await settle({ topic, index: one.index }, one)) }),
    async (error, { topicId, index, batches }) => ({ topicId, index, ...(batches.length > 0 && { error }) }),
  )
  const results = await Promise.all(outcomes.flat())
  if (request.epoch === SESSION_EPOCH.closing) await deps.sessions.close(session)
  return results
}

/** A batch has one type for all its offsets, or one for each. Adjacent offsets of the same type are joined. */
function settlementsOf(batches: Acknowledged['batches'], mayRenew: boolean): readonly RangeSettlement[] | Refusal {
  const settlements: { from: number; to: number; action: RangeSettlement['action'] }[] = []
  for (const { first, last, types } of batches) {
    if (first < (settlements.at(-1)?.to ?? 0) || last < first || !Number.isSafeInteger(last + 1))
      return invalid('Acknowledged offsets must ascend and not overlap.')
    const length = last - first + 1
    if (types.length !== 1 && types.length !== length) return invalid('A batch has one acknowledge type, or one for each offset.')
    for (const [at, type] of types.entries()) {
      const action = ACTIONS[type]
      if (action === undefined || (action === 'renew' && !mayRenew))
        return invalid(`Acknowledge type ${type} is not valid in this request.`)
      const [from, to] = [first + at, first + at + length / types.length]
      const previous = settlements.at(-1)
      if (previous?.to === from && previous.action === action) previous.to = to
      else settlements.push({ from, to, action })
    }
  }
  return settlements
}

const byTopic = <Partition extends PartitionId>(all: Iterable<Partition>): { id: string; partitions: Partition[] }[] =>
  Array.from(
    groupBy(all, ({ topicId }) => topicId),
    ([id, partitions]) => ({ id, partitions }),
  )
