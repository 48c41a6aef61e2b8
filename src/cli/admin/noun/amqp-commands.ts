// SPDX-License-Identifier: Apache-2.0
// Commands for AMQP messages, consumers and definitions files.

import { EXCHANGES } from '#contract/resource/exchanges'
import { POLICIES } from '#contract/resource/policies'
import { type Command, columns, command, operand, option, riskyCommand, UPLOAD } from '../command.ts'
import { resourceCommand } from '../resource-commands.ts'
import { ENCODING, MESSAGE, PAYLOAD } from './client-commands.ts'

const QUEUE = operand('QUEUE', 'path.name', 'Name of the queue')
const EXCHANGE = operand('EXCHANGE', 'path.name', 'Name of the exchange')
const VHOST = option('vhost NAME', 'query.vhost', 'Virtual host (default /)')
const VHOST_FILTER = option('vhost NAME', 'query.vhost', 'Only this virtual host')
const PUBLISH_OPTIONS = [
  VHOST,
  ENCODING,
  option('header KEY=VALUE', 'body.headers', 'A header; may be repeated', 'table'),
  option('content-type TYPE', 'body.contentType', 'Content type'),
]

export const AMQP_COMMANDS: readonly Command[] = [
  command('queues publish', 'POST /amqp/queues/{name}/messages', 'Publish a message to a queue', {
    operands: [QUEUE, MESSAGE],
    options: PUBLISH_OPTIONS,
  }),
  command('queues peek', 'GET /amqp/queues/{name}/messages', 'Show the next ready messages without consuming them', {
    operands: [QUEUE],
    options: [VHOST, option('limit NUMBER', 'query.limit', 'Maximum number of messages (default 10)', 'number'), PAYLOAD],
    columns: columns('STORED storedAt time', 'EXCHANGE exchange', 'ROUTING_KEY routingKey', 'SIZE payloadBytes bytes', 'PAYLOAD payload'),
  }),
  riskyCommand('queues purge', 'DELETE /amqp/queues/{name}/messages', 'Delete the ready messages of a queue', {
    operands: [QUEUE],
    options: [VHOST],
  }),
  command('queues dead-letters', 'GET /amqp/queues/{name}/dead-letters', 'Show the dead letters that a queue has not forwarded yet', {
    operands: [QUEUE],
    options: [VHOST, option('limit NUMBER', 'query.limit', 'Maximum number of messages (default 10)', 'number'), PAYLOAD],
    columns: columns('STORED storedAt time', 'REASON reason', 'CAUSE cause', 'TARGET target', 'ROUTING_KEY routingKey', 'PAYLOAD payload'),
  }),
  riskyCommand(
    'queues purge-dead-letters',
    'DELETE /amqp/queues/{name}/dead-letters',
    'Delete the dead letters that a queue cannot forward',
    {
      operands: [QUEUE],
      options: [VHOST, option('unroutable', 'query.unroutable', 'Keep those that wait for a full or unavailable target')],
    },
  ),
  command('exchanges publish', 'POST /amqp/exchanges/{name}/messages', 'Publish a message, and show the queues that it reached', {
    operands: [EXCHANGE, operand('ROUTING_KEY', 'body.routingKey', 'Routing key'), MESSAGE],
    options: PUBLISH_OPTIONS,
  }),
  command('consumers list', 'GET /amqp/consumers', 'List AMQP consumers', {
    shows: 'pages',
    options: [VHOST_FILTER, option('queue QUEUE', 'query.queue', 'Only consumers of this queue')],
    columns: columns(
      'VHOST vhost',
      'QUEUE queue',
      'TAG tag',
      'CONNECTION connection',
      'USER username',
      'ADDRESS address',
      'PREFETCH prefetch number',
      'UNACKED unacked number',
    ),
  }),
  resourceCommand(EXCHANGES, 'create', { types: { type: 'text' } }),
  resourceCommand(POLICIES, 'put', { types: { pattern: 'pattern' } }),
  command('definitions export', 'GET /amqp/definitions', "Print the topology and policies in RabbitMQ's definitions format", {
    shows: 'json',
    options: [
      VHOST_FILTER,
      option('users', 'query.users', 'Include users with their tags and permissions, without passwords'),
      option('password-hashes', 'query.passwordHashes', 'Include users with the password hashes that came from RabbitMQ'),
    ],
    noticesOf: (reply) => {
      const { explanation } = reply as { readonly explanation?: string }
      return explanation === undefined ? [] : [{ kind: 'notice', message: explanation }]
    },
  }),
  riskyCommand('definitions import', 'POST /amqp/definitions', 'Import a RabbitMQ definitions file', {
    shows: 'report',
    columns: columns('KIND kind', 'NEW new number', 'EXISTING existing number', 'SKIPPED skipped number'),
    operands: [operand('FILE', UPLOAD, 'The output of rabbitmqctl export_definitions', 'file')],
    options: [
      option('dry-run', 'query.dryRun', 'Validate and report without changing anything'),
      option('vhost NAME', 'query.vhost', 'Virtual host of the entries that name none (default /)'),
      option('skip-users', 'query.skipUsers', 'Import no users or permissions'),
      option('allow-anonymous', 'query.allowAnonymous', 'With the first users: keep accepting anonymous clients'),
      option('refuse-anonymous', 'query.allowAnonymous', 'With the first users: refuse and disconnect anonymous clients', 'no'),
    ],
  }),
]
