// SPDX-License-Identifier: Apache-2.0
// Declares AMQP policies and operator policies.
import * as z from 'zod'
import { AMQP, APPLY_TO, DEAD_LETTER_KEY_DENIED, TABLE, VHOST_FILTERS, VHOST_SCOPE, vhostReferences } from './amqp-fields.ts'
import { resource } from './resource.ts'

const priority = (number: z.ZodNumber) => number.default(0).describe('Only the matching policy with the highest priority applies.')

export const POLICIES = resource({
  ...AMQP,
  name: 'policies',
  noun: 'policy',
  id: 'AmqpPolicy',
  path: '/amqp/policies',
  scope: {
    ...VHOST_SCOPE,
    operator: z.boolean().default(false).describe('An operator policy, which applies in addition and caps the limits.'),
  },
  key: { name: z.string().describe('Name of the policy.') },
  settings: {
    pattern: z.string().describe('A regular expression that is searched for in the names of queues and exchanges.'),
    applyTo: z
      .enum(APPLY_TO)
      .default('all')
      .describe(`One of ${APPLY_TO.join(', ')}.`),
    // An imported policy can have any number.
    priority: priority(z.number()),
    definition: TABLE.describe("RabbitMQ's policy keys, such as message-ttl=60000, and archive."),
    keepUnknownKeys: z
      .boolean()
      .optional()
      .describe("Accept keys of RabbitMQ's plugins and older versions, as an import does. They only decide which queues match."),
    deadLetterKeyDenied: DEAD_LETTER_KEY_DENIED,
  },
  filters: VHOST_FILTERS,
  references: vhostReferences,
  dependsOn: ['tenants'],
  operations: {
    list: { summary: 'List policies and operator policies', isPaged: true },
    show: { summary: 'Show a policy' },
    put: {
      summary: 'Create or replace a policy, also for existing queues',
      settings: { priority: priority(z.int32()) },
      omit: ['deadLetterKeyDenied'],
      example: { pattern: '^orders\\.', applyTo: 'queues', definition: { 'max-length': 100_000 } },
      ctl: { operands: 'pattern definition', example: "cap '^app\\.' max-length=1000" },
    },
    delete: { summary: 'Delete a policy' },
  },
  ctl: {
    task: 'AMQP',
    names: { name: 'name POLICY', applyTo: 'apply-to KIND' },
    columns: [
      ...['VHOST vhost', 'POLICY name', 'OPERATOR operator flag', 'PATTERN pattern', 'APPLY_TO applyTo', 'PRIORITY priority number'],
      'DEFINITION definition',
    ],
  },
})
