// SPDX-License-Identifier: Apache-2.0
// Declares the topic settings that are stored in the cluster.
import * as z from 'zod'
import { SCHEMA } from '#base/config/schema'
import { JSON_VALUE } from '../http/route.ts'
import { LABEL, tableKeys } from './fields.ts'
import { resource } from './resource.ts'

const ORDER = z.number().int()
const TABLE = z.record(z.string(), JSON_VALUE).meta(tableKeys(SCHEMA.entries.topic.columns, 'tenant'))
const CHANGE = {
  audit: 'repair',
  query: ['force'],
  hasCommitEffects: true,
  example: { settings: { filter: 'plant/#', max_age: '1h' } },
  ctl: { operands: 'settings', example: 's filter=sensors/# max_age=1h' },
} as const

export const TOPIC_SETTINGS = resource({
  name: 'topic-settings',
  noun: 'topic settings entry',
  id: 'TopicSettings',
  path: '/topic-settings',
  tag: 'Topic settings',
  key: { name: LABEL.describe('Name of the entry: letters, digits, ".", "_" and "-".') },
  settings: {
    order: ORDER.default(0).describe('If several entries match a topic, the one with the lowest order applies.'),
    settings: TABLE.describe('Keys of a [[topic]] table, such as max_age, archive or schema; filter selects the topics.'),
  },
  options: {
    force: z
      .boolean()
      .optional()
      .describe('Give up the order of topics that change their storage, so that nothing waits for the previous one.'),
  },
  role: 'operator',
  risk: 'data-loss',
  tenancy: 'per-tenant',
  operations: {
    list: { summary: 'List topic settings, which take precedence over the configuration file' },
    show: { summary: 'Show topic settings' },
    put: { ...CHANGE, summary: 'Create or replace topic settings' },
    update: {
      ...CHANGE,
      summary: 'Change some keys and keep the others',
      isUpsert: true,
      settings: {
        order: ORDER.optional().describe('By default unchanged. A new entry comes before those that cover its filter.'),
        settings: TABLE.default({}).describe('The keys to change. A new entry needs filter, and inherits the keys that it omits.'),
      },
    },
    delete: { summary: 'Delete topic settings', query: ['force'], ctl: { done: 'the settings {name} are removed' } },
  },
  dependsOn: ['tenants'],
  isInterdependent: true,
  references: ({ settings: { schema } }) =>
    typeof schema === 'string' ? [{ resource: 'schemas', key: { name: schema }, field: 'settings.schema' }] : [],
  ctl: { task: 'Storage', columns: ['NAME name', 'ORDER order number', 'SETTINGS settings'] },
})
