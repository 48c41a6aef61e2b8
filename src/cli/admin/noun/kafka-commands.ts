// SPDX-License-Identifier: Apache-2.0
// Commands for Kafka topics, views, ACLs, consumer groups, transactions and connections.
import { KAFKA_ACLS } from '#contract/resource/kafka-acls'
import { KAFKA_TOPICS } from '#contract/resource/kafka-topics'
import { KAFKA_VIEWS } from '#contract/resource/views'
import { type Command, columns, command, itemForm, operand, option, riskyCommand } from '../command.ts'
import { resourceCommand } from '../resource-commands.ts'
import { ENCODING, MESSAGE } from './client-commands.ts'

const TOPIC = operand('TOPIC', 'path.name', 'Name of the Kafka topic')
const GROUP = operand('GROUP', 'path.name', 'Id of the consumer group')
const TRANSACTIONAL_ID = operand('ID', 'path.id', 'The transactional.id of the producer')
const OFFSETS = columns(
  'TOPIC topic',
  'PARTITION partition number',
  'OFFSET offset number',
  'END endOffset number',
  'LAG lag number',
  'COMMITTED committedAt ago',
  'MEMBER memberId',
  'ESTIMATED isLagEstimated flag',
)
const SETTINGS_TEXT = 'Kafka topic configs, such as retention.ms'
const RESOURCE_TYPES = 'topic, group, transactional-id or cluster'
/** The server also accepts the spellings of Kafka's tools. */
const ACL_LIST = resourceCommand(KAFKA_ACLS, 'list', {
  types: { resourceType: 'text', patternType: 'text', operation: 'text', permission: 'text' },
})

export const KAFKA_COMMANDS: readonly Command[] = [
  command('kafka-topics partitions', 'GET /kafka/topics/{name}/partitions', 'List the partitions of a topic, with leaders and offsets', {
    operands: [TOPIC],
    columns: columns(
      'PARTITION partition number',
      'LEADER leader number',
      'REPLICAS replicas',
      'FIRST firstOffset number',
      'END endOffset number',
      'SIZE bytes bytes',
    ),
  }),
  command('kafka-topics publish', 'POST /kafka/topics/{name}/messages', 'Produce a record to a partition', {
    operands: [TOPIC, MESSAGE],
    options: [
      option('partition NUMBER', 'body.partition', 'Partition (default: that of the key, or 0)', 'number'),
      option('record-key TEXT', 'body.key', 'Key of the record'),
      option('header NAME=VALUE', 'body.headers', 'A header; may be repeated', 'pairs'),
      ENCODING,
    ],
  }),
  command('kafka-topics settings', 'GET /kafka/topics/{name}/settings', 'List the settings of a topic that have an effect or were set', {
    operands: [TOPIC],
    columns: columns('SETTING name', 'VALUE value', 'SET isSet flag', 'EFFECT effect'),
  }),
  // It has the route of the next two, which would otherwise take its place.
  resourceCommand(KAFKA_TOPICS, 'update'),
  riskyCommand('kafka-topics unset', 'PATCH /kafka/topics/{name}', 'Reset topic settings to their defaults', {
    operands: [TOPIC, operand('KEY...', 'body.settings', SETTINGS_TEXT, 'absent')],
  }),
  riskyCommand(
    'kafka-topics grow',
    'PATCH /kafka/topics/{name}',
    'Add partitions to a topic; this changes the partition of existing keys',
    {
      operands: [TOPIC, operand('PARTITIONS', 'body.partitions', 'New partition count', 'number')],
    },
  ),
  resourceCommand(KAFKA_VIEWS, 'create', { preview: 'asks' }),
  resourceCommand(KAFKA_VIEWS, 'delete', { preview: 'asks' }),
  ACL_LIST,
  riskyCommand(
    'kafka-acls create',
    'POST /kafka/acls',
    'Create an ACL for each operation: kafka-acls create allow ann topic orders read write',
    {
      item: itemForm('', { identity: ['permission', 'principal', 'resourceType', 'name', 'patternType', 'host'] }),
      operands: [
        operand('allow|deny', 'body.permission', 'Permission'),
        operand('PRINCIPAL', 'body.principal', 'A user name or User:NAME; * for all, ANONYMOUS for no login'),
        operand('TYPE', 'body.resourceType', RESOURCE_TYPES),
        operand('NAME', 'body.name', 'Name of the resource; * for all, kafka-cluster for the cluster'),
        operand('OPERATION...', 'body.operation', 'Such as read, write, describe, alter-configs or all', 'list'),
      ],
      options: [
        option('pattern-type TYPE', 'body.patternType', 'literal (default), or prefixed if NAME is a prefix'),
        option('host HOST', 'body.host', 'Only from this IP address or network'),
      ],
      columns: ACL_LIST.columns,
    },
  ),
  riskyCommand(
    'kafka-acls delete',
    'DELETE /kafka/acls',
    'Delete the ACLs that match all filters: kafka-acls delete --principal ann --name orders',
    {
      options: [...ACL_LIST.options, option('all', 'query.all', 'Every ACL; required when there is no filter')],
      columns: ACL_LIST.columns,
      preview: 'asks',
    },
  ),
  command('kafka-groups list', 'GET /kafka/groups', 'List consumer groups and their lag', {
    shows: 'pages',
    options: [option('topic TOPIC', 'query.topic', 'Only groups with offsets in this topic')],
    columns: columns(
      'GROUP name',
      'STATE state',
      'MEMBERS memberCount number',
      'LAG lag number',
      'NODE coordinator number',
      'TOPICS topics',
      'ESTIMATED isLagEstimated flag',
    ),
  }),
  command('kafka-groups show', 'GET /kafka/groups/{name}', 'Show a consumer group and its members', { operands: [GROUP] }),
  command('kafka-groups offsets', 'GET /kafka/groups/{name}/offsets', 'List the offsets of a group, with the lag in each partition', {
    operands: [GROUP],
    columns: OFFSETS,
  }),
  riskyCommand('kafka-groups reset', 'POST /kafka/groups/{name}/reset', 'Set the offsets of a group without members', {
    operands: [GROUP, operand('TO', 'body.to', 'earliest, latest, an offset, or a time as 2026-01-31T09:30:00Z or now-1h')],
    options: [
      option('topic TOPIC', 'body.topic', 'Only in this topic; creates the group if it does not exist'),
      option('partition NUMBER', 'body.partitions', 'Only in this partition of the topic; may be repeated', 'numbers'),
    ],
    columns: OFFSETS,
  }),
  riskyCommand('kafka-groups delete', 'DELETE /kafka/groups/{name}', 'Delete a group without members, and its offsets', {
    operands: [GROUP],
    done: 'the group {name} is deleted',
  }),
  command('kafka-transactions list', 'GET /kafka/transactions', 'List open transactions', {
    shows: 'pages',
    columns: columns(
      'ID transactionalId',
      'STATE state',
      'STARTED startedAt ago',
      'NODE coordinator number',
      'PARTITIONS partitionCount number',
      'TOPICS topics',
    ),
  }),
  command('kafka-transactions show', 'GET /kafka/transactions/{id}', 'Show the state of a transactional id', {
    operands: [TRANSACTIONAL_ID],
  }),
  riskyCommand('kafka-transactions abort', 'POST /kafka/transactions/{id}/abort', 'Abort an open transaction and fence its producer', {
    operands: [TRANSACTIONAL_ID],
    done: 'the transaction of {id} is aborted',
  }),
  command('kafka-connections list', 'GET /kafka/connections', 'List the connections of Kafka clients', {
    shows: 'pages',
    options: [option('client-id TEXT', 'query.clientId', 'Only connections whose client id contains TEXT')],
    columns: columns('ID id', 'CLIENT clientId', 'USER username', 'ADDRESS address', 'LISTENER listener', 'CONNECTED connectedAt ago'),
  }),
  command('kafka-connections disconnect', 'DELETE /kafka/connections/{id}', 'Close a Kafka connection; the client may reconnect', {
    operands: [operand('ID', 'path.id', 'As the list shows it')],
    done: 'the connection {id} is closed',
  }),
]
