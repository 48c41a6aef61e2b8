// SPDX-License-Identifier: Apache-2.0
// Commands for RocketMQ topics and consumer groups.
import { ROCKETMQ_GROUPS } from '#contract/resource/rocketmq-groups'
import { ROCKETMQ_TOPICS } from '#contract/resource/views'
import { type Command, operand, option, riskyCommand } from '../command.ts'
import { resourceCommand } from '../resource-commands.ts'

const GROUP = operand('GROUP', 'path.name', 'Name of the consumer group')

export const ROCKETMQ_COMMANDS: readonly Command[] = [
  resourceCommand(ROCKETMQ_TOPICS, 'create', { preview: 'asks' }),
  resourceCommand(ROCKETMQ_TOPICS, 'delete', { preview: 'asks' }),
  resourceCommand(ROCKETMQ_GROUPS, 'update', {
    item: { readOnly: Object.keys(ROCKETMQ_GROUPS.state ?? {}).filter((name) => name !== 'settings'), wrapper: 'settings' },
  }),
  riskyCommand('rocketmq-groups reset', 'POST /rocketmq/groups/{name}/reset', 'Replay or skip messages', {
    operands: [GROUP, operand('TO', 'body.to', 'earliest, latest, or a time as 2026-01-31T09:30:00Z or now-1h')],
    options: [option('topic TOPIC', 'body.topic', 'Only in this topic; creates the group if it does not exist')],
    done: 'the group {name} is reset',
  }),
]
