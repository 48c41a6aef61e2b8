// SPDX-License-Identifier: Apache-2.0
// Metadata: lists brokers and partition leaders, and auto-creates topics if both client and configuration allow it.

import { sleep } from '#base/async/sleep'
import { inTurns, mapInTurns } from '#base/async/turns'
import { withAuditEntry } from '#contract/client/audit'
import { kafkaEntry, kafkaOutcome } from '../../audit-entry.ts'
import { withLiveBrokers } from '../../cluster/brokers.ts'
import { brokersNamedBy } from '../../cluster/racks.ts'
import { ReadReplicaLoss } from '../../cluster/read-replica-loss.ts'
import { api, type RequestOf, type ResponseOf } from '../../codec/api.ts'
import {
  array,
  bool,
  int16,
  int32,
  list,
  memoized,
  NO_UUID,
  nullableList,
  nullableString,
  string,
  struct,
  uuid,
} from '../../codec/field.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Call, isRestricted, type Service, serve } from '../../service.ts'
import { orTimeout, Refusal } from '../refusal.ts'
import { checkName } from '../topic-changes.ts'
import { controllerOf, type TopicDeps } from '../topic-deps.ts'
import type { KnownTopic } from '../topics.ts'
import { clusterOperations, OPERATIONS_OMITTED, topicOperations } from './operations.ts'
import { TopicResults } from './topic-results.ts'

const TOPIC = struct({
  error: int16,
  name: nullableString,
  id: uuid.since(10, NO_UUID),
  isInternal: bool.since(1, false),
  partitions: list({
    error: int16.or(KAFKA_ERROR.none),
    index: int32,
    leader: int32,
    leaderEpoch: int32.since(7, -1),
    replicas: array(int32),
    inSync: array(int32),
    offline: array(int32).since(5, []),
  }),
  operations: int32.since(8, OPERATIONS_OMITTED),
})

export const METADATA = api(
  { name: 'Metadata', key: 3, versions: [0, 12], flexibleFrom: 9 },
  {
    topics: nullableList({ id: uuid.since(10, NO_UUID), name: nullableString }),
    allowsCreation: bool.since(4, true),
    wantsClusterOperations: bool.between(8, 10, false),
    wantsTopicOperations: bool.since(8, false),
  },
  {
    throttleMs: int32.since(3, 0),
    brokers: list({ nodeId: int32, host: string, port: int32, rack: nullableString.since(1, null) }),
    clusterId: nullableString.since(2, null),
    controllerId: int32.since(1, -1),
    topics: array(memoized(TOPIC)),
    clusterOperations: int32.between(8, 10, OPERATIONS_OMITTED),
  },
)

type Request = RequestOf<typeof METADATA>
type Response = ResponseOf<typeof METADATA>
type RequestedTopic = NonNullable<Request['topics']>[number]
type TopicResult = Response['topics'][number]

/** Kafka's other internal topics. They do not exist here, and empty ones would mislead tools. */
const NEVER_AUTO_CREATED: ReadonlySet<string> = new Set(['__transaction_state', '__cluster_metadata'])
const NULL_NAMES_FROM = 12
/** kafkajs refreshes metadata as soon as it loses a broker, and spends five seconds on each dead one listed (D-881). */
const KAFKAJS_VERSION = 6

export function metadataService(deps: TopicDeps): Service {
  const { brokers } = deps
  const losses = new ReadReplicaLoss(deps.context.ports.clock, brokers)
  const results = new TopicResults<TopicResult>()
  const respondTo = (request: Request, call: Call): Response | Promise<Response> => {
    const answer = () => answerNow(deps, results, request, call)
    if (call.version === KAFKAJS_VERSION || request.topics?.length === 0) return brokers.check(brokers.live).then(answer)
    // Producers and most consumers allow creation. They ask again when a leader fails them, so they are not held up.
    return request.allowsCreation ? answer() : withLiveBrokers(brokers, answer, leadersOf)
  }
  return serve(METADATA, (request, call) =>
    request.topics === null || !losses.concerns(call.caller)
      ? respondTo(request, call)
      : Promise.resolve(respondTo(request, call)).then((response) => withoutStuckLeaders(response, losses, call)),
  )
}

const withoutStuckLeaders = (response: Response, losses: ReadReplicaLoss, { caller }: Call): Response => ({
  ...response,
  topics: response.topics.map((topic) => {
    if (!topic.partitions.some(hasOfflineReplica) || !losses.hidesLeaders(caller, topic.name ?? '')) return topic
    const leaderless = { error: KAFKA_ERROR.leaderNotAvailable, leader: -1 }
    return { ...topic, partitions: topic.partitions.map((one) => (hasOfflineReplica(one) ? { ...one, ...leaderless } : one)) }
  }),
})

const hasOfflineReplica = ({ offline = [] }: TopicResult['partitions'][number]): boolean => offline.length > 0

const leadersOf = ({ topics }: Response): readonly number[] => topics.flatMap(({ partitions }) => partitions.map(({ leader }) => leader))

function answerNow(deps: TopicDeps, results: TopicResults<TopicResult>, request: Request, call: Call): Response | Promise<Response> {
  const { topics } = deps
  // Version 0 has no null: there an empty list asks for all.
  if (request.topics === null || (call.version === 0 && request.topics.length === 0)) {
    const seen = topics.listed().filter(({ name, filter }) => call.caller.permissions.can('describe', 'topic', name, filter))
    const describe = describerOf(deps, request, call)
    return respond(
      deps,
      request,
      call,
      seen.map((topic) => results.intern(topic, describe(topic))),
    )
  }
  return answerNamed(deps, request, call, request.topics)
}

async function answerNamed(deps: TopicDeps, request: Request, call: Call, named: readonly RequestedTopic[]): Promise<Response> {
  const { clock } = deps.context.ports
  const wanted = new Map<string | null, RequestedTopic>()
  const missing: RequestedTopic[] = []
  await inTurns(clock, named, (one) => {
    const key = isById(one) ? `/${one.id}` : one.name
    if (wanted.has(key)) return
    wanted.set(key, one)
    if (find(deps, one) === undefined && refusalOf(call, one) === undefined) missing.push(one)
  })
  const errors = missing.length === 0 ? undefined : await resolveMissing(deps, request, call, missing)
  return respond(
    deps,
    request,
    call,
    await mapInTurns(clock, wanted.values(), (one) => answerFor(deps, request, call, one, errors?.get(one))),
  )
}

const isById = ({ id, name }: RequestedTopic): boolean => name === null || id !== NO_UUID

const find = ({ topics }: TopicDeps, wanted: RequestedTopic): KnownTopic | undefined =>
  isById(wanted) ? topics.byId(wanted.id) : topics.byName(wanted.name ?? '')

/** The error for a missing topic, if its name is invalid or the client is unauthorized. */
function refusalOf({ caller }: Call, wanted: RequestedTopic): KafkaError | undefined {
  if (isById(wanted)) return undefined
  const name = wanted.name ?? ''
  return checkName(name)?.error ?? (caller.permissions.can('describe', 'topic', name) ? undefined : KAFKA_ERROR.topicAuthorizationFailed)
}

const CREATE_CONCURRENCY = 256

/** Catches up with the other nodes, and creates what is still missing. Resolves with the errors that say more than "unknown". */
async function resolveMissing(
  deps: TopicDeps,
  request: Request,
  { caller, quota }: Call,
  missing: readonly RequestedTopic[],
): Promise<Map<RequestedTopic, KafkaError>> {
  const { topics, context } = deps
  if ((await orTimeout(topics.upToDate())) instanceof Refusal) return new Map(missing.map((one) => [one, KAFKA_ERROR.leaderNotAvailable]))
  const errors = new Map<RequestedTopic, KafkaError>()
  if (!request.allowsCreation || !context.config().kafka.autoCreateTopics) return errors
  const hasQuota = isRestricted(caller.permissions)
  const create = async (wanted: RequestedTopic): Promise<void> => {
    const name = wanted.name ?? ''
    if (
      isById(wanted) ||
      topics.byName(name) !== undefined ||
      NEVER_AUTO_CREATED.has(name) ||
      !caller.permissions.may('create', 'topic', name)
    )
      return
    const outcome = await withAuditEntry(
      context.audit,
      kafkaEntry(caller, 'AutoCreateTopic', name),
      () => orTimeout(topics.changes.create({ name }, { hasQuota, rate: quota })),
      (created) => kafkaOutcome(created instanceof Refusal ? created.error : KAFKA_ERROR.none),
    )
    if (!(outcome instanceof Refusal) || outcome.error === KAFKA_ERROR.topicAlreadyExists) return
    // The response has no field for the reason.
    caller.refused('a topic was not created', { topic: name, reason: outcome.message })
    errors.set(wanted, outcome.error === KAFKA_ERROR.requestTimedOut ? KAFKA_ERROR.leaderNotAvailable : outcome.error)
  }
  for (let at = 0; at < missing.length && quota?.admitsMutation() !== false; at += CREATE_CONCURRENCY) {
    if (at > 0) await sleep(context.ports.clock, 0)
    await Promise.all(missing.slice(at, at + CREATE_CONCURRENCY).map(create))
  }
  return errors
}

function answerFor(deps: TopicDeps, request: Request, call: Call, wanted: RequestedTopic, error: KafkaError | undefined): TopicResult {
  const topic = find(deps, wanted)
  if (topic !== undefined && call.caller.permissions.can('describe', 'topic', topic.name, topic.filter))
    return describerOf(deps, request, call)(topic)
  const unknown = isById(wanted) ? KAFKA_ERROR.unknownTopicId : KAFKA_ERROR.unknownTopicOrPartition
  return {
    error: topic === undefined ? (error ?? refusalOf(call, wanted) ?? unknown) : KAFKA_ERROR.topicAuthorizationFailed,
    name: isById(wanted) && call.version >= NULL_NAMES_FROM ? null : (wanted.name ?? ''),
    id: wanted.id,
    partitions: [],
    // kafka-python fails on the value for "omitted" when it has asked.
    operations: request.wantsTopicOperations ? operationsOfMissing(call, wanted, topic) : OPERATIONS_OMITTED,
  }
}

const operationsOfMissing = (call: Call, wanted: RequestedTopic, hidden: KnownTopic | undefined): number =>
  hidden !== undefined || isById(wanted) || refusalOf(call, wanted) !== undefined
    ? 0
    : topicOperations(call.caller.permissions, { name: wanted.name ?? '' })

/** The returned function must not be kept beyond this turn of the event loop. */
function describerOf(
  { topics, places, brokers }: TopicDeps,
  { wantsTopicOperations }: Request,
  { caller, clientId }: Call,
): (topic: KnownTopic) => TopicResult {
  const listed = brokers.withListener(caller.listener)
  const placesOf = places.survey(brokersNamedBy(listed, clientId), listed)
  const leaderEpoch = topics.epochs.current
  return (topic) => {
    const placeOf = placesOf(topic)
    const partitions: TopicResult['partitions'][number][] = []
    for (let index = 0; index < topic.partitionCount; index++) {
      const { error = KAFKA_ERROR.none, leader, replicas, inSync, offline } = placeOf(index)
      partitions.push({ error, index, leaderEpoch, leader, replicas, inSync, offline })
    }
    return {
      error: KAFKA_ERROR.none,
      name: topic.name,
      id: topic.id,
      isInternal: topic.isInternal === true,
      partitions,
      operations: wantsTopicOperations ? topicOperations(caller.permissions, topic) : OPERATIONS_OMITTED,
    }
  }
}

const respond = ({ brokers }: TopicDeps, request: Request, { caller }: Call, topics: readonly TopicResult[]): Response => ({
  brokers: brokers.addressesFor(caller),
  clusterId: brokers.clusterId,
  controllerId: controllerOf(brokers, caller),
  topics,
  clusterOperations: request.wantsClusterOperations ? clusterOperations(caller.permissions) : OPERATIONS_OMITTED,
})
