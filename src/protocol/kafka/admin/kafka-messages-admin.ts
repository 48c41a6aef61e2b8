// SPDX-License-Identifier: Apache-2.0
// The admin route that produces one record.
import * as z from 'zod'
import { LoopShare } from '#base/async/loop-share'
import { ERROR_CODES } from '#base/error-code'
import { decodePayload, PAYLOAD_INPUT } from '#contract/http/payload-input'
import { type ApiRoute, tenantRoute } from '#contract/http/route'
import type { KafkaContext } from '../context.ts'
import { encodeHeaders } from '../record/kafka-batch-writer.ts'
import { partitionOfKey } from '../record/key-partition.ts'
import type { KafkaTopics } from '../topic/topic.ts'
import { KAFKA_TAG } from './kafka-topics-admin.ts'
import { type OperatorProducer, requirePartition, writableTopic } from './operator-producer.ts'

const RECORD = z
  .strictObject({
    partition: z
      .number()
      .int()
      .min(0)
      .optional()
      .describe("By default that of the key, as with Kafka's Java producer, or 0 without a key."),
    key: z.string().optional(),
    headers: z
      .array(z.tuple([z.string(), z.string()]))
      .default([])
      .describe('Pairs of name and value.'),
    ...PAYLOAD_INPUT,
  })
  .meta({ examples: [{ partition: 0, key: 'order-1', payload: 'hello' }] })

export function kafkaProduceRoute({ ports: { clock } }: KafkaContext, topics: KafkaTopics, producer: OperatorProducer): ApiRoute {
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
      audit: 'event',
    },
    async ({ params: { name }, body }) => {
      const value = await decodePayload(body, share)
      const key = body.key === undefined ? null : Buffer.from(body.key)
      await topics.upToDate()
      const topic = writableTopic(topics, name)
      const partition = body.partition ?? (key === null ? 0 : partitionOfKey(key, topic.partitionCount))
      requirePartition(topic, partition)
      const record = { timeMs: Math.floor(clock.realtime()), key, value, headers: encodeHeaders(body.headers) }
      const { offset, deadLetters } = await producer.produce({ topic, partition }, [record])
      return { partition, offset, deadLetter: deadLetters[0] }
    },
  )
}
