// SPDX-License-Identifier: Apache-2.0
// Produces the records that come over HTTP. They take the path of a Produce request, under the operators' scope.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClientScope } from '#broker'
import { RequestProblem } from '#contract/http/route'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { PRODUCE } from '../produce/produce-api.ts'
import type { ProduceService } from '../produce/produce-service.ts'
import { KafkaBatchWriter } from '../record/kafka-batch-writer.ts'
import type { Caller } from '../service.ts'
import { hasPartition, type KafkaTopic, type KafkaTopics, OFFSETS_TOPIC_USE } from '../topic/topic.ts'

const ALL_PERMISSIONS = { can: () => true, may: () => true, mayReadCopy: () => true }
const TIMEOUT_MS = 10_000
const INVALID: readonly number[] = [
  KAFKA_ERROR.invalidRecord,
  KAFKA_ERROR.corruptMessage,
  KAFKA_ERROR.messageTooLarge,
  KAFKA_ERROR.invalidTimestamp,
]

export interface NewRecord {
  readonly timeMs: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  /** From `encodeHeaders`. */
  readonly headers: Buffer
}

export interface Produced {
  readonly offset: number
  /** The schema violation of each record that became a dead letter. */
  readonly deadLetters: readonly string[]
}

/** Throws notFound or conflict. The caller has awaited `upToDate`. */
export function writableTopic(topics: KafkaTopics, name: string): KafkaTopic {
  const topic = topics.byName(name)
  if (topic === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no Kafka topic '${name}'`)
  if (topic.isInternal) throw new PlatformError(ERROR_CODES.conflict, OFFSETS_TOPIC_USE)
  if (topic.filter !== undefined) throw new PlatformError(ERROR_CODES.conflict, `'${name}' is a view: publish to one of its MQTT topics`)
  return topic
}

export function requirePartition(topic: KafkaTopic, partition: number): void {
  const { name } = topic
  if (!hasPartition(topic, partition))
    throw new PlatformError(ERROR_CODES.notFound, `the Kafka topic '${name}' has no partition ${partition}`)
}

/** Produces one batch. Rejects with RequestProblem or quotaExceeded if nothing was stored, and otherwise with outcomeUnknown. */
export async function produceBatch(
  produce: ProduceService,
  scope: ClientScope,
  { name, partition }: { readonly name: string; readonly partition: number },
  records: readonly NewRecord[],
): Promise<Produced> {
  const refusal = scope.refusal()
  if (refusal !== undefined) throw new PlatformError(ERROR_CODES.quotaExceeded, `the record was not stored: ${refusal}; try again`)
  const batch = new KafkaBatchWriter()
  for (const [offset, { timeMs, key, value, headers }] of records.entries()) batch.add(offset, timeMs, key, value, headers)
  const partitions = [{ index: partition, records: batch.finish(false) }]
  const deadLetters: string[] = []
  const caller = { ...operatorCaller(scope), onDeadLetter: (problem: string) => deadLetters.push(problem) }
  const response = await produce.answer(
    { transactionalId: null, acks: -1, timeoutMs: TIMEOUT_MS, topics: [{ name, partitions }] },
    { caller, version: PRODUCE.versions[1], clientId: '', releaseBytes: () => {} },
  )
  const { error = KAFKA_ERROR.requestTimedOut, baseOffset = 0, message } = response?.topics[0]?.partitions[0] ?? {}
  if (error === KAFKA_ERROR.none) return { offset: baseOffset, deadLetters }
  if (INVALID.includes(error)) throw new RequestProblem([{ field: 'body', message: message ?? 'the record is invalid' }])
  if (error === KAFKA_ERROR.notEnoughReplicas)
    throw new PlatformError(ERROR_CODES.quotaExceeded, `the record was not stored: ${message}; try again`)
  throw new PlatformError(ERROR_CODES.outcomeUnknown, `the record may not have been stored: ${message ?? 'the request timed out'}`)
}

/** Client ACLs do not apply to operators, and there is no connection to close or throttle. */
export const operatorCaller = (scope: ClientScope): Caller => ({
  scope,
  address: '',
  userName: undefined,
  permissions: ALL_PERMISSIONS,
  listener: '',
  localHost: '',
  isClosed: false,
  whenClosed: () => () => {},
  close: () => {},
  throttle: () => 0,
  refused: (message) => scope.logRefusal(message),
})
