// SPDX-License-Identifier: Apache-2.0
// Commands for online splits. They use the admin API, which a standalone node has too.
import { SPLIT_KINDS } from '#contract/client/cluster/group-split'
import { type Command, columns, command, operand, option } from '../command.ts'

export const SPLIT_COMMANDS: readonly Command[] = [
  command('cluster split', 'POST /splits', 'Raise the number of data groups, offset groups or stripes with --to, which cannot be undone', {
    shows: 'split',
    operands: [operand('KIND', 'body.kind', 'data, offset or stripes', SPLIT_KINDS)],
    options: [
      option('to NUMBER', 'body.to', 'The number of groups afterwards (required)', 'number'),
      option('force', 'body.force', 'Accept that Kafka views and RocketMQ FIFO groups lose their order across the split'),
    ],
  }),
  command('cluster cancel-split', 'DELETE /splits', 'End the active split after the group that is being divided', {
    columns: columns('KIND kind', 'GROUPS groups number', 'STATE split.state', 'PROBLEM problem'),
  }),
  command('cluster splits', 'GET /splits', 'Show the numbers of groups and stripes, and the progress of the latest split', {
    columns: columns(
      'KIND kind',
      'GROUPS groups number',
      'TARGET split.to number',
      'STATE split.state',
      'PARENT step.parent',
      'CHILD step.child',
      'PHASE step.phase',
      'MOVED step.movedRows number',
      'PROBLEM problem',
    ),
  }),
]
