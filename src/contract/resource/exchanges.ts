// SPDX-License-Identifier: Apache-2.0
// Declares AMQP exchanges.
import * as z from 'zod'
import {
  AMQP,
  APPLIED_POLICIES,
  DECLARE,
  DURABLE,
  EXCHANGE_TYPES,
  NAME,
  NAME_FILTERS,
  TABLE,
  VHOST_SCOPE,
  vhostReferences,
} from './amqp-fields.ts'
import { resource } from './resource.ts'

export const EXCHANGES = resource({
  ...AMQP,
  name: 'exchanges',
  noun: 'exchange',
  id: 'AmqpExchange',
  path: '/amqp/exchanges',
  scope: VHOST_SCOPE,
  key: { name: NAME.describe('Name of the exchange.') },
  settings: {
    type: z.enum(EXCHANGE_TYPES).describe(`One of ${EXCHANGE_TYPES.join(', ')}.`),
    durable: DURABLE,
    autoDelete: z.boolean().default(false).describe('Delete the exchange when its last binding is removed.'),
    internal: z.boolean().default(false).describe('Accept messages only from other exchanges.'),
    arguments: TABLE.default({}).describe('Arguments, such as alternate-exchange=unrouted.'),
  },
  state: APPLIED_POLICIES,
  options: { ifUnused: z.boolean().describe('Fail if the exchange has bindings.') },
  filters: NAME_FILTERS,
  references: vhostReferences,
  operations: {
    list: { summary: 'List exchanges, except the nameless default exchange', isPaged: true },
    show: { summary: 'Show an exchange' },
    create: {
      ...DECLARE,
      summary: 'Declare an exchange, unless an equivalent one exists',
      example: { name: 'events', type: 'topic' },
      ctl: { operands: 'type arguments', example: 'events topic' },
    },
    delete: { summary: 'Delete an exchange and its bindings', query: ['ifUnused'] },
  },
  ctl: {
    task: 'AMQP',
    names: { name: 'name EXCHANGE', contains: 'contains TEXT' },
    columns: ['VHOST vhost', 'EXCHANGE name', 'TYPE type', 'DURABLE durable flag', 'ARGUMENTS arguments'],
  },
})
