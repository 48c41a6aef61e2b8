// SPDX-License-Identifier: Apache-2.0
// Commands for AMQP queues, exchanges, bindings, consumers, policies, virtual hosts and definitions files.

import { effectsIn } from '../../text/effect-text.ts'
import { type Command, columns, command, itemForm, operand, option, riskyCommand, UPLOAD } from '../command.ts'
import { ENCODING, MESSAGE, PAYLOAD } from './client-commands.ts'

const QUEUE = operand('QUEUE', 'path.name', 'Name of the queue')
const EXCHANGE = operand('EXCHANGE', 'path.name', 'Name of the exchange')
const POLICY = operand('POLICY', 'path.name', 'Name of the policy')
const VHOST_NAME = operand('VHOST', 'path.name', 'Name of the virtual host')
const OPERATOR = option('operator', 'query.operator', 'An operator policy, which applies in addition and caps the limits')
const APPLY_TO = ['all', 'exchanges', 'queues', 'classic_queues', 'quorum_queues', 'streams']
const PRIORITIES = { from: -(2 ** 31), to: 2 ** 31 - 1 }
const VHOST = option('vhost NAME', 'query.vhost', 'Virtual host (default /)')
const VHOST_FILTER = option('vhost NAME', 'query.vhost', 'Only this virtual host')
const CONTAINS = option('contains TEXT', 'query.contains', 'Only names that contain TEXT')
const argumentsOperand = (example: string) => ({
  ...operand('KEY=VALUE...', 'body.arguments', `Arguments, such as ${example}`, 'table'),
  isOptional: true,
})
const PUBLISH_OPTIONS = [
  VHOST,
  ENCODING,
  option('header KEY=VALUE', 'body.headers', 'A header; may be repeated', 'table'),
  option('content-type TYPE', 'body.contentType', 'Content type'),
]
const BINDING = {
  operands: [
    operand('EXCHANGE', 'body.source', 'The source exchange'),
    operand('DESTINATION', 'body.destination', 'The queue or exchange that receives the messages'),
    { ...operand('ROUTING_KEY', 'body.routingKey', 'Empty by default'), isOptional: true },
  ],
  options: [
    VHOST,
    option('destination-type TYPE', 'body.destinationType', 'queue (default) or exchange', ['queue', 'exchange']),
    option('argument KEY=VALUE', 'body.arguments', 'An argument, such as x-match=any; may be repeated', 'table'),
  ],
}
const APPLIED_POLICIES = 'policy policyName operatorPolicyName'
const DECLARED = { identity: ['name', 'vhost'], otherKeys: ['body.durable'] }
const VHOST_PROPERTIES = {
  options: [
    option('description TEXT', 'body.description', 'A description'),
    option('tag TAG', 'body.tags', 'A tag; may be repeated', 'list'),
    option('default-queue-type TYPE', 'body.defaultQueueType', 'classic, quorum or stream', ['classic', 'quorum', 'stream']),
  ],
  item: itemForm('queues state configured'),
}

export const AMQP_COMMANDS: readonly Command[] = [
  command('queues list', 'GET /amqp/queues', 'List AMQP queues and their depth', {
    shows: 'pages',
    options: [
      VHOST_FILTER,
      CONTAINS,
      option('sort ORDER', 'query.sort', 'name (default), or depth for the non-empty queues, deepest first', ['name', 'depth']),
    ],
    columns: columns(
      'VHOST vhost',
      'QUEUE name',
      'TYPE type',
      'READY stats.ready number',
      'UNACKED stats.unacked number',
      'SIZE stats.readyBytes bytes',
      'CONSUMERS stats.consumers number',
    ),
  }),
  command('queues show', 'GET /amqp/queues/{name}', 'Show a queue', { operands: [QUEUE], options: [VHOST] }),
  command('queues create', 'POST /amqp/queues', 'Declare a durable queue: queues create orders x-message-ttl=60000', {
    item: itemForm(`${APPLIED_POLICIES} type exclusive storage home log group archive archived stats`, DECLARED),
    noticesOf: effectsIn,
    operands: [{ ...QUEUE, key: 'body.name' }, argumentsOperand('x-queue-type=quorum')],
    options: [VHOST, option('auto-delete', 'body.autoDelete', 'Delete the queue when its last consumer leaves')],
  }),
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
  riskyCommand('queues delete', 'DELETE /amqp/queues/{name}', 'Delete a queue with its messages and bindings', {
    operands: [QUEUE],
    options: [
      VHOST,
      option('if-empty', 'query.ifEmpty', 'Fail if the queue has messages'),
      option('if-unused', 'query.ifUnused', 'Fail if the queue has consumers'),
    ],
    done: 'the queue {name} is deleted',
  }),
  command('exchanges list', 'GET /amqp/exchanges', 'List AMQP exchanges', {
    shows: 'pages',
    options: [VHOST_FILTER, CONTAINS],
    columns: columns('VHOST vhost', 'EXCHANGE name', 'TYPE type', 'DURABLE durable flag', 'ARGUMENTS arguments'),
  }),
  command('exchanges show', 'GET /amqp/exchanges/{name}', 'Show an exchange', { operands: [EXCHANGE], options: [VHOST] }),
  command('exchanges create', 'POST /amqp/exchanges', 'Declare a durable exchange: exchanges create events topic', {
    item: itemForm(APPLIED_POLICIES, DECLARED),
    noticesOf: effectsIn,
    operands: [
      { ...EXCHANGE, key: 'body.name' },
      operand('TYPE', 'body.type', 'direct, fanout, topic, headers or x-delayed-message'),
      argumentsOperand('alternate-exchange=unrouted'),
    ],
    options: [
      VHOST,
      option('auto-delete', 'body.autoDelete', 'Delete the exchange when its last binding is removed'),
      option('internal', 'body.internal', 'Accept messages only from other exchanges'),
    ],
  }),
  command('exchanges publish', 'POST /amqp/exchanges/{name}/messages', 'Publish a message, and show the queues that it reached', {
    operands: [EXCHANGE, operand('ROUTING_KEY', 'body.routingKey', 'Routing key'), MESSAGE],
    options: PUBLISH_OPTIONS,
  }),
  riskyCommand('exchanges delete', 'DELETE /amqp/exchanges/{name}', 'Delete an exchange and its bindings', {
    operands: [EXCHANGE],
    options: [VHOST, option('if-unused', 'query.ifUnused', 'Fail if the exchange has bindings')],
    done: 'the exchange {name} is deleted',
  }),
  command('bindings list', 'GET /amqp/bindings', 'List AMQP bindings', {
    shows: 'pages',
    options: [
      VHOST_FILTER,
      option('source EXCHANGE', 'query.source', 'Only bindings from this exchange'),
      option('queue QUEUE', 'query.queue', 'Only bindings to this queue'),
    ],
    columns: columns(
      'VHOST vhost',
      'SOURCE source',
      'DESTINATION destination',
      'TYPE destinationType',
      'ROUTING_KEY routingKey',
      'ARGUMENTS arguments',
    ),
  }),
  command('bindings create', 'POST /amqp/bindings', "Bind a queue or exchange: bindings create events orders 'order.*'", {
    item: itemForm('', { identity: ['vhost', 'source', 'destination', 'destinationType', 'routingKey'] }),
    ...BINDING,
    done: '{destination} is bound to {source}',
  }),
  riskyCommand('bindings delete', 'POST /amqp/bindings/delete', 'Delete a binding', { ...BINDING, done: 'the binding is deleted' }),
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
  command('policies list', 'GET /amqp/policies', 'List AMQP policies and operator policies', {
    shows: 'pages',
    options: [VHOST_FILTER],
    columns: columns(
      'VHOST vhost',
      'POLICY name',
      'OPERATOR operator flag',
      'PATTERN pattern',
      'APPLY_TO applyTo',
      'PRIORITY priority number',
      'DEFINITION definition',
    ),
  }),
  command('policies show', 'GET /amqp/policies/{name}', 'Show a policy', { operands: [POLICY], options: [VHOST, OPERATOR] }),
  riskyCommand('policies put', 'PUT /amqp/policies/{name}', "Create or replace a policy: policies put cap '^app\\.' max-length=1000", {
    item: itemForm('', { identity: ['name', 'vhost', 'operator'] }),
    operands: [
      POLICY,
      operand('PATTERN', 'body.pattern', 'A regular expression for the names of queues and exchanges', 'pattern'),
      operand('KEY=VALUE...', 'body.definition', 'The definition, such as message-ttl=60000', 'table'),
    ],
    options: [
      VHOST,
      option('apply-to KIND', 'body.applyTo', `One of ${APPLY_TO.join(', ')} (default all)`, APPLY_TO),
      option('priority NUMBER', 'body.priority', 'The matching policy with the highest priority applies (default 0)', PRIORITIES),
      OPERATOR,
    ],
  }),
  riskyCommand('policies delete', 'DELETE /amqp/policies/{name}', 'Delete a policy', {
    operands: [POLICY],
    options: [VHOST, OPERATOR],
    done: 'the policy {name} is deleted',
  }),
  command('vhosts list', 'GET /amqp/vhosts', 'List AMQP virtual hosts', {
    columns: columns(
      'VHOST name',
      'QUEUES queues number',
      'STATE state',
      'QUEUE_TYPE defaultQueueType',
      'TAGS tags',
      'DESCRIPTION description',
    ),
  }),
  command('vhosts show', 'GET /amqp/vhosts/{name}', 'Show a virtual host', { operands: [VHOST_NAME] }),
  command('vhosts create', 'POST /amqp/vhosts', 'Create a virtual host', {
    operands: [{ ...VHOST_NAME, key: 'body.name' }],
    ...VHOST_PROPERTIES,
  }),
  command('vhosts update', 'PUT /amqp/vhosts/{name}', 'Create a virtual host, or change the given properties', {
    operands: [VHOST_NAME],
    ...VHOST_PROPERTIES,
  }),
  riskyCommand('vhosts delete', 'DELETE /amqp/vhosts/{name}', 'Delete a virtual host with all its messages, and close its connections', {
    operands: [VHOST_NAME],
    done: 'the virtual host {name} is deleted',
  }),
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
