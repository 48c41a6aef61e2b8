// SPDX-License-Identifier: Apache-2.0
// The commands for the backlogs of queues, consumer groups and shared subscriptions.
import { type Command, columns, command, operand, option } from '../command.ts'

const KINDS = ['queue', 'kafka-group', 'rocketmq-group', 'shared-subscription', 'session', 'connector', 'site']

export const BACKLOG_COMMANDS: readonly Command[] = [
  command('backlogs list', 'GET /backlogs', 'List the queues, groups, sessions, connectors and sites with the largest backlogs', {
    options: [
      option('limit NUMBER', 'query.limit', 'Maximum number of rows (default 20, at most 100)', 'number'),
      option('kind KIND', 'query.kind', 'Rank only this kind', KINDS),
    ],
    columns: columns(
      'KIND kind',
      'NAME name',
      'VHOST vhost',
      'MESSAGES messages number',
      'ESTIMATED isEstimate flag',
      'MEASURED measuredAt ago',
    ),
  }),
  command('unread list', 'GET /unread', 'List the readers whose unread messages take the most disk space', {
    columns: columns(
      'KIND kind',
      'NAME name',
      'TENANT tenant',
      'FILTERS filters',
      'SIZE bytes bytes',
      'REFUSING isRefusing flag',
      'RELEASE command',
    ),
  }),
  command('backlogs history', 'GET /backlogs/history', 'Show the past depth of one backlog: backlogs history queue orders', {
    operands: [
      operand('KIND', 'query.kind', 'queue, kafka-group, rocketmq-group or shared-subscription'),
      operand('NAME', 'query.name', 'As in the list'),
    ],
    options: [
      option('vhost NAME', 'query.vhost', 'Virtual host of a queue (default /)'),
      option('range RANGE', 'query.range', 'How far back to go (default 1h)', ['5m', '1h', '24h']),
    ],
    columns: columns('TIME time time', 'MESSAGES messages number', 'IN/S published number', 'OUT/S delivered number'),
  }),
]
