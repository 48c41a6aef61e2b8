// SPDX-License-Identifier: Apache-2.0
// Commands that move messages between queues and send dead letters back.
import { type Command, columns, command, operand, option } from '../command.ts'

const ID = operand('ID', 'path.id', 'Id of the move')
const VHOST = option('vhost NAME', 'query.vhost', 'Virtual host (default /)')
const COUNT = option('count NUMBER', 'body.count', 'At most this many messages (default: all that are there now)', 'number')

export const MOVE_COMMANDS: readonly Command[] = [
  command('queues move', 'POST /amqp/queues/{name}/move', 'Move the ready messages of a queue to another queue', {
    shows: 'move',
    operands: [operand('QUEUE', 'path.name', 'The source queue'), operand('TARGET', 'body.to', 'The target queue')],
    options: [VHOST, option('to-vhost NAME', 'body.toVhost', "The target's virtual host, if it is another one"), COUNT],
  }),
  command('queues redrive', 'POST /amqp/queues/{name}/redrive', 'Send dead letters back to the queues that discarded them', {
    shows: 'move',
    operands: [operand('QUEUE', 'path.name', 'The queue that holds the dead letters')],
    options: [VHOST, COUNT],
  }),
  command('rocketmq-groups redrive', 'POST /rocketmq/groups/{name}/redrive', "Send a group's dead letters back to that group", {
    shows: 'move',
    operands: [operand('GROUP', 'path.name', 'Name of the consumer group')],
    options: [COUNT],
  }),
  command('message-moves list', 'GET /moves', 'List the running and recent moves of messages', {
    columns: columns(
      'ID id',
      'FROM from',
      'TO to',
      'STATE state',
      'MOVED moved number',
      'TOTAL total number',
      'SKIPPED skipped number',
      'PROBLEM problem',
    ),
  }),
  command('message-moves show', 'GET /moves/{id}', 'Show the progress of a move', { operands: [ID] }),
  command('message-moves cancel', 'DELETE /moves/{id}', 'Cancel a move; what it has moved stays moved', { operands: [ID] }),
]
