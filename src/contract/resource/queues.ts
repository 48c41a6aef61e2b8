// SPDX-License-Identifier: Apache-2.0
// Declares AMQP queues.
import * as z from 'zod'
import * as amqp from './amqp-fields.ts'
import { resource } from './resource.ts'

const COUNT = z.number().int()

const STATS = z.object({
  ready: COUNT.describe('Messages waiting for delivery. For a stream, the retained messages.'),
  consumers: COUNT.optional(),
  unacked: COUNT.optional(),
  readyBytes: COUNT.optional(),
  deadLetters: COUNT.optional().describe('Messages waiting to be forwarded to the dead letter exchange.'),
  totals: z.object({ published: COUNT, delivered: COUNT, acked: COUNT }).optional().describe('Since the queue was declared.'),
})

export const QUEUES = resource({
  ...amqp.AMQP,
  name: 'queues',
  noun: 'queue',
  id: 'AmqpQueue',
  path: '/amqp/queues',
  scope: amqp.VHOST_SCOPE,
  key: { name: amqp.NAME.describe('Name of the queue.') },
  settings: {
    durable: amqp.DURABLE,
    autoDelete: z.boolean().default(false).describe('Delete the queue when its last consumer leaves.'),
    arguments: amqp.TABLE.default({}).describe('Arguments, such as x-queue-type=quorum.'),
    deadLetterKeyDenied: amqp.DEAD_LETTER_KEY_DENIED,
  },
  state: {
    ...amqp.APPLIED_POLICIES,
    type: z.enum(amqp.QUEUE_TYPES),
    exclusive: z.boolean(),
    storage: z.enum(amqp.QUEUE_STORAGES).describe('A `memory` queue loses its messages when its home stops.'),
    home: COUNT.optional().describe('The node that holds a memory queue.'),
    log: COUNT.describe('The log that stores the messages.'),
    group: COUNT.describe('The Raft group of the log, or 0 for a memory queue.'),
    archive: z.string().optional().describe('The archive that takes the backlog when it is large.'),
    archived: z
      .object({ packs: COUNT, messages: COUNT, bytes: COUNT })
      .optional()
      .describe('What the queue has in archives, with the settled messages of partly consumed packs. Absent in a list, and without packs.'),
    stats: STATS.optional().describe('Absent while the log does not respond. A stream has only `ready`.'),
  },
  options: {
    ifEmpty: z.boolean().describe('Fail if the queue has messages.'),
    ifUnused: z.boolean().describe('Fail if the queue has consumers.'),
  },
  filters: {
    ...amqp.NAME_FILTERS,
    sort: z
      .enum(['name', 'depth'])
      .default('name')
      .describe('name, or depth for the non-empty queues, deepest first, without streams. A busy queue can then move between pages.'),
  },
  references: amqp.vhostReferences,
  operations: {
    list: { summary: 'List queues and their depth', isPaged: true },
    show: { summary: 'Show a queue' },
    create: {
      ...amqp.DECLARE,
      summary: 'Declare a queue, unless an equivalent one exists',
      omit: ['deadLetterKeyDenied'],
      example: { name: 'orders', arguments: { 'x-message-ttl': 60_000 } },
      ctl: { operands: 'arguments', example: 'orders x-message-ttl=60000' },
    },
    delete: { summary: 'Delete a queue with its messages and bindings', query: ['ifEmpty', 'ifUnused'] },
  },
  ctl: {
    task: 'AMQP',
    names: { name: 'name QUEUE', contains: 'contains TEXT', sort: 'sort ORDER' },
    columns: [
      ...['VHOST vhost', 'QUEUE name', 'TYPE type', 'READY stats.ready number', 'UNACKED stats.unacked number'],
      ...['SIZE stats.readyBytes bytes', 'CONSUMERS stats.consumers number'],
    ],
  },
})
