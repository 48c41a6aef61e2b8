// SPDX-License-Identifier: Apache-2.0
// DescribeTransactions, ListTransactions, and WriteTxnMarkers as `kafka-transactions.sh abort` sends it.
import { inTurns } from '#base/async/turns'
import { ignoreFailure } from '#base/error'
import type { RequestOf, ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { forEachGroup } from '../../group/service/each-group.ts'
import { PatternMatcher } from '../../group/service/subscription-pattern.ts'
import { type Caller, CLUSTER_NAME, type Service, serve } from '../../service.ts'
import { hasPartition } from '../../topic/topic.ts'
import { abortInLog, refOf } from '../participant-writer.ts'
import { DESCRIBE_TRANSACTIONS, LIST_TRANSACTIONS, WRITE_TXN_MARKERS } from '../transaction-api.ts'
import { STATUSES } from '../transaction-state.ts'
import { topicsIn } from '../transaction-summary.ts'
import type { TransactionDeps } from './transaction-deps.ts'

type Described = ResponseOf<typeof DESCRIBE_TRANSACTIONS>['transactions'][number]
type Listed = ResponseOf<typeof LIST_TRANSACTIONS>
type Marker = RequestOf<typeof WRITE_TXN_MARKERS>['markers'][number]
type Written = ResponseOf<typeof WRITE_TXN_MARKERS>['markers'][number]

/** Kafka has two more states, which no transaction here takes. */
const KNOWN_STATES: ReadonlySet<string> = new Set([...STATUSES, 'Dead', 'PrepareEpochFence'])

export function adminServices(deps: TransactionDeps): readonly Service[] {
  const patterns = new PatternMatcher(deps.context.ports.clock)
  return [
    serve(DESCRIBE_TRANSACTIONS, async ({ transactionalIds }, { caller }) => ({
      transactions: await forEachGroup(deps.groups, transactionalIds, (id) => describe(deps, caller, id)),
    })),
    serve(LIST_TRANSACTIONS, (request, { caller }) => list(deps, patterns, caller, request)),
    serve(WRITE_TXN_MARKERS, async (request, { caller }) => {
      const markers: Written[] = []
      for (const marker of request.markers) markers.push(await writeMarker(deps, caller, marker))
      return { markers }
    }),
  ]
}

async function describe({ coordinator, groups }: TransactionDeps, { permissions }: Caller, transactionalId: string): Promise<Described> {
  if (!permissions.can('describe', 'transactionalId', transactionalId))
    return { transactionalId, error: KAFKA_ERROR.transactionalIdAuthorizationFailed }
  const state = transactionalId === '' ? KAFKA_ERROR.invalidRequest : await coordinator.describe(transactionalId)
  if (typeof state === 'number') return { transactionalId, error: state }
  const { status, timeoutMs, startedAtMs, current } = state
  const topics = topicsIn(groups.topics, state).flatMap(({ topic: { name }, partitions }) =>
    permissions.can('describe', 'topic', name) ? { name, partitions } : [],
  )
  return {
    transactionalId,
    error: KAFKA_ERROR.none,
    state: status,
    timeoutMs,
    startedAtMs,
    producer: current.producer,
    producerEpoch: current.epoch,
    topics,
  }
}

async function list(
  { context, coordinator }: TransactionDeps,
  patterns: PatternMatcher,
  caller: Caller,
  request: RequestOf<typeof LIST_TRANSACTIONS>,
): Promise<Listed> {
  const { clock } = context.ports
  const regex = request.idPattern ? await patterns.compile(request.idPattern) : undefined
  if (typeof regex === 'string') return refusePattern(caller, regex)
  if (!(await coordinator.slots.loadAll('linearizable'))) return { error: KAFKA_ERROR.coordinatorLoadInProgress, transactions: [] }
  const [states, producers] = [new Set(request.states), new Set(request.producerIds)]
  const startedByMs = clock.realtime() - request.durationMsMin
  const found: (Listed['transactions'][number] & { readonly name: string })[] = []
  for (const slot of coordinator.slots.loaded) {
    await inTurns(clock, slot.states, ([transactionalId, state]) => {
      const { status, current, startedAtMs } = state
      if ((states.size > 0 && !states.has(status)) || (producers.size > 0 && !producers.has(current.producer))) return
      // As in Kafka, the duration counts from the start of the latest transaction, even if it has ended.
      if (request.durationMsMin >= 0 && startedAtMs > startedByMs) return
      if (caller.permissions.can('describe', 'transactionalId', transactionalId))
        found.push({ name: transactionalId, transactionalId, producerId: current.producer, state: status })
    })
  }
  const transactions = regex === undefined ? found : await patterns.filter(regex, found, () => true)
  if (typeof transactions === 'string') return refusePattern(caller, transactions)
  return { error: KAFKA_ERROR.none, unknownStates: [...states].filter((state) => !KNOWN_STATES.has(state)), transactions }
}

/** The response has no field for the reason. */
function refusePattern(caller: Caller, reason: string): Listed {
  caller.refused('the pattern of a request for Kafka transactions was refused', { reason })
  return { error: KAFKA_ERROR.invalidRegularExpression, transactions: [] }
}

async function writeMarker(deps: TransactionDeps, caller: Caller, marker: Marker): Promise<Written> {
  const topics: Written['topics'][number][] = []
  for (const { name, partitions: indexes } of marker.topics) {
    const partitions: { readonly index: number; readonly error: KafkaError }[] = []
    for (const index of indexes) {
      const error = caller.isClosed ? undefined : await abort(deps, caller, marker, name, index).catch(ignoreFailure)
      // Admin clients retry this code, and no coordinator error.
      partitions.push({
        index,
        error: error === undefined || error === KAFKA_ERROR.notCoordinator ? KAFKA_ERROR.notLeaderOrFollower : error,
      })
    }
    topics.push({ name, partitions })
  }
  return { producer: marker.producer, topics }
}

/** Aborts the whole transaction through its coordinator: a marker in one partition would let the rest commit. */
async function abort(
  { context, cluster, groups: { topics } }: TransactionDeps,
  { permissions }: Caller,
  marker: Marker,
  name: string,
  index: number,
): Promise<KafkaError> {
  const isAdmin = permissions.can('alter', 'cluster', CLUSTER_NAME)
  if (!isAdmin && !permissions.may('alter', 'topic', name)) return KAFKA_ERROR.clusterAuthorizationFailed
  if (marker.isCommit) return KAFKA_ERROR.invalidRequest
  const topic = topics.byName(name)
  if (!hasPartition(topic, index) || topic.filter !== undefined) return KAFKA_ERROR.unknownTopicOrPartition
  const log = topics.logOf(topic, index)
  if (log === undefined) return KAFKA_ERROR.none
  await context.partitions.catchUp([log])
  const found = (await context.partitions.producersOf(log)).find(({ producer }) => producer === marker.producer + 1)
  if (found?.transactionStart === undefined || found.coordinatorEpoch === undefined) return KAFKA_ERROR.none
  if (found.epoch !== marker.producerEpoch) return KAFKA_ERROR.invalidProducerEpoch
  const open = { ...found, log, coordinatorEpoch: found.coordinatorEpoch }
  const id = await cluster.idOf(refOf(open))
  if (typeof id === 'string')
    return isAdmin || permissions.may('write', 'transactionalId', id)
      ? await cluster.abort(id, refOf(open).token)
      : KAFKA_ERROR.clusterAuthorizationFailed
  if (id !== KAFKA_ERROR.transactionalIdNotFound) return id
  await abortInLog(context.partitions, open)
  return KAFKA_ERROR.none
}
