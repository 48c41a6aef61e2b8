// SPDX-License-Identifier: Apache-2.0
// Declares Kafka topics. The list and `show` also have the views.
import * as z from 'zod'
import { REPLICAS_MAX } from '../client/cluster/placement-admin.ts'
import { resource } from './resource.ts'

const COUNT = z.number().int()

/** Kafka keeps every value as a string. */
export const KAFKA_CONFIG_VALUE = z.union([z.string(), z.number(), z.boolean()])

export const KAFKA_TOPICS = resource({
  name: 'kafka-topics',
  noun: 'Kafka topic',
  id: 'KafkaTopic',
  path: '/kafka/topics',
  tag: 'Kafka',
  key: { name: z.string().describe('Name of the Kafka topic.') },
  settings: {
    partitions: COUNT.min(1)
      .max(2 ** 31 - 1)
      .optional()
      .describe(
        'Partitions; kafka.default_partitions for a new topic. They can only be added, which changes the partition of existing keys.',
      ),
    replicas: COUNT.min(1)
      .max(REPLICAS_MAX)
      .optional()
      .describe('Replication factor: 1, 3 or 5; engine.default_replicas for a new topic. An even number is rounded up.'),
    settings: z.record(z.string(), KAFKA_CONFIG_VALUE).default({}).describe('Kafka topic configs, such as retention.ms.'),
  },
  state: {
    id: z.string().describe('In base64url, as the tools of Kafka write it.'),
    filter: z.string().optional().describe('Views only: the MQTT topic filter.'),
    model: z.enum(['independent', 'shared']).optional().describe('Whether the partitions share their logs. Missing for a view.'),
    partitions: COUNT,
    replicas: COUNT.describe('Replication factor, limited by the size of the cluster.'),
    messages: COUNT.optional().describe(
      'End offset minus start offset, summed over all partitions; includes compacted messages. Missing for a view.',
    ),
    bytes: COUNT.optional().describe('On the disk of one replica, or in memory. Missing for a view, which takes none.'),
    settings: z.record(z.string(), z.string()).describe('Topic-level overrides.'),
  },
  filters: { contains: z.string().max(249).default('').describe('Only topics whose name contains this text.') },
  role: 'operator',
  risk: 'data-loss',
  tenancy: 'per-tenant',
  dependsOn: ['config', 'tenants', 'topic-settings'],
  operations: {
    list: { summary: 'List Kafka topics and views', isPaged: true },
    show: { summary: 'Show a Kafka topic' },
    create: {
      summary: 'Create a topic',
      // The plan refuses a name that is taken, and says by what.
      isUpsert: true,
      example: { name: 'orders', partitions: 3, settings: { 'retention.ms': 86_400_000 } },
      ctl: { operands: 'settings', example: 'orders retention.ms=86400000 --partitions 3' },
    },
    update: {
      summary: 'Change a topic',
      audit: 'repair',
      settings: {
        settings: z
          .record(z.string(), KAFKA_CONFIG_VALUE.nullable())
          .optional()
          .describe('Kafka topic configs, such as retention.ms. Null restores the default, and omitted ones are unchanged.'),
      },
      example: { settings: { 'cleanup.policy': 'compact', 'retention.ms': null } },
      ctl: { operands: 'settings', example: 'orders cleanup.policy=compact' },
    },
    delete: { summary: 'Delete a topic with all its messages', ctl: { done: 'the topic {name} is deleted' } },
  },
  ctl: {
    task: 'Kafka',
    names: { name: 'name TOPIC', contains: 'contains TEXT' },
    columns: [
      ...['TOPIC name', 'PARTITIONS partitions number', 'REPLICAS replicas number', 'MESSAGES messages number', 'SIZE bytes bytes'],
      ...['VIEW_OF filter', 'SETTINGS settings'],
    ],
  },
})
