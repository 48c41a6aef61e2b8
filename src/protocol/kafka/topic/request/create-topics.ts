// SPDX-License-Identifier: Apache-2.0
// CreateTopics and CreatePartitions.
import { mapInTurns } from '#base/async/turns'
import { api, type RequestOf } from '../../codec/api.ts'
import {
  array,
  bool,
  int8,
  int16,
  int32,
  list,
  NO_UUID,
  nullableList,
  nullableString,
  string,
  taggedStruct,
  uuid,
} from '../../codec/field.ts'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { CHANGES_MAX } from '../../codec/wire-reader.ts'
import { isRestricted, type Service, serve } from '../../service.ts'
import { notAuthorized, Refusal } from '../refusal.ts'
import { checkName, type NewTopic } from '../topic-changes.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { authorizeManage, checkMutationRate, eachOnce, errorOf } from './outcomes.ts'

/** Requests the default partition count or replication factor. */
const USE_DEFAULT = -1
/** The log of Kafka's controllers. No topic of this name could be mirrored there. */
const METADATA_LOG = '__cluster_metadata'

export const CREATE_TOPICS = api(
  { name: 'CreateTopics', key: 19, versions: [0, 7], flexibleFrom: 5, elementsMax: CHANGES_MAX },
  {
    topics: list({
      name: string,
      partitionCount: int32.or(USE_DEFAULT),
      replicationFactor: int16.or(USE_DEFAULT),
      assignments: list({ partition: int32, brokers: array(int32) }).or([]),
      settings: list({ name: string, value: nullableString }).or([]),
    }),
    timeoutMs: int32.or(60_000),
    validateOnly: bool.since(1, false),
  },
  {
    throttleMs: int32.since(2, 0),
    topics: array(
      taggedStruct(
        {
          name: string,
          id: uuid.since(7, NO_UUID),
          error: int16,
          message: nullableString.since(1, null),
          partitionCount: int32.since(5, -1),
          replicationFactor: int16.since(5, -1),
          settings: nullableList({
            name: string,
            value: nullableString,
            isReadOnly: bool,
            source: int8,
            isSensitive: bool.or(false),
          }).since(5, []),
        },
        { settingsError: int16.or(KAFKA_ERROR.none) },
        { settingsError: KAFKA_ERROR.none },
      ),
    ),
  },
)

export const CREATE_PARTITIONS = api(
  { name: 'CreatePartitions', key: 37, versions: [0, 3], flexibleFrom: 2, elementsMax: CHANGES_MAX },
  {
    topics: list({ name: string, partitionCount: int32, assignments: nullableList({ brokers: array(int32) }).or(null) }),
    timeoutMs: int32.or(60_000),
    validateOnly: bool.or(false),
  },
  { throttleMs: int32.or(0), topics: list({ name: string, error: int16, message: nullableString }) },
)

export const createTopicsService = ({ context, topics, places, settings }: TopicDeps): Service =>
  serve(CREATE_TOPICS, async ({ topics: wanted, validateOnly }, call) => {
    const { caller, quota } = call
    const throttled = checkMutationRate(call, 6)
    const hasQuota = isRestricted(caller.permissions)
    const outcomes = await eachOnce(
      wanted,
      ({ name }) => name,
      // ACL checks need a valid name.
      async (one) =>
        checkName(one.name) ??
        (one.name === METADATA_LOG ? new Refusal(KAFKA_ERROR.invalidRequest, `The name ${METADATA_LOG} is reserved.`) : undefined) ??
        throttled ??
        (caller.permissions.may('create', 'topic', one.name)
          ? topics.changes.create(newTopicOf(one), { validateOnly, hasQuota, rate: quota })
          : notAuthorized()),
    )
    return {
      topics: await mapInTurns(context.ports.clock, outcomes, ([{ name }, outcome]) => ({
        name,
        ...errorOf(outcome),
        ...(!(outcome instanceof Refusal) && {
          id: validateOnly ? NO_UUID : outcome.id,
          partitionCount: outcome.partitionCount,
          replicationFactor: places.replicationFactor(outcome.replicas),
          ...(caller.permissions.can('describeConfigs', 'topic', name)
            ? { settings: settings.ofTopic(outcome.settings, false, topics.defaultsOf({ ...outcome, name })) }
            : { settingsError: KAFKA_ERROR.topicAuthorizationFailed }),
        }),
      })),
    }
  })

export const createPartitionsService = ({ topics }: TopicDeps): Service =>
  serve(CREATE_PARTITIONS, async ({ topics: wanted, validateOnly }, call) => {
    const { caller, quota } = call
    const throttled = checkMutationRate(call, 3)
    const outcomes = await eachOnce(
      wanted,
      ({ name }) => name,
      async ({ name, partitionCount, assignments }) => {
        const flawOf = (added: number): Refusal | undefined => {
          // Some clients send no elements where they mean null.
          if (assignments === null || assignments.length === 0) return undefined
          if (assignments.length === added) return checkAssignments(assignments.map(({ brokers }) => brokers))
          return invalidAssignment(`${added} partition(s) are to be added, but ${assignments.length} assignment(s) were specified.`)
        }
        return (
          authorizeManage(caller.permissions, 'alter', topics, name) ??
          throttled ??
          topics.changes.grow(name, partitionCount, { validateOnly, flawOf, rate: quota, hasQuota: isRestricted(caller.permissions) })
        )
      },
    )
    return { topics: outcomes.map(([{ name }, outcome]) => ({ name, ...errorOf(outcome) })) }
  })

function newTopicOf(wanted: RequestOf<typeof CREATE_TOPICS>['topics'][number]): NewTopic {
  const { name, partitionCount, replicationFactor, assignments } = wanted
  // As in Kafka, the last of a repeated config wins.
  const values = new Map(wanted.settings.map((setting) => [setting.name, setting.value]))
  const settings = Array.from(values, ([name, value]) => ({ name, value, operation: 'set' as const }))
  if (assignments.length === 0) {
    const given = (count: number): number | undefined => (count === USE_DEFAULT ? undefined : count)
    return { name, settings, partitionCount: given(partitionCount), replicationFactor: given(replicationFactor) }
  }
  if (partitionCount !== USE_DEFAULT || replicationFactor !== USE_DEFAULT) {
    const message = 'With a manual partition assignment, the number of partitions and the replication factor must be -1.'
    return { name, settings, flaw: new Refusal(KAFKA_ERROR.invalidRequest, message) }
  }
  const indexes = new Set(assignments.map(({ partition }) => partition))
  const flaw = assignments.every((_, index) => indexes.has(index))
    ? checkAssignments(assignments.map(({ brokers }) => brokers))
    : invalidAssignment('The partitions of a manual assignment must be numbered from 0, each once.')
  return { name, settings, flaw, partitionCount: assignments.length, replicationFactor: assignments[0]?.brokers.length }
}

export const invalidAssignment = (message: string): Refusal => new Refusal(KAFKA_ERROR.invalidReplicaAssignment, message)

/** Validates the replica list of each partition as Kafka does. Only the counts are used: the cluster places logs itself (D-824). */
export function checkAssignments(assignments: readonly (readonly number[])[]): Refusal | undefined {
  for (const brokers of assignments) {
    if (brokers.length === 0) return invalidAssignment('The manual partition assignment includes an empty replica list.')
    if (brokers.some((broker) => broker < 0)) return invalidAssignment('The manual partition assignment includes a negative broker id.')
    if (new Set(brokers).size < brokers.length)
      return invalidAssignment('The manual partition assignment includes a broker more than once.')
    if (brokers.length !== assignments[0]?.length) return invalidAssignment('All partitions must have the same number of replicas.')
  }
  return undefined
}
