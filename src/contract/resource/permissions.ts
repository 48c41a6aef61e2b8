// SPDX-License-Identifier: Apache-2.0
// Declares RabbitMQ's permissions and topic permissions, and the restriction of a user that comes with them.
import * as z from 'zod'
import { NAME, VHOST_FILTERS, VHOST_SCOPE, vhostReferences } from './amqp-fields.ts'
import { resource } from './resource.ts'
import { USER_NAME } from './users.ts'

const pattern = (text: string) =>
  z.string().describe(`A regular expression for ${text}. It is not anchored, and an empty one grants nothing.`)

const LOOPBACK_ONLY = z.boolean().describe('The permissions apply only to connections from localhost, like those of an imported guest.')
const CONTAINS = z.string().default('').describe('Only users whose name contains this text.')

const COMMON = { tag: 'Users', role: 'admin', risk: 'access', tenancy: 'per-tenant', allowsNul: true } as const
const NAMES = { vhost: 'vhost NAME', contains: 'username TEXT' }
/** There is no reference to the user, who may log in by certificate or through an authentication source. */
const IN_VHOST = {
  ...COMMON,
  scope: VHOST_SCOPE,
  filters: { ...VHOST_FILTERS, contains: CONTAINS },
  references: vhostReferences,
}

export const PERMISSIONS = resource({
  ...IN_VHOST,
  name: 'permissions',
  noun: 'permission of user',
  id: 'Permission',
  path: '/amqp/permissions',
  key: { username: USER_NAME },
  settings: {
    configure: pattern('the queues and exchanges that the user may declare and delete'),
    write: pattern('the exchanges that the user may publish to, and the queues that it may bind'),
    read: pattern('the queues that the user may consume from, and the exchanges that it may bind to'),
  },
  state: { loopbackOnly: LOOPBACK_ONLY },
  operations: {
    list: { summary: 'List RabbitMQ permissions' },
    show: { summary: 'Show the permissions of a user in a virtual host' },
    put: {
      summary: 'Set the permissions of a user in a virtual host; from then on the user may do only what its permissions grant',
      hasNoReply: true,
      example: { configure: '^orders\\.', write: '.*', read: '.*' },
      ctl: { operands: 'configure write read', done: 'the permissions of {username} are in effect' },
    },
    delete: { summary: 'Delete the permissions of a user in a virtual host', ctl: { done: 'the permissions of {username} are deleted' } },
  },
  ctl: {
    task: 'AMQP',
    names: NAMES,
    columns: ['USERNAME username', 'VHOST vhost', 'CONFIGURE configure', 'WRITE write', 'READ read', 'LOCALHOST-ONLY loopbackOnly flag'],
  },
})

export const TOPIC_PERMISSIONS = resource({
  ...IN_VHOST,
  name: 'topic-permissions',
  noun: 'topic permission',
  id: 'TopicPermission',
  path: '/amqp/topic-permissions',
  key: { username: USER_NAME, exchange: NAME.describe('Name of the topic exchange.') },
  settings: {
    write: pattern('the routing keys that the user may publish with; {username}, {vhost} and {client_id} are substituted'),
    read: pattern('the binding keys that the user may use'),
  },
  operations: {
    list: { summary: 'List RabbitMQ topic permissions' },
    show: { summary: 'Show a topic permission' },
    put: {
      summary: 'Limit the routing keys that a user may use on a topic exchange',
      hasNoReply: true,
      example: { write: '^meters\\.{username}\\.', read: '' },
      ctl: { operands: 'write read', done: 'the topic permission of {username} on {exchange} is in effect' },
    },
    delete: {
      summary: 'Delete a topic permission, which allows all routing keys',
      ctl: { done: 'the topic permission of {username} on {exchange} is deleted' },
    },
  },
  ctl: { task: 'AMQP', names: NAMES, columns: ['USERNAME username', 'VHOST vhost', 'EXCHANGE exchange', 'WRITE write', 'READ read'] },
})

/** A permission implies its user's restriction, so a resource file needs one only for a user without any, or for `loopbackOnly`. */
export const RESTRICTIONS = resource({
  ...COMMON,
  name: 'restrictions',
  noun: 'restriction of user',
  id: 'Restriction',
  path: '/amqp/restrictions',
  key: { username: USER_NAME },
  settings: { loopbackOnly: LOOPBACK_ONLY.default(false) },
  filters: { contains: CONTAINS },
  operations: {
    list: { summary: 'List the users that may do only what their RabbitMQ permissions grant' },
    show: { summary: 'Show the restriction of a user' },
    delete: {
      summary: 'Delete all permissions of a user and lift its restriction, so that only ACL rules apply to it',
      method: 'post',
      path: '/amqp/permissions/{username}/lift',
      ctl: { done: 'only ACL rules apply to {username}' },
    },
  },
  ctl: { task: 'AMQP', names: NAMES, columns: ['USERNAME username', 'LOCALHOST-ONLY loopbackOnly flag'] },
})
