// SPDX-License-Identifier: Apache-2.0
// AlterPartitionReassignments and ListPartitionReassignments (KIP-455).
import { inTurns, mapInTurns } from '#base/async/turns'
import type { PlacementAdmin, Reassignment, ReassignmentRefusal } from '#contract/client/cluster/placement-admin'
import type { LogId } from '#contract/client/engine-client'
import { api, type RequestOf } from '../../codec/api.ts'
import { array, bool, int16, int32, list, nullableArray, nullableList, nullableString, string } from '../../codec/field.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { CLUSTER_NAME, type Service, serve } from '../../service.ts'
import { authorizeCluster, authorizeDescribeCluster, authorizeNodes, orTimeout, Refusal } from '../refusal.ts'
import { ignoredConfigs } from '../setting/ignored-configs.ts'
import { hasPartition, type KafkaTopic, OFFSETS_TOPIC_USE, unsupportedIn } from '../topic.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { checkAssignments, invalidAssignment } from './create-topics.ts'
import { allPartitions, topicWithPartition } from './named-partitions.ts'
import { errorOf } from './outcomes.ts'

const OUTCOME = { error: int16.or(KAFKA_ERROR.none), message: nullableString.or(null) }

export const ALTER_PARTITION_REASSIGNMENTS = api(
  { name: 'AlterPartitionReassignments', key: 45, versions: [0, 1], flexibleFrom: 0 },
  {
    timeoutMs: int32.or(60_000),
    allowsFactorChange: bool.since(1, true),
    topics: list({ name: string, partitions: list({ index: int32, replicas: nullableArray(int32) }) }),
  },
  {
    throttleMs: int32.or(0),
    allowsFactorChange: bool.since(1, false),
    ...OUTCOME,
    topics: list({ name: string, partitions: list({ index: int32, ...OUTCOME }) }),
  },
)

export const LIST_PARTITION_REASSIGNMENTS = api(
  { name: 'ListPartitionReassignments', key: 46, versions: [0, 0], flexibleFrom: 0 },
  { timeoutMs: int32.or(60_000), topics: nullableList({ name: string, partitions: array(int32) }) },
  {
    throttleMs: int32.or(0),
    ...OUTCOME,
    topics: list({
      name: string,
      partitions: list({ index: int32, replicas: array(int32), adding: array(int32), removing: array(int32) }),
    }),
  },
)

type Request = RequestOf<typeof ALTER_PARTITION_REASSIGNMENTS>
/** Null replicas cancel a reassignment. */
type Target = Request['topics'][number]['partitions'][number]
type Refusals = Map<Target, Refusal | undefined>

const ERRORS: Readonly<Record<ReassignmentRefusal['reason'], KafkaError>> = {
  'replica-count': KAFKA_ERROR.invalidReplicationFactor,
  node: KAFKA_ERROR.invalidReplicaAssignment,
  'not-in-progress': KAFKA_ERROR.noReassignmentInProgress,
  'not-ready': KAFKA_ERROR.leaderNotAvailable,
}
const NOT_IN_PROGRESS = new Refusal(KAFKA_ERROR.noReassignmentInProgress, 'No reassignment is in progress.')
const DUPLICATE = new Refusal(KAFKA_ERROR.invalidRequest, 'Duplicate partition.')
const CREATE_CONCURRENCY = 64

export const alterPartitionReassignmentsService = (deps: TopicDeps): Service =>
  serve(ALTER_PARTITION_REASSIGNMENTS, async (request, { caller }) => {
    const outcome = authorizeNodes(deps.context) ?? authorizeCluster(caller, 'alter') ?? (await orTimeout(alter(deps, request)))
    // The Java client applies a top-level error only to the partitions that the response lists.
    const resultOf = (target: Target) => ({ index: target.index, ...errorOf(outcome instanceof Refusal ? outcome : outcome.get(target)) })
    return {
      ...errorOf(outcome),
      allowsFactorChange: request.allowsFactorChange,
      topics: request.topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(resultOf) })),
    }
  })

async function alter(deps: TopicDeps, request: Request): Promise<Refusals | Refusal> {
  const { context, topics } = deps
  const placement = context.placement?.()
  await Promise.all([topics.upToDate(), context.partitions.catchUp([])])
  const refusals: Refusals = new Map()
  const named = new Map<string, readonly [KafkaTopic, Target]>()
  const all = request.topics.flatMap(({ name, partitions }) => partitions.map((target) => ({ name, target })))
  await inTurns(context.ports.clock, all, ({ name, target }) => {
    const topic = topicWithPartition(topics, name, target.index)
    refusals.set(target, topic instanceof Refusal ? topic : validate(deps, topic, target))
    if (topic instanceof Refusal) return
    const key = `${name}/${target.index}`
    const earlier = named.get(key)?.[1]
    if (earlier !== undefined) refusals.set(earlier, DUPLICATE).set(target, DUPLICATE)
    named.set(key, [topic, target])
  })
  const valid = [...named.values()].filter(([, target]) => refusals.get(target) === undefined)
  if (placement === undefined) return refusals
  const fixedBecause = request.allowsFactorChange ? undefined : 'the request does not allow that'
  const refused = await reassign(deps, placement, valid, fixedBecause)
  await Promise.all(Array.from(new Set(valid.map(([{ id }]) => id)), (id) => adoptCommonFactor(deps, placement, id)))
  return new Map([...refusals, ...refused])
}

/** Once reassignments have given all partitions the same factor, it becomes the topic's, which new partitions and a restore follow. */
async function adoptCommonFactor({ topics }: TopicDeps, placement: PlacementAdmin, id: string): Promise<void> {
  const topic = topics.byId(id)
  if (topic === undefined) return
  const assignments = Array.from({ length: topic.partitionCount }, (_, index) => {
    const log = topics.logOf(topic, index)
    return log === undefined ? undefined : placement.assignmentOf(log)
  })
  const factor = assignments.find((one) => one?.factorRevision === (topic.factorRevision ?? 0))?.replicas
  if (factor !== undefined && factor !== topic.replicas && assignments.every((one) => one?.replicas === factor))
    await topics.changes.alter(topic.name, [], { factor })
}

function validate({ context, topics, brokers }: TopicDeps, topic: KafkaTopic, { index, replicas }: Target): Refusal | undefined {
  const isStandalone = context.placement === undefined
  if (topic.isInternal) return invalidAssignment(`${OFFSETS_TOPIC_USE}.`)
  if (topic.filter !== undefined) return invalidAssignment(`'${topic.name}' is a view of shared logs, which cannot be reassigned.`)
  const unsupported = unsupportedIn(topic, 'reassignment')
  if (unsupported !== undefined) return invalidAssignment(`'${topic.name}' cannot be reassigned: ${unsupported}.`)
  if (replicas === null) return isStandalone || topics.logOf(topic, index) === undefined ? NOT_IN_PROGRESS : undefined
  if (isStandalone && replicas.some((node) => node !== brokers.self)) return invalidAssignment(`Node ${brokers.self} is the only node.`)
  const settings = topics.byId(topic.id)?.settings ?? {}
  const unmet = ignoredConfigs(settings, replicas.length, context.config()).get('min.insync.replicas')
  return checkAssignments([replicas]) ?? (unmet === undefined ? undefined : invalidAssignment(`${unmet}.`))
}

/** Creates the logs of empty partitions, because only a log has an assignment. */
async function reassign(
  { topics }: TopicDeps,
  placement: PlacementAdmin,
  valid: readonly (readonly [KafkaTopic, Target])[],
  fixedBecause: string | undefined,
): Promise<Refusals> {
  const byLog = new Map<LogId, Target>()
  const moves = new Map<LogId, Reassignment>()
  const resolve = async ([topic, target]: readonly [KafkaTopic, Target]): Promise<void> => {
    const log = topics.logOf(topic, target.index) ?? (await topics.createLog(topic, target.index))
    byLog.set(log, target)
    moves.set(log, { voters: target.replicas, factorRevision: topics.byId(topic.id)?.factorRevision ?? 0, fixedBecause })
  }
  for (let at = 0; at < valid.length; at += CREATE_CONCURRENCY) await Promise.all(valid.slice(at, at + CREATE_CONCURRENCY).map(resolve))
  const refused = await placement.reassign(moves)
  return new Map(
    [...byLog].map(([log, target]) => {
      const refusal = refused.get(log)
      return [target, refusal && new Refusal(ERRORS[refusal.reason], refusal.message)]
    }),
  )
}

/** Needs no cluster permission, because kafka-topics calls it whenever it describes a topic. */
export const listPartitionReassignmentsService = ({ context, topics }: TopicDeps): Service =>
  serve(LIST_PARTITION_REASSIGNMENTS, async (request, { caller }) => {
    const { permissions } = caller
    const placement = context.placement?.()
    const refusal = authorizeNodes(context) ?? authorizeDescribeCluster(caller) ?? (placement && (await orTimeout(placement.upToDate())))
    if (refusal instanceof Refusal || placement === undefined) return { ...errorOf(refusal), topics: [] }
    const progressOf = (topic: KafkaTopic | undefined, index: number) => {
      const log = hasPartition(topic, index) ? topics.logOf(topic, index) : undefined
      const assignment = log === undefined ? undefined : placement.assignmentOf(log)
      if (assignment?.original === undefined) return []
      const { voters, original } = assignment
      const removing = original.voters.filter((node) => !voters.includes(node))
      return { index, replicas: [...voters, ...removing], adding: voters.filter((node) => !original.voters.includes(node)), removing }
    }
    const results = await mapInTurns(context.ports.clock, request.topics ?? allPartitions(topics), ({ name, partitions }) => ({
      name,
      partitions: partitions.flatMap((index) => progressOf(topics.byName(name), index)),
    }))
    const seesAll = permissions.can('describe', 'cluster', CLUSTER_NAME)
    return {
      topics: results.filter(({ name, partitions }) => partitions.length > 0 && (seesAll || permissions.can('describe', 'topic', name))),
    }
  })
