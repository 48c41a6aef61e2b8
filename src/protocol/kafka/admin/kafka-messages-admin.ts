// SPDX-License-Identifier: Apache-2.0
// The admin route that produces one record. It takes the path of a Produce request, under the operators' scope.
import * as z from 'zod'
import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClientScope } from '#broker'
import { decodePayload, PAYLOAD_INPUT } from '#contract/http/payload-input'
import { type ApiRoute, RequestProblem, tenantRoute } from '#contract/http/route'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { KafkaContext } from '../context.ts'
import { PRODUCE } from '../produce/produce-api.ts'
import type { ProduceService } from '../produce/produce-service.ts'
import { encodeHeaders, KafkaBatchWriter } from '../record/kafka-batch-writer.ts'
import type { Caller } from '../service.ts'
import { hasPartition, type KafkaTopics, OFFSETS_TOPIC_USE } from '../topic/topic.ts'
import { KAFKA_TAG } from './kafka-topics-admin.ts'

const ALL_PERMISSIONS = { can: () => true, may: () => true, mayReadCopy: () => true }
const TIMEOUT_MS = 10_000
const INVALID: readonly number[] = [KAFKA_ERROR.invalidRecord, KAFKA_ERROR.corruptMessage, KAFKA_ERROR.messageTooLarge]

const RECORD = z
  .strictObject({
    partition: z.number().int().min(0).default(0).describe('The key does not select the partition.'),
    key: z.string().optional(),
    headers: z
      .array(z.tuple([z.string(), z.string()]))
      .default([])
      .describe('Pairs of name and value.'),
    ...PAYLOAD_INPUT,
  })
  .meta({ examples: [{ partition: 0, key: 'order-1', payload: 'hello' }] })

export function kafkaProduceRoute({ ports: { clock }, shared }: KafkaContext, topics: KafkaTopics, produce: ProduceService): ApiRoute {
  const share = new LoopShare(clock)
  return tenantRoute(
    {
      method: 'post',
      path: '/kafka/topics/{name}/messages',
      tag: KAFKA_TAG,
      summary: 'Produce a record to a partition',
      role: 'operator',
      params: z.object({ name: z.string() }),
      body: RECORD,
      verbatimMember: 'payload',
      reply: z.object({
        partition: z.number().int(),
        offset: z.number().int(),
        deadLetter: z
          .string()
          .optional()
          .describe('The schema violation for which the record became a dead letter. Its offset stays empty.'),
      }),
      failures: [ERROR_CODES.notFound, ERROR_CODES.conflict, ERROR_CODES.quotaExceeded],
      risk: 'none',
    },
    async ({ params: { name }, body }) => {
      const { partition, key, headers } = body
      const payload = await decodePayload(body, share)
      await requirePartition(topics, name, partition)
      const scope = shared.scopes.http
      const refusal = scope.refusal()
      if (refusal !== undefined) throw new PlatformError(ERROR_CODES.quotaExceeded, `the record was not stored: ${refusal}; try again`)
      const batch = new KafkaBatchWriter()
      batch.add(0, Math.floor(clock.realtime()), key === undefined ? null : Buffer.from(key), payload, encodeHeaders(headers))
      const partitions = [{ index: partition, records: batch.finish(false) }]
      const problems: string[] = []
      const caller = { ...operatorCaller(scope), onDeadLetter: (problem: string) => problems.push(problem) }
      const response = await produce.answer(
        { transactionalId: null, acks: -1, timeoutMs: TIMEOUT_MS, topics: [{ name, partitions }] },
        { caller, version: PRODUCE.versions[1], clientId: '', releaseBytes: () => {} },
      )
      const { error = KAFKA_ERROR.requestTimedOut, baseOffset = 0, message } = response?.topics[0]?.partitions[0] ?? {}
      if (error === KAFKA_ERROR.none) return { partition, offset: baseOffset, deadLetter: problems[0] }
      if (INVALID.includes(error)) throw new RequestProblem([{ field: 'body', message: message ?? 'the record is invalid' }])
      throw new PlatformError(ERROR_CODES.outcomeUnknown, `the record may not have been stored: ${message ?? 'the request timed out'}`)
    },
  )
}

async function requirePartition(topics: KafkaTopics, name: string, partition: number): Promise<void> {
  await topics.upToDate()
  const topic = topics.byName(name)
  if (topic === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no Kafka topic '${name}'`)
  if (topic.isInternal) throw new PlatformError(ERROR_CODES.conflict, OFFSETS_TOPIC_USE)
  if (topic.filter !== undefined) throw new PlatformError(ERROR_CODES.conflict, `'${name}' is a view: publish to one of its MQTT topics`)
  if (!hasPartition(topic, partition))
    throw new PlatformError(ERROR_CODES.notFound, `the Kafka topic '${name}' has no partition ${partition}`)
}

/** Client ACLs do not apply to operators, and there is no connection to close or throttle. */
const operatorCaller = (scope: ClientScope): Caller => ({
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
