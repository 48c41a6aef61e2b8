// SPDX-License-Identifier: Apache-2.0
// Commands for users and for checking access.
import { RESTRICTIONS } from '#contract/resource/permissions'
import { ANONYMOUS_ACCESS, USERS } from '#contract/resource/users'
import { type Command, columns, command, itemForm, operand, option, riskyCommand } from '../command.ts'
import { resourceCommand } from '../resource-commands.ts'

export const ACCESS_COMMANDS: readonly Command[] = [
  resourceCommand(USERS, 'create', {
    text: 'Create a user; prompts for the password',
    omit: ['password', 'secondHash'],
    options: [
      option('allow-anonymous', 'body.allowAnonymous', 'With the first user: keep accepting anonymous clients'),
      option('refuse-anonymous', 'body.allowAnonymous', 'With the first user: refuse and disconnect anonymous clients', 'no'),
    ],
    secrets: [{ to: 'body.password', prompt: 'Password of the new user', isNew: true, unless: 'body.passwordHash' }],
  }),
  resourceCommand(USERS, 'update', {
    omit: ['secondHash'],
    options: [option('password', 'body.password', 'Prompt for a new password', 'secret')],
    item: itemForm('source restricted signingKey', { identity: ['username'] }),
  }),
  command('access show', 'GET /access', 'Show who can log in on each listener', {
    columns: columns(
      'LISTENER name',
      'PROTOCOL protocol',
      'ADDRESS address',
      'WHO_CAN_LOG_IN logins',
      'ANONYMOUS anonymous flag',
      'DECIDED_BY anonymousSetting',
    ),
  }),
  command('access check', 'GET /access/check', 'Show whether a user may do something, and which rule decides', {
    operands: [
      operand('USER', 'query.user', 'User name; "" for an anonymous client'),
      operand('ACTION', 'query.action', 'publish, subscribe, or an action of one protocol'),
      operand('NAME', 'query.name', 'Topic, filter, queue, exchange or group'),
    ],
    options: [
      option('protocol NAME', 'query.protocol', 'Only this protocol'),
      option('listener NAME', 'query.listener', 'Listener of the client'),
      option('client-id ID', 'query.clientId', 'Client id'),
      option('ip ADDRESS', 'query.address', 'Address of the client (default 127.0.0.1)'),
      option('group NAME', 'query.group', "A group in the client's token"),
      option('qos QOS', 'query.qos', 'QoS of an MQTT request (default 1)'),
      option('vhost NAME', 'query.vhost', 'AMQP virtual host (default /)'),
      option('routing-key KEY', 'query.routingKey', 'Routing key of an AMQP publish'),
    ],
    columns: columns('PROTOCOL protocol', 'LISTENER listener', 'ALLOWED allowed flag', 'DECIDED_BY decidedBy'),
  }),
  command('anonymous show', 'GET /access', 'Show which listeners accept clients without credentials', {
    columns: columns('LISTENER name', 'ANONYMOUS anonymous flag', 'DECIDED_BY anonymousSetting'),
  }),
  riskyCommand('anonymous allow', 'PUT /anonymous-access', 'Accept clients without credentials', {
    done: 'anonymous clients are accepted',
  }),
  riskyCommand('anonymous refuse', 'DELETE /anonymous-access', 'Refuse and disconnect clients without credentials', {
    done: 'anonymous clients are refused',
  }),
  resourceCommand(ANONYMOUS_ACCESS, 'show', { words: 'anonymous decision' }),
  resourceCommand(RESTRICTIONS, 'delete', { words: 'permissions lift' }),
]
