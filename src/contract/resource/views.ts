// SPDX-License-Identifier: Apache-2.0
// Declares views: the names under which Kafka and RocketMQ clients read an MQTT filter.
import * as z from 'zod'
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import { ROCKETMQ_TOPIC_NAME } from '#base/config/section/rocketmq-schema'
import { ERROR_CODES } from '#base/error-code'
import { isInternalTopic, isValidFilter, isValidTopic } from '#base/topic-filter'
import { ROCKETMQ_DLQ_PREFIX } from '../record/copy-origin.ts'
import { type Resource, resource } from './resource.ts'

const FILTER = z
  .string()
  .max(1024)
  .refine(isValidFilter, { error: 'expected a topic filter: "+" and "#" alone in their level, "#" in the last', abort: true })
  .refine((filter) => isValidTopic(filter.replaceAll(/[+#]/g, 'x'), Number.POSITIVE_INFINITY), 'expected Unicode text without NUL')
  .refine((filter) => !isInternalTopic(filter), 'internal topics are closed to clients')
  .describe('MQTT topic filter. Matching messages are stored at every QoS.')

const views = (names: Pick<Resource, 'name' | 'noun' | 'id' | 'path' | 'tag'>, name: z.ZodString) =>
  resource({
    ...names,
    key: { name: name.describe(`Name of the ${names.noun}.`) },
    settings: { filter: FILTER },
    state: { source: z.enum(['file', 'api']).describe("'file': from the configuration of the answering node, and changed only there.") },
    role: 'admin',
    risk: 'data-loss',
    tenancy: 'per-tenant',
    failures: [ERROR_CODES.quotaExceeded],
    operations: {
      list: { summary: `List the ${names.noun}s of MQTT filters` },
      show: { summary: `Show a ${names.noun}` },
      create: {
        summary: `Create a ${names.noun} of an MQTT filter`,
        risk: 'both',
        isUpsert: true,
        example: { name: 'telemetry', filter: 'sensors/#' },
        ctl: { operands: 'filter', example: "telemetry 'sensors/#'" },
      },
      delete: { summary: `Delete a ${names.noun}, and keep the MQTT messages` },
    },
    ctl: { task: names.tag, columns: ['NAME name', 'FILTER filter', 'SOURCE source'] },
  })

export const KAFKA_VIEWS = views(
  { name: 'kafka-views', noun: 'Kafka view', id: 'View', path: '/kafka/views', tag: 'Kafka' },
  z.string().refine((name) => KAFKA_TOPIC_NAME.test(name), 'expected 1 to 249 letters, digits, ".", "_" or "-", and neither "." nor ".."'),
)

export const ROCKETMQ_TOPICS = views(
  { name: 'rocketmq-topics', noun: 'RocketMQ topic', id: 'RocketmqTopic', path: '/rocketmq/topics', tag: 'RocketMQ' },
  z
    .string()
    .regex(ROCKETMQ_TOPIC_NAME.pattern, `expected ${ROCKETMQ_TOPIC_NAME.expected}`)
    .refine((name) => name !== '.' && name !== '..', 'a URL cannot address "." or ".."')
    .refine(
      (name) => !name.startsWith(ROCKETMQ_DLQ_PREFIX),
      `names that begin with ${ROCKETMQ_DLQ_PREFIX} are those of dead-letter topics`,
    ),
)
