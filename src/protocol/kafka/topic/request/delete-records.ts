// SPDX-License-Identifier: Apache-2.0
// DeleteRecords: advances the log start offset of partitions.
import { api } from '../../codec/api.ts'
import { int16, int32, int64, list, string } from '../../codec/field.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { CHANGES_MAX } from '../../codec/wire-reader.ts'
import { type Service, serve } from '../../service.ts'
import { orTimeout, Refusal } from '../refusal.ts'
import { hasPolicy } from '../setting/topic-settings.ts'
import { isHostedElsewhere, offsetsOf, partitionOf } from '../topic.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { authorizeManage } from './outcomes.ts'

export const DELETE_RECORDS = api(
  { name: 'DeleteRecords', key: 21, versions: [0, 2], flexibleFrom: 2, elementsMax: CHANGES_MAX },
  { topics: list({ name: string, partitions: list({ index: int32, offset: int64 }) }), timeoutMs: int32.or(60_000) },
  { throttleMs: int32.or(0), topics: list({ name: string, partitions: list({ index: int32, firstOffset: int64, error: int16 }) }) },
)

/** Sentinel for the high watermark. */
const END = -1

interface Trimmed {
  readonly firstOffset: number
  readonly error: KafkaError
}

const failed = (error: KafkaError): Trimmed => ({ firstOffset: -1, error })

export const deleteRecordsService = (deps: TopicDeps): Service =>
  serve(DELETE_RECORDS, async (request, { caller }) => {
    const { topics, context } = deps
    const caughtUp = await orTimeout(Promise.all([topics.upToDate(), context.partitions.catchUp([])]))
    const answers = request.topics.map(async ({ name, partitions }) => {
      const refusal = authorizeManage(caller.permissions, 'delete', topics, name) ?? (caughtUp instanceof Refusal ? caughtUp : undefined)
      const offsets = new Map(partitions.map(({ index, offset }) => [index, offset]))
      const trimmed = [...offsets].map(async ([index, offset]) => {
        const outcome = refusal ?? (await orTimeout(trim(deps, name, index, offset)))
        return { index, ...(outcome instanceof Refusal ? failed(outcome.error) : outcome) }
      })
      return { name, partitions: await Promise.all(trimmed) }
    })
    return { topics: await Promise.all(answers) }
  })

async function trim({ topics, context }: TopicDeps, name: string, index: number, offset: number): Promise<Trimmed> {
  const { partitions, config } = context
  const topic = topics.byName(name)
  if (topic === undefined || index < 0 || index >= topic.partitionCount) return failed(KAFKA_ERROR.unknownTopicOrPartition)
  // The records of a view are MQTT's too.
  if (topic.filter !== undefined || !hasPolicy(topic.settings, 'delete', config())) return failed(KAFKA_ERROR.policyViolation)
  if (topic.unfinished !== undefined) return failed(KAFKA_ERROR.policyViolation)
  if (topic.isInMemory) await topics.homes.claim(topic, [index])
  if (isHostedElsewhere(topics, topic, index)) return failed(KAFKA_ERROR.notLeaderOrFollower)
  const log = topics.logOf(topic, index)
  if (log !== undefined) await partitions.catchUp([log])
  if (log !== undefined && topic.shared !== undefined) await partitions.shared.catchUp(log, topic.id)
  const { first, end } = offsetsOf(partitions, topic, index, log)
  const position = offset === END ? end : offset
  if (position < 0 || position > end) return failed(KAFKA_ERROR.offsetOutOfRange)
  // Low disk space raises the start of an independent partition on one replica only.
  if (log !== undefined && position > (topic.shared === undefined ? 0 : first))
    await (topic.shared === undefined ? partitions.trim(log, position) : partitions.shared.trim(log, partitionOf(topic, index), position))
  return { firstOffset: Math.max(first, position), error: KAFKA_ERROR.none }
}
