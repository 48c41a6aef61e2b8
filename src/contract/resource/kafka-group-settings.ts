// SPDX-License-Identifier: Apache-2.0
// Declares the configs of Kafka groups. A group need not exist to have some.
import * as z from 'zod'
import { KAFKA_CONFIG_VALUE } from './kafka-topics.ts'
import { resource } from './resource.ts'

export const KAFKA_GROUP_SETTINGS = resource({
  name: 'kafka-group-settings',
  noun: 'configuration of the Kafka group',
  id: 'KafkaGroupSettings',
  path: '/kafka/group-settings',
  tag: 'Kafka',
  key: { group: z.string().describe('Id of the consumer group or share group.') },
  settings: { settings: z.record(z.string(), KAFKA_CONFIG_VALUE).describe('Kafka group configs, such as share.auto.offset.reset.') },
  role: 'operator',
  risk: 'none',
  tenancy: 'per-tenant',
  allowsNul: true,
  operations: {
    list: { summary: 'List the groups that have configs of their own' },
    show: { summary: 'Show the configs of a group' },
    put: {
      summary: 'Replace the configs of a group',
      example: { settings: { 'share.auto.offset.reset': 'earliest' } },
      ctl: { operands: 'settings', example: 'workers share.auto.offset.reset=earliest' },
    },
    delete: { summary: 'Reset the configs of a group to their defaults', ctl: { done: 'the group {group} has the default configs' } },
  },
  ctl: { task: 'Kafka', columns: ['GROUP group', 'SETTINGS settings'] },
})
