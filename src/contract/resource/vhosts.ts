// SPDX-License-Identifier: Apache-2.0
// Declares AMQP virtual hosts.
import * as z from 'zod'
import { AMQP, QUEUE_TYPES } from './amqp-fields.ts'
import { resource } from './resource.ts'

export const VHOSTS = resource({
  ...AMQP,
  name: 'vhosts',
  noun: 'virtual host',
  id: 'AmqpVhost',
  path: '/amqp/vhosts',
  role: 'admin',
  key: { name: z.string().describe('Name of the virtual host.') },
  settings: {
    description: z.string().default('').describe('A description.'),
    tags: z.array(z.string()).default([]).describe('Tags, for your own use.'),
    defaultQueueType: z.enum(QUEUE_TYPES).default('classic').describe('Type of durable queues that are declared without x-queue-type.'),
    // Makes a closed virtual host differ from its entry in a resource file, so that applying the file opens it.
    closed: z.literal(true).optional().describe('Present while `state` is not "open".'),
  },
  state: {
    queues: z.number().int(),
    state: z
      .enum(['open', 'closed', 'deleting'])
      .describe('"closed": removed from `amqp.virtual_hosts`. Clients cannot connect, but its contents are kept.'),
    configured: z.boolean().describe('It is "/" or listed in `amqp.virtual_hosts`, and so cannot be deleted.'),
  },
  operations: {
    list: { summary: 'List virtual hosts' },
    show: { summary: 'Show a virtual host' },
    create: { summary: 'Create a virtual host', risk: 'none', isUpsert: true, omit: ['closed'], example: { name: 'staging' } },
    update: {
      summary: 'Create a virtual host, or change the given properties',
      method: 'put',
      risk: 'none',
      isUpsert: true,
      omit: ['closed'],
      example: { description: 'Pre-production', defaultQueueType: 'quorum' },
    },
    delete: { summary: 'Delete a virtual host with its queues, messages, exchanges, policies and permissions' },
  },
  ctl: {
    task: 'AMQP',
    names: { name: 'name VHOST', description: 'description TEXT', tags: 'tag TAG' },
    columns: ['VHOST name', 'QUEUES queues number', 'STATE state', 'QUEUE_TYPE defaultQueueType', 'TAGS tags', 'DESCRIPTION description'],
  },
})
