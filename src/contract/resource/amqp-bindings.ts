// SPDX-License-Identifier: Apache-2.0
// Declares AMQP bindings. All fields identify a binding, so it has no settings.
import * as z from 'zod'
import { AMQP, DESTINATION_TYPE, NAME, SHORT_STRING, TABLE, VHOST_FILTERS, VHOST_SCOPE, vhostReferences } from './amqp-fields.ts'
import { resource } from './resource.ts'

const example = { source: 'amq.direct', destination: 'orders', routingKey: 'new' }

export const BINDINGS = resource({
  ...AMQP,
  name: 'bindings',
  noun: 'binding',
  id: 'AmqpBinding',
  path: '/amqp/bindings',
  scope: VHOST_SCOPE,
  key: {
    source: NAME.describe('The source exchange.'),
    destination: NAME.describe('The queue or exchange that receives the messages.'),
    destinationType: DESTINATION_TYPE.default('queue').describe('queue or exchange.'),
    routingKey: SHORT_STRING.default('').describe('Routing key, or a pattern for a topic exchange.'),
    arguments: TABLE.default({}).describe('Arguments, such as x-match=any.'),
  },
  settings: {},
  filters: {
    ...VHOST_FILTERS,
    source: z.string().optional().describe('Only bindings from this exchange.'),
    queue: z.string().optional().describe('Only bindings to this queue.'),
  },
  references: ({ vhost, source, destination, destinationType }) => [
    ...vhostReferences({ vhost }),
    ...[
      { resource: 'exchanges', key: { vhost, name: source }, field: 'source' },
      { resource: `${destinationType}s`, key: { vhost, name: destination }, field: 'destination' },
    ].filter(({ resource, key }) => resource === 'queues' || !/^amq\.(direct|fanout|headers|match|topic)$/.test(key.name)),
  ],
  operations: {
    list: { summary: 'List bindings', isPaged: true },
    create: {
      summary: 'Bind a queue or an exchange to an exchange',
      risk: 'none',
      isUpsert: true,
      hasNoReply: true,
      example,
      ctl: { operands: 'routingKey', example: "events orders 'order.*'", done: '{destination} is bound to {source}' },
    },
    delete: {
      summary: 'Delete a binding',
      method: 'post',
      path: '/amqp/bindings/delete',
      example,
      ctl: { operands: 'routingKey', done: 'the binding is deleted' },
    },
  },
  ctl: {
    task: 'AMQP',
    names: { source: 'source EXCHANGE', routingKey: 'routing-key ROUTING_KEY', arguments: 'argument KEY=VALUE' },
    columns: [
      'VHOST vhost',
      'SOURCE source',
      'DESTINATION destination',
      'TYPE destinationType',
      'ROUTING_KEY routingKey',
      'ARGUMENTS arguments',
    ],
  },
})
