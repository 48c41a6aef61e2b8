// SPDX-License-Identifier: Apache-2.0
// Commands for users and RabbitMQ permissions.
import { type Command, columns, command, itemForm, operand, option, riskyCommand } from '../command.ts'

const USER = operand('USERNAME', 'path.username', 'Name of the user')
const HASH = option('password-hash HASH', 'body.passwordHash', 'Use a hash from robustmq --hash-password instead of a password')
const TAGS = option('tags TAG,...', 'body.tags', "RabbitMQ's tags: management, policymaker, monitoring, administrator; '' for none")
const SIGNING_KEY = [
  option('signing-key', 'body.signingKey', "Store a key for RocketMQ's signatures; the default if the cluster serves RocketMQ"),
  option('no-signing-key', 'body.signingKey', 'Store no such key', 'no'),
]
const VHOST = option('vhost NAME', 'query.vhost', 'Virtual host (default /)')
const EXCHANGE = operand('EXCHANGE', 'path.exchange', 'Name of the topic exchange')
const PERMISSION_FILTERS = [
  option('vhost NAME', 'query.vhost', 'Only this virtual host'),
  option('username TEXT', 'query.contains', 'Only users whose name contains TEXT'),
]
const LINK = option('link', 'body.link', 'Let the user link an edge to this cluster')
const BY_USER = { identity: ['username'] }

export const ACCESS_COMMANDS: readonly Command[] = [
  command('users list', 'GET /users', 'List users', {
    options: [option('username TEXT', 'query.username', 'Only users whose name contains TEXT')],
    columns: columns(
      'USERNAME username',
      'SUPERUSER superuser flag',
      'SOURCE source',
      'TAGS tags',
      'RESTRICTED restricted flag',
      'SIGNING-KEY signingKey flag',
    ),
  }),
  riskyCommand('users create', 'POST /users', 'Create a user; prompts for the password', {
    item: itemForm('source restricted', BY_USER),
    operands: [{ ...USER, key: 'body.username' }],
    options: [
      option('superuser', 'body.superuser', 'Exempt the user from ACL rules'),
      LINK,
      HASH,
      TAGS,
      ...SIGNING_KEY,
      option('allow-anonymous', 'body.allowAnonymous', 'With the first user: keep accepting anonymous clients'),
      option('refuse-anonymous', 'body.allowAnonymous', 'With the first user: refuse and disconnect anonymous clients', 'no'),
    ],
    secrets: [{ to: 'body.password', prompt: 'Password of the new user', isNew: true, unless: 'body.passwordHash' }],
  }),
  riskyCommand('users update', 'PUT /users/{username}', 'Change the password, role or tags of a user', {
    item: itemForm('source restricted signingKey', BY_USER),
    operands: [USER],
    options: [
      option('password', 'body.password', 'Prompt for a new password', 'secret'),
      HASH,
      TAGS,
      ...SIGNING_KEY,
      option('superuser', 'body.superuser', 'Exempt the user from ACL rules'),
      LINK,
      option('no-superuser', 'body.superuser', 'Apply ACL rules to the user', 'no'),
      option('no-link', 'body.link', 'Refuse links of the user', 'no'),
    ],
  }),
  riskyCommand('users delete', 'DELETE /users/{username}', 'Delete a user and its permissions; its clients are disconnected', {
    operands: [USER],
    done: 'user {username} is deleted',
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
  command('permissions list', 'GET /amqp/permissions', 'List RabbitMQ permissions', {
    options: PERMISSION_FILTERS,
    columns: columns(
      'USERNAME username',
      'VHOST vhost',
      'CONFIGURE configure',
      'WRITE write',
      'READ read',
      'LOCALHOST-ONLY loopbackOnly flag',
    ),
  }),
  riskyCommand('permissions put', 'PUT /amqp/permissions/{username}', 'Restrict a user to the queues and exchanges that match patterns', {
    item: itemForm('loopbackOnly', { identity: ['username', 'vhost'] }),
    operands: [
      USER,
      operand('CONFIGURE', 'body.configure', "Regular expression for what it may declare and delete; '' for nothing"),
      operand('WRITE', 'body.write', 'The same for publishing to exchanges and binding queues'),
      operand('READ', 'body.read', 'The same for consuming from queues and binding to exchanges'),
    ],
    options: [VHOST],
    done: 'the permissions of {username} are in effect',
  }),
  riskyCommand('permissions delete', 'DELETE /amqp/permissions/{username}', 'Close a virtual host to a user', {
    operands: [USER],
    options: [VHOST],
    done: 'the permissions of {username} are deleted',
  }),
  riskyCommand(
    'permissions lift',
    'POST /amqp/permissions/{username}/lift',
    'Delete all permissions of a user, so that only ACL rules apply',
    {
      operands: [USER],
      done: 'only ACL rules apply to {username}',
    },
  ),
  command('topic-permissions list', 'GET /amqp/topic-permissions', 'List RabbitMQ topic permissions', {
    options: PERMISSION_FILTERS,
    columns: columns('USERNAME username', 'VHOST vhost', 'EXCHANGE exchange', 'WRITE write', 'READ read'),
  }),
  riskyCommand('topic-permissions put', 'PUT /amqp/topic-permissions/{username}/{exchange}', 'Limit the routing keys of a user', {
    item: itemForm('', { identity: ['username', 'vhost', 'exchange'] }),
    operands: [
      USER,
      EXCHANGE,
      operand('WRITE', 'body.write', 'Regular expression for the routing keys that it may publish with; may contain {username}'),
      operand('READ', 'body.read', 'The same for binding keys'),
    ],
    options: [VHOST],
    done: 'the topic permission of {username} on {exchange} is in effect',
  }),
  riskyCommand('topic-permissions delete', 'DELETE /amqp/topic-permissions/{username}/{exchange}', 'Allow a user all routing keys again', {
    operands: [USER, EXCHANGE],
    options: [VHOST],
    done: 'the topic permission of {username} on {exchange} is deleted',
  }),
]
